//! More connections at once than a server has places for (specification, 6.3.2).

use futures_util::future::join_all;
use nacp::NApp;
use nacp_test_support::wire::Wire;
use tokio::time::Instant;

async fn start(wire: &Wire, name: &str) -> NApp {
    let builder = NApp::builder(name).transport(wire.clone());
    builder.start().await.unwrap()
}

async fn serve(wire: &Wire) -> NApp {
    let builder = NApp::builder("server").transport(wire.clone());
    let builder = builder.config(|config| config.max_unregistered_peers(4));
    builder.listen("here").start().await.unwrap()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_crowd_on_a_slow_line_waits_for_places_instead_of_evicting_itself() {
    let (wire, mut agents) = (Wire::default(), Vec::new());
    let _server = serve(&wire).await;
    let (address, line) = wire.line_to("here");
    line.slow(2000);
    // The server's first second would not suffice for these.
    for n in 0..2400 {
        agents.push(start(&wire, &format!("agent-{n}")).await);
    }
    let connect = |agent: &NApp| agent.connect(format!("server@{address}")).into_future();
    let outcomes = join_all(agents.iter().map(connect)).await;
    assert_eq!(outcomes.iter().flatten().count(), 2400);
}

#[tokio::test(start_paused = true)]
async fn silent_connections_delay_others_by_a_second_once() {
    let wire = Wire::default();
    let (_server, mut silent, mut delays) = (serve(&wire).await, Vec::new(), Vec::new());
    for _ in 0..3 {
        silent.extend((0..100).map(|_| wire.connect("here").unwrap()));
        let (agent, began) = (start(&wire, "agent/*").await, Instant::now());
        agent.connect("server@here").await.unwrap();
        delays.push(began.elapsed().as_millis());
    }
    assert_eq!(delays, [1000, 0, 0]);
}
