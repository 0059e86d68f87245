//! Backpressure and cancelled calls.

use std::time::Duration;

use nacp::connection::OverflowPolicy;
use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, RequestError, Undelivered};
use nacp_test_support::faults::Flow;
use nacp_test_support::wire::Wire;

use crate::support::{Clock, Net, Outcome, app, sees, target, under_way, within};

over_both! {
    async fn a_slow_handler_gets_every_signal_that_was_acknowledged(net: Net) -> Outcome {
        // Far more than any queue holds, before the first is read.
        const SIGNALS: u32 = 5000;
        let read = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
        let may_read = std::sync::Arc::clone(&read);
        let server = net.server("server").job("slow", move |ctx: JobContext, (): ()| {
            let may_read = std::sync::Arc::clone(&may_read);
            async move {
                may_read.acquire().await?.forget();
                let mut heard = Vec::new();
                while let Some(nacp::jobs::Signal::Normal(payload)) = ctx.next_signal().await {
                    heard.push(payload.decode::<u32>()?);
                }
                Ok::<_, HandlerError>(heard)
            }
        });
        let server = server.start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let mut job = client.run("server", "slow", &()).await?;
        let signals = (0..SIGNALS).map(|n| {
            let job = &job;
            async move { job.signal(&n).await }
        });
        for sent in within("the ACKs", futures_util::future::join_all(signals)).await {
            sent?;
        }
        job.pause().await?;
        read.add_permits(1);
        let heard = within("the answer", job.response::<Vec<u32>>()).await?;
        assert_eq!(heard, (0..SIGNALS).collect::<Vec<_>>());
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn calls_that_were_given_up_on_a_dead_line_leave_what_is_out_and_no_more() -> Outcome {
    // Each is dropped after a millisecond, 64 at a time.
    const QUEUE: usize = 1024;
    let net = Net::Wire(Wire::default());
    let server = net.server("server").start().await?;
    let line = net.line_to(&server).await;
    let client = net.node("client").heartbeat_interval(None);
    let client = client.ack_timeout(Duration::MAX).start().await?;
    client.connect(line.target()).await?;
    line.both(Flow::Hold);
    let tasks = (0..64).map(|_| {
        let client = client.clone();
        async move {
            for _ in 0..20_000 / 64 {
                let call = client.request::<()>("server", "x", &vec![7_u8; 100]);
                let limit = Duration::from_millis(1);
                assert!(tokio::time::timeout(limit, call).await.is_err());
                assert!(client.info().backlog.count <= 64, "{:?}", client.info());
            }
        }
    });
    futures_util::future::join_all(tasks).await;
    let left = client.info();
    // The one call is the notice that names the first of them.
    assert_eq!((left.backlog.count, left.calls), (0, 1));
    let out = left.in_flight.count + left.ack_pending.count;
    assert_eq!(out, QUEUE, "the window of records that may be out");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn callers_are_served_in_their_order_also_if_the_link_goes_offline_meanwhile() -> Outcome {
    for policy in [OverflowPolicy::EvictOffline, OverflowPolicy::Wait] {
        let net = Net::Wire(Wire::default());
        let (heard, hearing) = (crate::support::Heard::default(), crate::support::hearing);
        let server = hearing(net.server("server"), &heard).start().await?;
        let line = net.line_to(&server).await;
        let client = net.node("client").queue_max_count(100).overflow(policy);
        let client = client.reconnect(crate::support::quick()).start().await?;
        client.connect(line.target()).await?;
        let job = crate::support::start_hearing(&client, "server").await;
        line.both(Flow::Hold);
        let send = |n| crate::support::send_number(&client, "server", &job, n);
        let mut sent: Vec<_> = (0..250).map(send).collect();
        line.refuse(true);
        line.cut();
        sees(&client, "server", LinkState::Offline).await;
        sent.extend((250..300).map(send));
        line.both(Flow::Pass);
        line.refuse(false);
        for sending in sent {
            within("a signal", sending).await??;
        }
        assert_eq!(heard.all(), (0..300).collect::<Vec<_>>(), "{policy:?}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_limit_counts_from_the_call_also_while_that_waits_for_room() -> Outcome {
    let net = Net::Wire(Wire::default());
    let server = net.server("server").start().await?;
    let line = net.line_to(&server).await;
    let client = net
        .node("client")
        .queue_max_count(1)
        .heartbeat_interval(None);
    let client = client.ack_timeout(Duration::MAX).start().await?;
    client.connect(line.target()).await?;
    line.both(Flow::Hold);
    // One is out, one in the backlog, and one waits for its room.
    let waiting: Vec<_> = (0..2)
        .map(|_| under_way(client.request::<()>("server", "x", &())))
        .collect();
    let clock = Clock::start();
    let late = client.request::<()>("server", "x", &());
    let late = late.timeout(Duration::from_secs(5)).await;
    assert_eq!(late, Err(RequestError::TimedOut));
    assert_eq!(clock.ms(), 5000);
    let link = client.link(&app("server")).ok_or("there is a link")?;
    assert_eq!((link.calls, link.backlog.count), (2, 1));
    client.terminate_now();
    for call in waiting {
        let ended = Err(RequestError::Undelivered(Undelivered::Terminated));
        assert_eq!(call.await?, ended);
    }
    Ok(())
}
