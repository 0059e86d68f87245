//! Job handles from `run_any`, and calls that a restored job makes.

use nacp::jobs::{JobState, Signal};
use nacp::{AbilityContext, HandlerError, JobContext};

use crate::cluster::{Cluster, Outcome, dispatch, join, pass, result, submit};
use crate::work::{Work, work};

in_each_topology! {
    a_dispatched_job_has_progress_parts_signals_and_abort,
    a_job_aborted_in_the_dispatchers_queue_never_starts,
    a_restarted_dispatcher_can_abort_a_key_before_it_is_located,
    a_dropped_handle_lets_a_queued_job_run,
    a_restored_job_can_call_an_app_before_it_is_connected,
}

async fn a_dispatched_job_has_progress_parts_signals_and_abort(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.caller("caller").await;
    let mut job = caller.run_any::<u32>("double", &()).key("double").start()?;
    assert_eq!(job.worker(), None);
    assert_eq!(job.watch().next().await, Some(JobState::Waits { place: 1 }));
    let worker = cluster.worker_with("a", |builder| {
        builder.job("double", async |ctx: JobContext, (): ()| {
            ctx.progress("ready")?;
            while let Some(Signal::Normal(input)) = ctx.next_signal().await {
                ctx.part(&(2 * input.decode::<u32>()?)).await?;
            }
            Err::<u32, HandlerError>(ctx.interrupted().await.into())
        })
    });
    let (signalled, worker) = tokio::join!(job.signal(&21), worker);
    signalled?;
    assert_eq!(job.worker().as_ref(), Some(worker.app_id()));
    assert_eq!(job.next().await.unwrap().decode::<String>()?, "ready");
    let part = job.next().await.unwrap();
    assert_eq!((part.is_part, part.decode::<u32>()?), (true, 42));
    job.abort().await?;
    assert_fails!(result(job).await, Aborted);
    Ok(())
}

async fn a_job_aborted_in_the_dispatchers_queue_never_starts(cluster: &mut Cluster) -> Outcome {
    cluster.worker_with("a", |builder| builder.at_most(1)).await;
    let caller = cluster.caller("caller").await;
    let [first, second, third] = [1, 2, 3].map(|id| dispatch(&caller, work(id, 5)));
    first.accepted().await?;
    second.abort().await?;
    assert_fails!(result(second).await, Aborted);
    assert_eq!(result(third).await, Ok(3));
    assert_eq!(cluster.runs.started(), [1, 3]);
    Ok(())
}

async fn a_restarted_dispatcher_can_abort_a_key_before_it_is_located(
    cluster: &mut Cluster,
) -> Outcome {
    dispatch(&cluster.pair().await, work(1, 30))
        .accepted()
        .await?;
    cluster.crash("caller").await;
    let caller = cluster.caller("caller").await;
    let job = dispatch(&caller, work(1, 30));
    job.abort().await?;
    assert_fails!(result(job).await, Aborted);
    assert_fails!(join(&caller, 1).await, Aborted);
    Ok(())
}

async fn a_dropped_handle_lets_a_queued_job_run(cluster: &mut Cluster) -> Outcome {
    drop(dispatch(&cluster.caller("caller").await, work(1, 1)));
    cluster.worker("a").await;
    pass(5.0).await;
    assert_eq!(cluster.runs.completed(), [1]);
    Ok(())
}

async fn a_restored_job_can_call_an_app_before_it_is_connected(cluster: &mut Cluster) -> Outcome {
    cluster.worker("a").await;
    let caller = cluster
        .caller_with("caller", |builder| {
            builder.ability("lookup", async |_: AbilityContext, id: u32| {
                Ok::<_, HandlerError>(id + 41)
            })
        })
        .await;
    let job = submit(&caller, work(1, 30)).await;
    job.accepted().await?;
    cluster.crash("a").await;
    cluster.network.isolate("a");
    cluster
        .custom_worker("a", |builder, _| {
            builder.job("work", async |ctx: JobContext, work: Work| {
                Ok::<_, HandlerError>(
                    ctx.napp()
                        .request::<u32>("caller", "lookup", &work.id)
                        .await?,
                )
            })
        })
        .await;
    pass(8.0).await;
    cluster.network.heal("a");
    assert_eq!(result(job).await, Ok(42));
    Ok(())
}
