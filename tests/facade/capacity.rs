//! What is queued, counted and reported while a peer is offline or slow.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use nacp::connection::OverflowPolicy;
use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext};
use nacp_test_support::faults::Flow;
use nacp_test_support::hand::{Hand, fresh_id};
use nacp_test_support::wire::Wire;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;

use crate::support::{Clock, Heard, Net, Outcome, app, quick, sees, target, until, within};

#[tokio::test(start_paused = true)]
async fn all_progress_arrives_across_a_disconnect() -> Outcome {
    let (net, clock) = (Net::Wire(Wire::default()), Clock::start());
    let count = move |ctx: JobContext, (): ()| async move {
        for n in 0..10_u32 {
            clock.reach(n.into()).await;
            ctx.progress(&n)?;
        }
        Ok::<_, HandlerError>(())
    };
    let worker = net.server("worker").job("count", count).start().await?;
    let line = net.line_to(&worker).await;
    let caller = net.node("caller").reconnect(quick()).start().await?;
    caller.connect(line.target()).await?;
    let mut job = caller.run("worker", "count", &()).await?;
    clock.reach(2.5).await;
    line.refuse(true);
    line.cut();
    clock.reach(7.5).await;
    line.refuse(false);
    let mut updates = Vec::new();
    while let Some(item) = within("progress", job.next()).await {
        updates.push(item.decode::<u32>()?);
    }
    assert_eq!(updates, Vec::from_iter(0..10));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn responses_for_an_offline_caller_show_as_waiting() -> Outcome {
    let net = Net::Wire(Wire::default());
    let gate = Arc::new(Semaphore::new(0));
    let opened = Arc::clone(&gate);
    let large = move |(): ()| {
        let opened = Arc::clone(&opened);
        async move {
            drop(opened.acquire().await);
            Ok::<_, HandlerError>("x".repeat(1_000_000))
        }
    };
    let worker = net.server("worker").ability("large", large).start().await?;
    let line = net.line_to(&worker).await;
    let caller = net.node("caller").start().await?;
    caller.connect(line.target()).await?;
    for _ in 0..10 {
        tokio::spawn(
            caller
                .request::<String>("worker", "large", &())
                .into_future(),
        );
    }
    until("the handlers", || worker.info().running == 10).await;
    line.refuse(true);
    line.cut();
    sees(&worker, "caller", LinkState::Offline).await;
    gate.add_permits(1);
    until("the responses", || worker.info().running == 0).await;
    let backlog = worker.link(&app("caller")).unwrap().backlog;
    assert_eq!((backlog.count, backlog.bytes / 1_000_000), (10, 10));
    assert_eq!(worker.info().backlog, backlog);
    let operator = net.node("operator").start().await?;
    operator.connect(target(&worker)).await?;
    let links: Value = operator.request("worker", "NApp.links", &()).await?;
    let mut links = links["links"].as_array().unwrap().iter();
    assert_eq!(
        links.find(|link| link["app"] == "caller").unwrap()["waiting"],
        10
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn every_event_dropped_for_a_stalled_subscriber_raises_a_warning() -> Outcome {
    let net = Net::Wire(Wire::default());
    let source = net.server("source").start().await?;
    let line = net.line_to(&source).await;
    let reader = net.node("reader").queue_max_count(3000).start().await?;
    reader.connect(line.target()).await?;
    let mut events = reader.subscribe("source", "tick").await?;
    let warnings = Heard::default();
    let seen = warnings.clone();
    source.listen("nacp:internal:backlog:warning", move |_| seen.push(0))?;
    line.down(Flow::Hold);
    for _ in 0..3000 {
        source.emit("tick", &"x".repeat(10_000))?;
    }
    line.down(Flow::Pass);
    let mut received = 0;
    while let Ok(Some(_)) = tokio::time::timeout(Duration::from_secs(1), events.next()).await {
        received += 1;
    }
    assert!(received < 2000, "{received}");
    assert_eq!(warnings.len(), 3000 - received);
    Ok(())
}

over_both! {
    async fn the_strict_policy_answers_5000_concurrent_calls(net: Net) -> Outcome {
        let echo = async |n: u32| Ok::<_, HandlerError>(n);
        let worker = net.server("worker").overflow(OverflowPolicy::Strict).ability("echo", echo).start().await?;
        let caller = net.node("caller").overflow(OverflowPolicy::Strict).start().await?;
        caller.connect(target(&worker)).await?;
        let calls = (0..5000_u32).map(|n| caller.request::<u32>("worker", "echo", &n).into_future());
        let results = within("the responses", join_all(calls)).await;
        assert_eq!(results, Vec::from_iter((0..5000).map(Ok)));
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn an_immediate_reconnect_still_backs_off() -> Outcome {
    let (net, clock) = (Net::Wire(Wire::default()), Clock::start());
    let mut server = net.hands("server").await;
    let client = net
        .node("client")
        .reconnect(nacp::connection::Reconnect::after(Duration::ZERO))
        .start()
        .await?;
    let connecting = tokio::spawn(client.connect(server.target()).into_future());
    let mut first = server.accept().await;
    first.admit().await;
    connecting.await??;
    first.cut();
    for _ in 0..30 {
        server.accept().await.cut();
    }
    // More than 20 delays are drawn from 0 to 4 s.
    assert!(clock.ms() > 4000, "{clock:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn refused_connections_that_stay_open_are_limited() -> Outcome {
    let (wire, clock) = (Wire::default(), Clock::start());
    let server = Net::Wire(wire.clone())
        .server("server")
        .config(|config| config.max_unregistered_peers(4))
        .start()
        .await?;
    let mut streams = Vec::new();
    for _ in 0..20 {
        // The test keeps the server's connection, and copies one register into it.
        let (near, mut far) = tokio::io::duplex(4096);
        let hand = Hand::over("client", "wrong-name", near);
        hand.say([hand.register_message(fresh_id())]);
        let mut register = Vec::with_capacity(4096);
        far.read_buf(&mut register).await?;
        let mut stream = wire.connect(&server.listen_addresses()[0])?;
        stream.write_all(&register).await?;
        assert_ne!(stream.read_to_end(&mut Vec::new()).await?, 0);
        streams.push(stream);
    }
    clock.reach(0.5).await;
    let mut open = Vec::new();
    for (n, stream) in streams.iter_mut().enumerate() {
        open.extend(stream.write_all(b"x").await.ok().map(|()| n));
    }
    assert_eq!(open, [16, 17, 18, 19]);
    Ok(())
}
