//! Invariant 1: a job whose handle is dropped is not lost silently.

use nacp::{RequestError, Undelivered};
use nacp_test_support::logs::{assert_logged, count_logged};
use tokio::time::Instant;

use crate::cluster::{Cluster, Outcome, dispatch, pass, result, secs, submit};
use crate::work::{key, work};

in_each_topology! {
    a_refusal_that_nobody_reads_is_logged,
    a_job_that_is_lost_with_its_worker_is_logged,
    a_job_that_never_leaves_the_dispatcher_is_logged,
    terminate_refuses_only_new_jobs_while_it_waits_for_unconfirmed_ones,
}

const LOST: &str = "handle was dropped";

async fn a_refusal_that_nobody_reads_is_logged(cluster: &mut Cluster) -> Outcome {
    cluster
        .worker_with("a", |builder| builder.max_jobs_per_caller(1))
        .await;
    let caller = cluster.caller("caller").await;
    drop(submit(&caller, work(1, 5)).await);
    drop(submit(&caller, work(2, 5)).await);
    let unread = submit(&caller, work(3, 5)).await;
    assert_fails!(result(submit(&caller, work(4, 5)).await).await, Refused);
    drop(unread);
    drop(caller.run("a", "unknown", &()).await?);
    pass(10.0).await;
    assert_logged(&[LOST, "key-2", "max_jobs_per_caller"]);
    assert_logged(&[LOST, "key-3", "max_jobs_per_caller"]);
    assert_logged(&[LOST, "unknown"]);
    assert_eq!(count_logged(LOST), 3);
    assert_eq!(cluster.runs.completed(), [1]);
    Ok(())
}

async fn a_job_that_is_lost_with_its_worker_is_logged(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.caller("caller").await;
    for (id, has_stores, logged) in [(1, true, 0), (2, false, 1)] {
        cluster.has_stores = has_stores;
        cluster.worker("a").await;
        submit(&caller, work(id, 5)).await.accepted().await?;
        cluster.restart("a").await;
        pass(10.0).await;
        assert_eq!(count_logged(LOST), logged);
        cluster.crash("a").await;
    }
    assert_logged(&[LOST, "key-2"]);
    assert_eq!(cluster.runs.completed(), [1]);
    Ok(())
}

async fn a_job_that_never_leaves_the_dispatcher_is_logged(cluster: &mut Cluster) -> Outcome {
    cluster.worker_with("a", |builder| builder.at_most(1)).await;
    let caller = cluster.caller("caller").await;
    dispatch(&caller, work(1, 5)).accepted().await?;
    drop(dispatch(&caller, work(2, 5)));
    // Dropping the future withdraws the job on purpose.
    let withdrawn = caller.run_any::<u32>("work", &work(3, 5)).into_future();
    assert_eq!(futures_util::FutureExt::now_or_never(withdrawn), None);
    caller.terminate().await;
    assert_logged(&[LOST, "key-2", "terminated"]);
    assert_eq!(count_logged(LOST), 1);
    Ok(())
}

async fn terminate_refuses_only_new_jobs_while_it_waits_for_unconfirmed_ones(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    cluster.disk("a").state().latency = secs(60);
    drop(submit(&caller, work(1, 1)).await);
    let began = Instant::now();
    let (_, (late, health)) = tokio::join!(caller.terminate(), async {
        pass(1.0).await;
        let late = async { result(caller.run("a", "work", &work(2, 1)).key(key(2)).await?).await };
        (late.await, caller.health("a").await)
    });
    assert_eq!(health?.store_error, None);
    assert_eq!(
        late,
        Err(RequestError::Undelivered(Undelivered::Terminated))
    );
    assert_eq!((began.elapsed().as_secs(), count_logged(LOST)), (2, 1));
    Ok(())
}
