//! A sequential handler serves each caller's requests one after another.

use futures_util::FutureExt as _;
use futures_util::future::{join_all, try_join};
use nacp_proto::Signal;
use nacp_runtime::{Invocation, Registration};
use tokio::time::{Instant, sleep};

use crate::support::{Heard, MS, Net, Outcome, ability, compute, job, result, within};

fn sequential(mut handler: Registration) -> Registration {
    handler.is_sequential = true;
    handler
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn sequential_requests_never_overlap_however_slow_they_are() {
    let steps = Heard::default();
    let log = steps.clone();
    let write = ability("write", move |_, n| {
        let log = log.clone();
        async move {
            log.push(n);
            compute(if n == 20 { 80 * MS } else { MS });
            tokio::task::yield_now().await;
            log.push(n);
            assert_ne!(n, 10, "a panic ends the request's turn too");
            n
        }
    });
    let server = Net::tcp().server(vec![sequential(write)]).await;
    let caller = server.client("caller").await;
    let calls = (0..100).map(|n| caller.call("write", n));
    let results = within("the calls", join_all(calls)).await;
    assert_eq!(results.iter().position(Result::is_err), Some(10));
    assert_eq!(steps.all(), Vec::from_iter((0..100).flat_map(|n| [n, n])));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_aborted_before_its_turn_does_not_run() -> Outcome {
    let started = Heard::default();
    let log = started.clone();
    let work = job("work", move |_, n| {
        log.push(n);
        sleep(1000 * MS).map(move |()| n)
    });
    let server = Net::memory().server(vec![sequential(work)]).await;
    let caller = server.client("caller").await;
    let run = |n| caller.run("work", n);
    let (first, second, third) = (run(1).await, run(2).await, run(3).await);
    let began = Instant::now();
    let progress = || (began.elapsed().as_millis() / 100, started.all());
    sleep(500 * MS).await;
    second.signal(Signal::Abort).await.unwrap();
    assert_eq!(result(&second).await.unwrap_err(), "Aborted");
    assert_eq!(progress(), (5, vec![1]));
    assert_eq!(try_join(result(&first), result(&third)).await?, (1, 3));
    assert_eq!(progress(), (20, vec![1, 3]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn requests_that_wait_at_termination_do_not_run() {
    let started = Heard::default();
    let log = started.clone();
    let wait = move |ctx: Invocation, n| {
        log.push(n);
        async move { ctx.interrupted().map(|_| n).await }
    };
    let handlers = [job("job", wait.clone()), ability("call", wait)].map(sequential);
    let server = Net::memory().server(handlers.into()).await;
    let (caller, mut calls) = (server.client("caller").await, Vec::new());
    for n in [1, 2, 3] {
        caller.run("job", n).await;
        calls.push(caller.call("call", 10 * n));
        assert_eq!(calls.last_mut().unwrap().now_or_never(), None);
    }
    sleep(1000 * MS).await;
    server.terminate().await;
    sleep(1000 * MS).await;
    assert_eq!(started.all(), [1, 10]);
}
