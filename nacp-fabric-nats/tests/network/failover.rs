//! Failover time when a gateway crashes or hangs.

use std::time::Duration;

use nacp::{HandlerError, NApp};
use nacp_test_support::nats::Server;
use nacp_test_support::stopwatch::Stopwatch;
use tokio::time::sleep;

use crate::process::{Gateway, signal};
use crate::support::{Outcome, discovers, node, within};

/// A worker that may use the first two gateways, and a caller at the third.
async fn start(gateways: &[Gateway]) -> Result<(NApp, NApp), Box<dyn std::error::Error>> {
    let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
    let beats = Some(Duration::from_secs(2));
    let worker = node("worker").ability("double", double);
    let worker = worker.heartbeat_interval(beats).start().await?;
    let caller = node("caller").start().await?;
    let [one, two, three] = [0, 1, 2].map(|n| gateways[n].listen.as_str());
    worker.connect(format!("gateway@{one},{two}")).await?;
    caller.connect(format!("gateway@{three}")).await?;
    discovers(&caller, "worker").await;
    within(
        "the first call",
        caller.request::<u32>("worker", "double", &1),
    )
    .await?;
    Ok((worker, caller))
}

#[expect(
    clippy::print_stdout,
    reason = "the figures are what it is run by hand for"
)]
#[tokio::test]
#[ignore = "needs nats-server"]
async fn an_app_can_be_reached_again_soon_after_its_gateway_is_gone() -> Outcome {
    let server = Server::start().await;
    let mut gateways = Vec::new();
    for _ in 0..3 {
        gateways.push(Gateway::start(&server.url()).await);
    }
    let (worker, caller) = start(&gateways).await?;
    let mut away = Vec::new();
    for round in 0..10 {
        // It is at the one that was not killed last.
        gateways[round % 2].kill().await;
        let killed = Stopwatch::start();
        let called = caller.request::<u32>("worker", "double", &2);
        assert_eq!(within("an answer", called).await?, 4);
        away.push(killed.elapsed());
        gateways[round % 2].restart().await;
        // A link that does not last makes its app wait longer before it dials again.
        sleep(Duration::from_millis(500)).await;
    }
    away.sort();
    println!("killed: away for {:?}, at most {:?}", away[5], away[9]);
    assert!(away[9] < Duration::from_secs(5), "{away:?}");

    // Its computer says nothing more.
    signal(gateways[0].id(), "STOP").await;
    let stopped = Stopwatch::start();
    let called = caller.request::<u32>("worker", "double", &3);
    assert_eq!(within("an answer", called).await?, 6);
    println!(
        "stopped, with a heartbeat every 2 s: away for {:?}",
        stopped.elapsed()
    );
    signal(gateways[0].id(), "CONT").await;
    drop(worker);
    Ok(())
}
