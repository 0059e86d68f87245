//! Full load with repeated disconnects. `NACP_SOAK` sets the duration in seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, Payload};
use tokio::time::{Instant, sleep};

use crate::support::{Net, Outcome, quick, seeded, within};

/// Signals and calls that are out at once.
const SIGNALS: usize = 256;
const CALLS: u64 = 32;

/// Hears 0, 1, 2 … until it is paused; how many.
async fn count(ctx: JobContext, (): ()) -> Result<u64, HandlerError> {
    let mut next = 0;
    while let Some(Signal::Normal(payload)) = ctx.next_signal().await {
        let heard = payload.decode::<u64>()?;
        if heard != next {
            let text = format!("heard {heard} in the place of {next}");
            return Err(HandlerError::failed(text));
        }
        next += 1;
    }
    Ok(next)
}

#[expect(clippy::print_stdout, reason = "a long run tells what it has done")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_doubled_or_reordered_under_full_load_with_cuts() -> Outcome {
    let seconds = std::env::var("NACP_SOAK").map_or(Ok(1), |seconds| seconds.parse())?;
    let (seed, mut below) = seeded();
    println!("seed {seed}");
    let handled = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&handled);
    let server = Net::Tcp.server("server").job("count", count);
    let server = server
        .ability("once", move |n: u64| {
            counted.fetch_add(1, Ordering::Relaxed);
            async move { Ok::<_, HandlerError>(n) }
        })
        .start()
        .await?;
    let line = Net::Tcp.line_to(&server).await;
    let client = Net::Tcp.node("client").reconnect(quick()).start().await?;
    client.connect(line.target()).await?;

    let is_over = Arc::new(AtomicBool::new(false));
    let mut job = client.run("server", "count", &()).await?;
    let id = job.id();
    let (app, stop) = (client.clone(), Arc::clone(&is_over));
    let signals = tokio::spawn(async move {
        let numbers = (0_u64..).take_while(|_| !stop.load(Ordering::Relaxed));
        let send = |n: u64| {
            let signal = Payload::new(&n).map(Signal::Normal).unwrap();
            app.signal("server", id.clone(), signal)
        };
        let sent = stream::iter(numbers).map(send).buffered(SIGNALS);
        sent.try_fold(0, |sent, ()| async move { Ok(sent + 1) })
            .await
    });
    let calls: Vec<_> = (0..CALLS)
        .map(|_| {
            let (app, stop) = (client.clone(), Arc::clone(&is_over));
            tokio::spawn(async move {
                let mut called = 0;
                while !stop.load(Ordering::Relaxed) {
                    let answer = app.request::<u64>("server", "once", &called).await?;
                    assert_eq!(answer, called);
                    called += 1;
                }
                Ok::<_, nacp::RequestError>(called)
            })
        })
        .collect();

    let (end, mut cuts) = (Instant::now() + Duration::from_secs(seconds), 0);
    while Instant::now() < end {
        // Every 2 to 5 s; a short run is cut more often.
        let wait = Duration::from_millis(2000 + below(3000));
        sleep(wait.min(Duration::from_secs(seconds) / 6)).await;
        line.cut();
        cuts += 1;
    }
    is_over.store(true, Ordering::Relaxed);
    let sent: u64 = within("the signals", signals).await??;
    job.pause().await?;
    let heard = within("the count", job.response::<u64>()).await?;
    let mut called = 0;
    for task in calls {
        called += within("the calls", task).await??;
    }
    println!("{sent} signals and {called} calls over {cuts} cuts");
    assert_eq!(heard, sent);
    assert_eq!(handled.load(Ordering::Relaxed), called);
    Ok(())
}
