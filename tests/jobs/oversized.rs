//! An abort frees a worker whose store cannot take one job's result or checkpoint.

use nacp::jobs::Signal;
use nacp::{HandlerError, Job, JobContext, NApp};

use crate::cluster::{Cluster, Outcome, pass, result, secs, submit};
use crate::work::work;

in_each_topology! {
    an_abort_discards_a_result_that_the_store_cannot_take,
    an_abort_that_precedes_the_failed_write_frees_the_worker_too,
    an_operator_can_abort_a_result_that_the_store_cannot_take,
    an_abort_discards_a_checkpoint_although_the_handler_continues,
    an_abort_discards_a_progress_update_that_the_store_cannot_take,
}

/// Starts a job whose result, or checkpoint, does not fit. Its handler ignores an abort.
async fn start(cluster: &mut Cluster, is_checkpoint: bool) -> (NApp, Job) {
    cluster.disk("a").state().max_value = Some(4096);
    let large = async |ctx: JobContext, is_checkpoint: bool| {
        let value = "x".repeat(5000);
        pass(2.0).await;
        if is_checkpoint {
            let is_saved = ctx.checkpoint(&value).await.is_ok();
            ctx.progress(&is_saved)?;
            std::future::pending::<()>().await;
        }
        Ok::<_, HandlerError>(value)
    };
    cluster
        .worker_with("a", |builder| builder.job("large", large))
        .await;
    let caller = cluster.caller("caller").await;
    let job = caller
        .run("a", "large", &is_checkpoint)
        .key("k")
        .await
        .unwrap();
    job.accepted().await.unwrap();
    (caller, job)
}

async fn assert_blocked(caller: &NApp) {
    pass(30.0).await;
    assert_fails!(result(submit(caller, work(1, 1)).await).await, Refused);
}

async fn assert_freed(cluster: &mut Cluster, caller: &NApp) -> Outcome {
    assert_eq!(caller.health("a").await?.store_error, None);
    assert_eq!(result(submit(caller, work(2, 1)).await).await, Ok(2));
    cluster.restart("a").await;
    assert_fails!(result(caller.join("a", "large", "k").await?).await, Aborted);
    Ok(())
}

async fn an_abort_discards_a_result_that_the_store_cannot_take(cluster: &mut Cluster) -> Outcome {
    let (caller, job) = start(cluster, false).await;
    assert_blocked(&caller).await;
    tokio::time::timeout(secs(6), job.abort()).await??;
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await
}

async fn an_abort_that_precedes_the_failed_write_frees_the_worker_too(
    cluster: &mut Cluster,
) -> Outcome {
    // While the handler runs, and while its result is being written.
    for delay in [0.5, 2.5] {
        let (caller, job) = start(cluster, false).await;
        cluster.disk("a").state().latency = secs(1);
        pass(delay).await;
        tokio::time::timeout(secs(10), job.abort()).await??;
        assert_fails!(result(job).await, Aborted);
        assert_freed(cluster, &caller).await?;
        cluster.crash("a").await;
        cluster.crash("caller").await;
        *cluster.disk("a").state() = Default::default();
    }
    Ok(())
}

async fn an_operator_can_abort_a_result_that_the_store_cannot_take(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, job) = start(cluster, false).await;
    assert_blocked(&caller).await;
    caller.steer("a", &job.id(), Signal::Abort).await?;
    assert_freed(cluster, &caller).await
}

async fn an_abort_discards_a_checkpoint_although_the_handler_continues(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, mut job) = start(cluster, true).await;
    assert_blocked(&caller).await;
    tokio::time::timeout(secs(6), job.abort()).await??;
    assert!(!job.next().await.unwrap().decode::<bool>()?);
    assert_freed(cluster, &caller).await
}

async fn an_abort_discards_a_progress_update_that_the_store_cannot_take(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.disk("a").state().max_value = Some(4096);
    let large = async |ctx: JobContext, (): ()| {
        ctx.progress(&"x".repeat(5000))?;
        ctx.checkpoint(&1).await?;
        Ok::<_, HandlerError>(ctx.check()?)
    };
    cluster
        .worker_with("a", |builder| builder.job("large", large))
        .await;
    let caller = cluster.caller("caller").await;
    let job = caller.run("a", "large", &()).key("k").await?;
    assert_blocked(&caller).await;
    tokio::time::timeout(secs(6), job.abort()).await??;
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await
}
