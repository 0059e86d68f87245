//! Requests after an outage that has outlasted the grace period.

use std::time::Duration;

use nacp::connection::{MemoryTransport, Reconnect};
use nacp::{Builder, HandlerError, JobContext, NApp, RequestError};
use tokio::time::{Instant, sleep};

use crate::support::{Net, Outcome, app, target};

const OUTAGE: Duration = Duration::from_secs(600);
const LONGEST_BACKOFF: Duration = Duration::from_secs(4);

fn worker(builder: Builder) -> Builder {
    let job = async |_: JobContext, n: u32| Ok::<_, HandlerError>(n);
    builder
        .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
        .job("job", job)
}

/// Returns a caller that is still redialling a server which it has lost long ago.
async fn abandoned(net: &Net, server: Builder) -> NApp {
    abandoned_with(net, server, Reconnect::default().holding_requests()).await
}

async fn abandoned_with(net: &Net, server: Builder, reconnect: Reconnect) -> NApp {
    let server = server.start().await.unwrap();
    let caller = net
        .node("caller")
        .reconnect(reconnect)
        .start()
        .await
        .unwrap();
    caller.connect(target(&server)).await.unwrap();
    server.terminate_now();
    sleep(OUTAGE).await;
    assert_eq!(caller.links().len(), 0);
    caller
}

#[tokio::test(start_paused = true)]
async fn requests_reach_an_app_that_has_returned_during_the_backoff() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let caller = abandoned(&net, worker(net.server("worker"))).await;
    let _worker = worker(net.server("worker")).start().await?;
    let (called, job, subscribed) = tokio::join!(
        caller.request::<u32>("worker", "echo", &1),
        caller.run("worker", "job", &2).into_future(),
        caller.subscribe("worker", "news:*"),
    );
    assert_eq!((called?, job?.response::<u32>().await?), (1, 2));
    drop(subscribed?);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_request_reaches_an_app_behind_a_gateway_that_has_returned() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let caller = abandoned(&net, net.server("gateway").gateway()).await;
    let _gateway = net.server("gateway").gateway().start().await?;
    let worker = worker(net.node("worker")).start().await?;
    worker.connect("gateway@gateway.memory").await?;
    assert_eq!(caller.request::<u32>("worker", "echo", &1).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn requests_fail_together_once_the_next_attempt_has() {
    let net = Net::Memory(MemoryTransport::new());
    let caller = abandoned(&net, net.server("worker")).await;
    let start = Instant::now();
    let calls = (0..100).map(|n: u32| caller.request::<u32>("worker", "echo", &n));
    let results = futures_util::future::join_all(calls).await;
    let error = Err(RequestError::UnknownApp(app("worker")));
    assert_eq!(results, vec![error; 100]);
    // An attempt in the same instant as the requests does not count.
    assert!(start.elapsed() <= 2 * LONGEST_BACKOFF);
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_ends_the_wait_and_other_apps_have_none() {
    let net = Net::Memory(MemoryTransport::new());
    let caller = abandoned(&net, net.server("worker")).await;
    let start = Instant::now();
    let other = caller.request::<u32>("other", "echo", &1).await;
    let (called, disconnected) = tokio::join!(
        biased;
        caller.request::<u32>("worker", "echo", &1),
        caller.disconnect("worker"),
    );
    assert_eq!(other, Err(RequestError::UnknownApp(app("other"))));
    assert_eq!(called, Err(RequestError::UnknownApp(app("worker"))));
    assert_eq!((disconnected, start.elapsed()), (Ok(()), Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn by_default_a_request_fails_at_once() {
    let net = Net::Memory(MemoryTransport::new());
    let caller = abandoned_with(&net, net.server("worker"), Reconnect::default()).await;
    let start = Instant::now();
    let called = caller.request::<u32>("worker", "echo", &1).await;
    let error = Err(RequestError::UnknownApp(app("worker")));
    assert_eq!((called, start.elapsed()), (error, Duration::ZERO));
}
