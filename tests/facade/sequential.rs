//! The options that follow a handler: `sequential` and `at_most`.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use nacp::{HandlerError, Handlers, JobContext, MemoryTransport, NApp, RequestError};
use tokio::time::sleep;

use crate::isolation::passed_in_own_process;
use crate::support::{Clock, Heard, Net, Outcome, capture_warnings, target, under_way, within};

async fn caller_of(net: &Net, name: &str, server: &NApp) -> NApp {
    let caller = net.node(name).start().await.unwrap();
    caller.connect(target(server)).await.unwrap();
    caller
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
#[expect(clippy::disallowed_methods, reason = "it stands for computing")]
async fn sequential_requests_never_overlap_however_slow_they_are() -> Outcome {
    let steps = Heard::default();
    let write = async |steps: Heard, n: u32| {
        steps.push(n);
        std::thread::sleep(Duration::from_millis(if n == 20 { 80 } else { 1 }));
        tokio::task::yield_now().await;
        steps.push(n);
        assert_ne!(n, 10, "a panic ends the request's turn too");
        Ok::<_, HandlerError>(n)
    };
    let server = Net::Tcp.server("server");
    let server = server.ability("write", (steps.clone(), write)).sequential();
    let server = server.start().await?;
    let caller = caller_of(&Net::Tcp, "caller", &server).await;
    let calls = (0..100).map(|n| caller.request::<u32>("server", "write", &n));
    let results = within("the calls", futures_util::future::join_all(calls)).await;
    assert_eq!(results.iter().position(Result::is_err), Some(10));
    assert_eq!(steps.all(), Vec::from_iter((0..100).flat_map(|n| [n, n])));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_sequential_handler_delays_neither_other_callers_nor_other_handlers() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let second = async |(): ()| {
        sleep(Duration::from_secs(1)).await;
        Ok::<_, HandlerError>(())
    };
    let server = net.server("server").ability("write", second).sequential();
    let server = server.ability("read", second).start().await?;
    let a = caller_of(&net, "a", &server).await;
    let b = caller_of(&net, "b", &server).await;
    let clock = Clock::start();
    let calls = [(&a, "write"), (&a, "write"), (&a, "read"), (&b, "write")];
    let seconds = calls.map(async |(caller, name)| {
        let call = caller.request::<()>("server", name, &());
        call.await.map(|()| clock.ms() / 1000)
    });
    assert_eq!(try_join_all(seconds).await?, [1, 2, 1, 1]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_aborted_before_its_turn_does_not_run() -> Outcome {
    let (net, started) = (Net::Memory(MemoryTransport::new()), Heard::default());
    let work = async |started: Heard, _: JobContext, n: u32| {
        started.push(n);
        sleep(Duration::from_secs(1)).await;
        Ok::<_, HandlerError>(n)
    };
    let server = net.server("server").job("work", (started.clone(), work));
    let server = server.sequential().start().await?;
    let caller = caller_of(&net, "caller", &server).await;
    let run = |n: u32| caller.run("server", "work", &n);
    let (mut first, mut second, mut third) = (run(1).await?, run(2).await?, run(3).await?);
    let clock = Clock::start();
    clock.reach(0.5).await;
    second.abort().await?;
    let aborted = second.response::<u32>().await;
    assert!(matches!(aborted, Err(RequestError::Aborted(_))));
    assert_eq!((clock.ms() / 100, started.all()), (5, vec![1]));
    assert_eq!(try_join(first.response(), third.response()).await?, (1, 3));
    assert_eq!((clock.ms() / 100, started.all()), (20, vec![1, 3]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn requests_that_wait_at_termination_do_not_run() -> Outcome {
    let (net, started) = (Net::Memory(MemoryTransport::new()), Heard::default());
    let job = async |started: Heard, ctx: JobContext, n: u32| {
        started.push(n);
        Err::<(), _>(ctx.interrupted().await)
    };
    let ability = async |started: Heard, ctx: nacp::AbilityContext, n: u32| {
        started.push(n);
        Err::<(), _>(ctx.interrupted().await)
    };
    let server = net.server("server");
    let server = server.job("job", (started.clone(), job)).sequential();
    let server = server.ability("call", (started.clone(), ability));
    let server = server.sequential().start().await?;
    let caller = caller_of(&net, "caller", &server).await;
    for n in [1, 2, 3] {
        drop(caller.run("server", "job", &n).await?);
        under_way(caller.request::<()>("server", "call", &(10 * n)));
    }
    let clock = Clock::start();
    clock.reach(1.0).await;
    server.terminate().await;
    clock.reach(2.0).await;
    assert_eq!(started.all(), [1, 10]);
    Ok(())
}

#[test]
fn an_option_that_misses_its_handler_is_logged() {
    if passed_in_own_process() {
        return;
    }
    let warnings = capture_warnings();
    let ability = async |(): ()| Ok::<_, HandlerError>(());
    let job = async |_: JobContext, (): ()| Ok::<_, HandlerError>(());
    let none = Handlers::default;
    drop(none().job("render", job).at_most(2).sequential());
    drop(none().ability("add", ability).at_most(2));
    drop(none().job("render", job).ability("add", ability).at_most(2));
    drop(none().at_most(2).sequential());
    assert_eq!(
        warnings(),
        [
            r#" WARN `at_most` limits only jobs, and is ignored: call it directly after `job` ability="add""#,
            r#" WARN `at_most` limits only jobs, and applies to an earlier one: call it directly after `job` ability="add" job="render""#,
            " WARN `at_most` limits only jobs, and is ignored: call it directly after `job`",
            " WARN `sequential` is ignored: call it after registering a handler",
        ]
    );
}
