//! What draining waits for, what termination releases, and an app whose runtime is gone.

use std::assert_matches;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{join, try_join_all};
use nacp::connection::{DialError, MemoryTransport};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use nacp::{
    AbilityContext, Builder, ConnectError, HandlerError, JobContext, NApp, RequestError,
    Undelivered,
};
use tokio::runtime::Runtime;
use tokio::time::sleep;

use crate::support::{Clock, Net, Outcome, target, under_way, within};

const MS: Duration = Duration::from_millis(1);

async fn wait(ms: u32) -> Result<u32, HandlerError> {
    sleep(ms * MS).await;
    Ok(ms)
}

async fn pair(net: &Net, build: impl FnOnce(Builder) -> Builder) -> (NApp, NApp) {
    let server = build(net.server("server").ability("wait", wait));
    let server = server.start().await.unwrap();
    let caller = net.node("caller").start().await.unwrap();
    caller.connect(target(&server)).await.unwrap();
    (server, caller)
}

fn memory() -> Net {
    Net::Memory(MemoryTransport::new())
}

#[tokio::test(start_paused = true)]
async fn drain_answers_the_calls_that_are_running() -> Outcome {
    let (server, caller) = pair(&memory(), |server| server).await;
    let clock = Clock::start();
    let calls = (0..10).map(|_| caller.request::<u32>("server", "wait", &500));
    let calls = under_way(try_join_all(calls));
    clock.reach(0.1).await;
    server.drain(10_000 * MS).await;
    assert!(clock.is_at(0.5), "{clock:?}");
    assert_eq!(calls.await??, [500; 10]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn drain_serves_new_calls_until_the_jobs_have_ended_and_has_one_limit() -> Outcome {
    let job = async |_: JobContext, ms: u32| wait(ms).await;
    let (server, caller) = pair(&memory(), |server| server.job("wait", job)).await;
    let call = |ms: u32| caller.request::<u32>("server", "wait", &ms);
    let clock = Clock::start();
    let mut job = caller.run("server", "wait", &1000).await?;
    let endless = under_way(call(60_000));
    clock.reach(0.1).await;
    let calls = async {
        clock.reach(0.5).await;
        assert_eq!(call(1).await, Ok(1));
        clock.reach(1.5).await;
        let refused = call(1).await.unwrap_err();
        assert_eq!(
            refused.to_string(),
            "refused: the app is shutting down and accepts no more calls"
        );
        caller.heartbeat("server").await.unwrap();
    };
    join(server.drain(2000 * MS), calls).await;
    assert!(clock.is_at(2.1), "{clock:?}");
    assert_eq!(job.response::<u32>().await?, 1000);
    assert_eq!(
        endless.await?,
        Err(RequestError::Gone(Undelivered::PeerGone))
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_drains_its_app_does_not_wait_for_itself() -> Outcome {
    let stop = async |ctx: AbilityContext, (): ()| {
        ctx.napp().drain(10_000 * MS).await;
        Ok::<_, HandlerError>(())
    };
    let (_server, caller) = pair(&memory(), |server| server.ability("stop", stop)).await;
    let clock = Clock::start();
    let running = under_way(caller.request::<u32>("server", "wait", &500));
    let stopped = caller.request::<()>("server", "stop", &()).await;
    assert_eq!(stopped, Err(RequestError::Gone(Undelivered::PeerGone)));
    assert!(clock.is_at(0.5), "{clock:?}");
    assert_eq!(running.await??, 500);
    Ok(())
}

/// Returns a server whose ability and job `linger` take 5 s, after an early response if their argument says so.
fn lingering(server: Builder) -> Builder {
    let ability = async |ctx: AbilityContext, is_early: bool| {
        if is_early {
            ctx.respond(&0).await?;
        }
        wait(5000).await
    };
    let job = async |ctx: JobContext, is_early: bool| {
        if is_early {
            ctx.respond(&0).await?;
        }
        wait(5000).await
    };
    let server = server.ability("linger", ability).job("linger", job);
    server.config(|config| config.max_requests(1))
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_outlives_its_request_counts_until_it_ends() -> Outcome {
    for (is_job, is_early) in [(false, false), (false, true), (true, false), (true, true)] {
        let (server, caller) = pair(&memory(), lingering).await;
        let start = async || match is_job {
            true => drop(caller.run("server", "linger", &is_early).await),
            false => drop(under_way(
                caller.request::<u32>("server", "linger", &is_early),
            )),
        };
        let reconnect = async || {
            caller.disconnect("server").await.unwrap();
            caller.connect(target(&server)).await.unwrap();
        };
        let clock = Clock::start();
        start().await;
        clock.reach(1.0).await;
        if !is_early {
            reconnect().await;
        }
        let refused = caller.request::<u32>("server", "wait", &0).await;
        assert_eq!(
            refused.unwrap_err().to_string(),
            "refused: too many open requests from this caller: retry later or raise max_requests"
        );
        clock.reach(6.0).await;
        assert_eq!(caller.request::<u32>("server", "wait", &0).await, Ok(0));

        clock.reach(7.0).await;
        start().await;
        clock.reach(8.0).await;
        caller.terminate().await;
        assert!(server.drain(10_000 * MS).await.is_empty());
        assert!(clock.is_at(12.0), "{clock:?}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_drain_returns_the_handlers_that_outlast_it() {
    let (server, caller) = pair(&memory(), |server| server).await;
    let _calls =
        [500, 60_000, 60_000].map(|ms| under_way(caller.request::<u32>("server", "wait", &ms)));
    sleep(100 * MS).await;
    assert_eq!(server.drain(1000 * MS).await.handlers, 2);
}

#[tokio::test(start_paused = true)]
async fn terminate_returns_the_events_that_an_offline_subscriber_has_missed() -> Outcome {
    let (server, caller) = pair(&memory(), |server| server).await;
    let _events = caller.subscribe("server", "news").await?;
    caller.terminate_now();
    sleep(100 * MS).await;
    for n in 0..3 {
        assert_eq!(server.emit("news", &n)?, 1);
    }
    let left = server.terminate().await;
    assert_eq!(
        (left.subscribers, left.events),
        (vec![caller.app_id().clone()], 3)
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn load_balanced_calls_move_away_from_an_app_that_drains() -> Outcome {
    let net = memory();
    let (server, caller) = pair(&net, |server| server).await;
    let other = net.server("other").ability("wait", wait).start().await?;
    caller.connect(target(&other)).await?;
    let running = under_way(caller.request::<u32>("server", "wait", &1000));
    let clock = Clock::start();
    clock.reach(0.1).await;
    let calls = (0..10).map(|_| caller.request_any::<u32>("wait", &100).into_future());
    let (_, results) = join(server.drain(10_000 * MS), try_join_all(calls)).await;
    assert_eq!((results?, running.await??), (vec![100; 10], 1000));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn terminating_ends_every_drain_that_waits() -> Outcome {
    let (server, caller) = pair(&memory(), |server| server).await;
    let clock = Clock::start();
    let _endless = under_way(caller.request::<u32>("server", "wait", &60_000));
    clock.reach(0.1).await;
    let drains = join(server.drain(Duration::MAX), server.drain(Duration::MAX));
    let impatient = async {
        clock.reach(1.0).await;
        server.terminate().await;
    };
    join(drains, impatient).await;
    assert!(clock.is_at(1.0), "{clock:?}");
    Ok(())
}

#[tokio::test]
async fn terminate_releases_the_store_and_the_name_while_a_call_is_in_flight() -> Outcome {
    for is_hub in [false, true] {
        let (net, folder) = (memory(), tempfile::tempdir()?);
        let start = async || {
            let store = JobStore::open(folder.path().join("jobs")).unwrap();
            let server = net.node("server/*").listen("here").names_in(folder.path());
            let server = match is_hub {
                true => server.hub(store, HubConfig::new(["work"])),
                false => server.jobs(store),
            };
            server.ability("wait", wait).start().await.unwrap()
        };
        let (server, caller) = (start().await, net.node("caller").start().await?);
        let id = caller.connect(target(&server)).await?;
        let _call = under_way(caller.request::<u32>(&id, "wait", &60_000));
        caller.heartbeat(&id).await?;
        server.terminate().await;
        assert_eq!(start().await.app_id(), &id);
    }
    Ok(())
}

#[test]
fn an_app_that_outlives_its_runtime_fails_with_terminated() -> Outcome {
    let single = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().build()
    };
    for first in [single()?, Runtime::new()?] {
        let (lasting, folder) = (Runtime::new()?, tempfile::tempdir()?);
        let server = lasting.block_on(Net::Tcp.server("server").ability("wait", wait).start())?;
        let open = || JobStore::open(folder.path().join("jobs"));
        let client = Net::Tcp.node("client").jobs(open()?);
        let client = client.job("wait", async |_: JobContext, ms: u32| wait(ms).await);
        let client = first.block_on(async {
            let client = client.start().await.unwrap();
            client.connect(target(&server)).await.unwrap();
            let job = server.run("client", "wait", &60_000).key("stored").await;
            job.unwrap().accepted().await.unwrap();
            client
        });
        let earlier = client.request::<u32>("server", "wait", &60_000);
        let earlier = {
            let _context = lasting.enter();
            under_way(earlier)
        };
        drop(first);
        lasting.block_on(within("the errors", async {
            let terminated = Err(RequestError::Undelivered(Undelivered::Terminated));
            assert_eq!(earlier.await.unwrap(), terminated);
            assert_eq!(client.request("server", "wait", &1).await, terminated);
            let connected = client.connect(target(&server)).await;
            assert_matches!(
                connected,
                Err(ConnectError::Register(DialError::Terminated))
            );
            assert!(client.terminate().now_or_never().is_some());
        }));
        open()?;
    }
    Ok(())
}
