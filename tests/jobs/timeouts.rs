//! What a job's handler learns of its caller's timeout.

use futures_util::FutureExt as _;
use nacp::{HandlerError, JobContext};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::Instant;

use crate::cluster::{Cluster, Outcome, pass, result, secs};

in_each_topology! {
    a_timeout_interrupts_nothing_and_gives_up_only_its_own_job_without_a_key,
    a_timeout_counts_from_the_arrival_of_a_delayed_request,
}

/// Starts the worker `a`, whose job `wait` hands over its context and never ends.
async fn worker(cluster: &mut Cluster) -> UnboundedReceiver<JobContext> {
    let (started, contexts) = unbounded_channel();
    let wait = move |ctx: JobContext, (): ()| {
        started.send(ctx).unwrap();
        std::future::pending::<Result<(), HandlerError>>()
    };
    cluster
        .worker_with("a", |builder| builder.job("wait", wait))
        .await;
    contexts
}

async fn a_timeout_interrupts_nothing_and_gives_up_only_its_own_job_without_a_key(
    cluster: &mut Cluster,
) -> Outcome {
    let mut contexts = worker(cluster).await;
    let (caller, other) = (
        cluster.caller("caller").await,
        cluster.caller("other").await,
    );
    let impatient = || caller.run("a", "wait", &()).timeout(secs(5));
    let requests = [
        (impatient(), true),
        (impatient().key("k"), false),
        (other.run("a", "wait", &()), false),
    ];
    for (request, is_given_up) in requests {
        let _job = request.await?;
        let ctx = contexts.recv().await.unwrap();
        let _neighbour = impatient().await?;
        contexts.recv().await.unwrap();
        pass(10.0).await;
        assert_eq!(ctx.given_up().now_or_never().is_some(), is_given_up);
        assert_eq!(ctx.check(), Ok(()));
    }
    Ok(())
}

async fn a_timeout_counts_from_the_arrival_of_a_delayed_request(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    caller.heartbeat("a").await?;
    cluster.crash("a").await;
    let sent = Instant::now();
    let job = caller.run("a", "wait", &()).timeout(secs(30)).await?;
    pass(20.0).await;
    let ctx = worker(cluster).await.recv().await.unwrap();
    assert_fails!(result(job).await, TimedOut);
    assert_eq!(sent.elapsed().as_secs(), 30);
    ctx.given_up().await;
    assert_eq!(sent.elapsed().as_secs(), 50);
    Ok(())
}
