//! The options that follow a handler: `sequential` and `at_most`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::try_join_all;
use nacp::connection::MemoryTransport;
use nacp::monitor::LinkState;
use nacp::{HandlerError, Handlers, JobContext, NApp, StartError};
use tokio::time::sleep;

use crate::support::{Clock, Net, Outcome, sees, target};

async fn caller_of(net: &Net, name: &str, server: &NApp) -> NApp {
    let caller = net.node(name).start().await.unwrap();
    caller.connect(target(server)).await.unwrap();
    caller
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
async fn each_callers_order_holds_through_a_gateway_and_disconnects() -> Outcome {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let written = Arc::new(Mutex::new(Vec::new()));
    // Later requests take less time, so they would overtake earlier ones that ran concurrently.
    let write = async |written: Arc<Mutex<Vec<(char, u64)>>>, (caller, n): (char, u64)| {
        sleep(Duration::from_secs(4 - n)).await;
        written.lock().unwrap().push((caller, n));
        Ok::<_, HandlerError>(())
    };
    let gateway = net.server("gateway").gateway().start().await?;
    let server = net
        .node("server")
        .ability("write", (written.clone(), write));
    let server = server.sequential().start().await?;
    server.connect(target(&gateway)).await?;
    let a = caller_of(&net, "a", &gateway).await;
    let b = caller_of(&net, "b", &gateway).await;
    let calls = (0..4).flat_map(|n| [(&a, 'a', n), (&b, 'b', n)]);
    let calls = calls.map(async |(caller, name, n)| {
        if (name, n) == ('a', 2) {
            network.cut();
        }
        caller.request::<()>("server", "write", &(name, n)).await
    });
    let cut_during_the_second_handler = async {
        sleep(Duration::from_secs(6)).await;
        assert_eq!(written.lock().unwrap().len(), 2);
        network.cut();
        Ok(())
    };
    tokio::try_join!(try_join_all(calls), cut_during_the_second_handler)?;
    let written = written.lock().unwrap();
    for caller in ['a', 'b'] {
        let order = written.iter().filter(|it| it.0 == caller).map(|it| it.1);
        assert_eq!(order.collect::<Vec<_>>(), [0, 1, 2, 3]);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn requests_that_waited_for_a_restart_are_handled_in_order() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let written = Arc::new(Mutex::new(Vec::new()));
    let write = async |written: Arc<Mutex<Vec<u64>>>, n: u64| {
        sleep(Duration::from_secs(4 - n)).await;
        written.lock().unwrap().push(n);
        Ok::<_, HandlerError>(())
    };
    let start = || {
        let server = net.server("server");
        let server = server.ability("write", (written.clone(), write));
        server.sequential().start()
    };
    let server = start().await?;
    let caller = caller_of(&net, "caller", &server).await;
    server.terminate_now();
    sees(&caller, "server", LinkState::Offline).await;
    let calls = (0..4).map(async |n| caller.request::<()>("server", "write", &n).await);
    let (answered, restarted) = tokio::join!(try_join_all(calls), start());
    restarted?;
    answered?;
    assert_eq!(*written.lock().unwrap(), [0, 1, 2, 3]);
    Ok(())
}

#[tokio::test]
async fn an_option_that_misses_its_handler_fails_the_start() -> Outcome {
    let ability = async |(): ()| Ok::<_, HandlerError>(());
    let job = async |_: JobContext, (): ()| Ok::<_, HandlerError>(());
    let none = Handlers::default;
    let one = || none().job("render", job);
    let both = || one().ability("add", ability);
    let app = || NApp::builder("a");
    let after_ability =
        "`at_most` follows the ability `add`: call it directly after registering one job";
    for (builder, expected) in [
        (app().handlers(both().at_most(2)), after_ability),
        (app().ability("add", ability).at_most(2), after_ability),
        (
            app().sequential().job("render", job),
            "`sequential` follows no handler: call it directly after registering one handler",
        ),
        (
            app().handlers(both()).cancel_abandoned(),
            "`cancel_abandoned` follows a service or a set of handlers: call it directly after registering one handler",
        ),
        (
            app().job("render", job).resumable(),
            "`resumable` follows the job `render`: call it directly after registering one job that has only output",
        ),
        (
            app().share_slots(2).job("render", job),
            "`share_slots` follows no handler: call it directly after registering jobs that share no slots yet",
        ),
    ] {
        let Err(StartError::MisplacedOption(error)) = builder.start().await else {
            panic!("it has started: {expected}");
        };
        assert_eq!(error.to_string(), expected);
    }

    let running = app().start().await?;
    let error = running.add_handlers(both().at_most(2)).unwrap_err();
    assert_eq!(error.to_string(), after_ability);
    assert!(!running.remove_job("render"));
    running.add_handlers(both().sequential())?;
    app().handlers(one()).at_most(2).start().await?;
    Ok(())
}
