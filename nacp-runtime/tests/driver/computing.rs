//! Handlers that compute run in parallel, and delay nothing else.

use std::future::{poll_fn, ready};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Wake};

use futures_util::future::{try_join_all, try_join3};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp_proto::Signal;
use nacp_runtime::{Invocation, Item};
use nacp_test_support::stopwatch::Stopwatch;
use tokio::runtime::Runtime;

use crate::support::{
    App, Heard, MS, Net, Outcome, Remote, ability, compute, job, payload, result, within,
};

#[tokio::test]
async fn calls_that_need_two_threads_in_all_do_not_pile_up() -> Outcome {
    let work = ability("work", async |_, n| {
        compute(20 * MS);
        n
    });
    let server = Remote::start(8, vec![work]).await;
    let caller = server.0.client("caller").await;
    let call = async |n: u32| {
        tokio::time::sleep(n * 10 * MS).await;
        let stopwatch = Stopwatch::start();
        let result = caller.call("work", n).await;
        let took = stopwatch.elapsed();
        assert!(took < 1000 * MS, "call {n} took {took:?}");
        result
    };
    let results = within("the calls", try_join_all((0..150).map(call))).await?;
    assert_eq!(results, Vec::from_iter(0..150));
    Ok(())
}

#[tokio::test]
async fn a_backlog_of_slow_calls_lets_a_heartbeat_through_on_a_single_thread() -> Outcome {
    let started = Heard::default();
    let log = started.clone();
    let work = ability("work", move |_, n| {
        log.push(n);
        compute(3 * MS);
        ready(n)
    });
    let caller = Net::tcp().server(vec![work]).await.client("caller").await;
    let mut calls = FuturesUnordered::from_iter((0..60).map(|n| caller.call("work", n)));
    // By then the handler counts as slow.
    for _ in 0..8 {
        calls.next().await.unwrap()?;
    }
    caller.heartbeat().await;
    // I/O runs before each handler. Tokio alone would poll it after 61.
    let started = started.all().len();
    assert!(started <= 30, "{started} calls came first");
    Ok(())
}

#[tokio::test]
async fn a_quick_response_of_a_slow_handler_leaves_before_its_next_call_blocks() -> Outcome {
    const SLOW: u32 = 0;
    const QUICK: u32 = 1;
    const BLOCKED: u32 = 2;

    let (received, wait) = mpsc::channel();
    let wait = Mutex::new(wait);
    let work = ability("work", move |_, kind| {
        match kind {
            SLOW => compute(MS),
            BLOCKED => wait.lock().unwrap().recv_timeout(10_000 * MS).unwrap(),
            _ => {}
        }
        ready(kind)
    });
    let server = Net::tcp().server(vec![work]).await;
    let calls = async move {
        let caller = server.client("caller").await;
        let call = |kind| caller.call("work", kind);
        for _ in 0..8 {
            call(SLOW).await?;
        }
        let quick = call(QUICK).inspect(|_| received.send(()).unwrap());
        try_join3(call(SLOW), quick, call(BLOCKED)).await
    };
    let results = tokio::task::spawn_blocking(|| Runtime::new().unwrap().block_on(calls));
    assert_eq!(results.await??, (SLOW, QUICK, BLOCKED));
    Ok(())
}

#[tokio::test]
async fn progress_leaves_while_its_handler_computes() {
    let (finish, steps) = mpsc::channel();
    let steps = Mutex::new(steps);
    let work = job("work", move |ctx, count| {
        for step in 0..count {
            ctx.progress(&payload(step));
            steps.lock().unwrap().recv().unwrap()
        }
        ready(count)
    });
    let server = Remote::start(2, vec![work]).await;
    let job = server.0.client("caller").await.run("work", 3).await;
    for step in 0..3 {
        let update = within("progress", poll_fn(|cx| job.poll_item(cx))).await;
        assert_eq!(update.unwrap().0, Item::Progress(payload(step)));
        finish.send(()).unwrap();
    }
    assert_eq!(result(&job).await, Ok(3));
}

/// The results of the jobs below.
const INTERRUPTED: u32 = 0;
const UNDISTURBED: u32 = 1;

/// Reports and computes until it is aborted, or nothing else on its threads has run for seconds.
async fn busy(ctx: Invocation, _: u32) -> u32 {
    for step in 0..2000 {
        if ctx.pause_point().await.is_err() {
            return INTERRUPTED;
        }
        ctx.progress(&payload(step));
        compute(2 * MS);
    }
    UNDISTURBED
}

async fn abort_busy_jobs(server: &App, count: u32) {
    let (caller, mut jobs) = (server.client("caller").await, Vec::new());
    for n in 0..count {
        let job = caller.run("work", n).await;
        let update = poll_fn(|cx| job.poll_item(cx)).await;
        assert_eq!(update.unwrap().0, Item::Progress(payload(0)));
        jobs.push(job);
    }
    tokio::time::sleep(5 * MS).await;
    for job in jobs {
        job.signal(Signal::Abort).await.unwrap();
        assert_eq!(result(&job).await, Ok(INTERRUPTED));
    }
}

#[tokio::test]
async fn a_pause_point_lets_io_and_timers_run_on_a_single_thread() {
    abort_busy_jobs(&Net::tcp().server(vec![job("work", busy)]).await, 1).await;
}

#[tokio::test]
async fn pause_points_keep_an_app_responsive_with_more_jobs_than_threads() {
    for threads in [1, 2] {
        abort_busy_jobs(&Remote::start(threads, vec![job("work", busy)]).await.0, 4).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_point_yields_although_the_clock_is_paused() {
    let spin = job("work", async |ctx, n| {
        ctx.progress(&payload(n));
        for _ in 0..1_000_000 {
            if ctx.pause_point().await.is_err() {
                return INTERRUPTED;
            }
        }
        UNDISTURBED
    });
    let server = Net::memory().server(vec![spin]).await;
    let job = server.client("caller").await.run("work", 0).await;
    poll_fn(|cx| job.poll_item(cx)).await.unwrap();
    job.signal(Signal::Abort).await.unwrap();
    assert_eq!(result(&job).await, Ok(INTERRUPTED));
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

#[tokio::test]
async fn a_pause_point_completes_under_an_executor_that_the_handler_nests() {
    let work = job("work", async |ctx, n| {
        compute(2 * MS);
        let woken = Arc::new(Woken::default());
        let waker = Arc::clone(&woken).into();
        let mut point = std::pin::pin!(ctx.pause_point());
        while point
            .poll_unpin(&mut Context::from_waker(&waker))
            .is_pending()
        {
            assert!(woken.0.swap(false, SeqCst), "only tokio would wake it");
        }
        n
    });
    let caller = Net::tcp().server(vec![work]).await.client("caller").await;
    assert_eq!(result(&caller.run("work", 7).await).await, Ok(7));
}
