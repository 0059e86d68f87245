//! Invariant 9: a result is reported only after it is committed.

use std::time::Duration;

use futures_util::future::join_all;
use nacp_test_support::logs::assert_logged;
use tokio::time::{Instant, timeout};

use crate::cluster::{Cluster, Outcome, dispatch, join, pass, result, results, secs, submit};
use crate::work::{Work, work};

in_each_topology! {
    short_jobs_behind_one_slot_take_one_commit_each,
    a_queued_job_is_accepted_without_waiting_for_the_running_one,
    a_result_waits_for_its_commit_which_is_retried_with_backoff,
    a_failing_store_refuses_work_and_is_unhealthy_until_it_recovers,
    a_checkpoint_waits_for_the_store_to_recover,
    a_dispatcher_avoids_a_failing_store_until_it_recovers,
}

const NO_CHECKPOINT: Work = Work {
    checkpoint_every: u32::MAX,
    ..work(1, 1)
};

async fn a_result_waits_for_its_commit_which_is_retried_with_backoff(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    let mut job = submit(&caller, NO_CHECKPOINT).await;
    pass(0.5).await;
    let disk = cluster.disk("a");
    disk.state().is_full = true;
    assert!(timeout(secs(20), job.response::<u32>()).await.is_err());
    let pauses: Vec<_> = disk
        .state()
        .failed_writes
        .windows(2)
        .map(|pair| (pair[1] - pair[0]).as_millis())
        .collect();
    assert_eq!(pauses, [50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
    assert!(timeout(secs(1), join(&caller, 1)).await.is_err());
    disk.state().is_full = false;
    assert_eq!(result(job).await, Ok(1));
    cluster.restart("a").await;
    assert_eq!(join(&caller, 1).await, Ok(1));
    assert_eq!(cluster.runs.started(), [1]);
    Ok(())
}

async fn a_failing_store_refuses_work_and_is_unhealthy_until_it_recovers(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    cluster.disk("a").state().is_full = true;
    for id in 0..2 {
        let error = result(submit(&caller, work(id, 1)).await)
            .await
            .unwrap_err();
        assert!(error.to_string().contains("disk full"), "{error}");
        pass(30.0).await;
        assert_eq!(
            caller.health("a").await?.store_error.as_deref(),
            Some("disk full")
        );
    }
    assert_logged(&["disk full"]);
    cluster.disk("a").state().is_full = false;
    pass(5.0).await;
    assert_eq!(caller.health("a").await?.store_error, None);
    assert_eq!(result(submit(&caller, work(2, 1)).await).await, Ok(2));
    cluster.restart("a").await;
    assert_eq!(cluster.runs.started(), [2]);
    Ok(())
}

async fn a_checkpoint_waits_for_the_store_to_recover(cluster: &mut Cluster) -> Outcome {
    let job = submit(&cluster.pair().await, work(1, 5)).await;
    pass(1.5).await;
    cluster.disk("a").state().is_full = true;
    pass(60.0).await;
    assert_eq!(cluster.runs.completed(), [0_u32; 0]);
    cluster.disk("a").state().is_full = false;
    assert_eq!(result(job).await, Ok(1));
    assert_eq!(cluster.runs.started(), [1]);
    Ok(())
}

async fn a_dispatcher_avoids_a_failing_store_until_it_recovers(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    cluster.worker("b").await;
    cluster.disk("a").state().is_full = true;
    results((0..8).map(|id| dispatch(&caller, work(id, 1))).collect()).await?;
    assert_eq!(cluster.runs.workers(), ["b"; 8]);
    cluster.disk("a").state().is_full = false;
    cluster.drain("b").await;
    assert_eq!(result(dispatch(&caller, work(8, 1))).await, Ok(8));
    Ok(())
}

async fn one_slot_on_a_slow_disk(cluster: &mut Cluster) -> nacp::NApp {
    cluster.worker_with("a", |builder| builder.at_most(1)).await;
    let caller = cluster.caller("caller").await;
    pass(1.0).await;
    cluster.disk("a").state().latency = Duration::from_millis(10);
    caller
}

async fn short_jobs_behind_one_slot_take_one_commit_each(cluster: &mut Cluster) -> Outcome {
    let caller = &one_slot_on_a_slow_disk(cluster).await;
    join_all((0..10).map(|first| async move {
        for id in (first..100).step_by(10) {
            assert_eq!(result(submit(caller, work(id, 0)).await).await, Ok(id));
        }
    }))
    .await;
    // The first job's start has no outcome to share a commit with.
    assert_eq!(cluster.disk("a").state().commits, 101);
    Ok(())
}

async fn a_queued_job_is_accepted_without_waiting_for_the_running_one(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = one_slot_on_a_slow_disk(cluster).await;
    let running = submit(&caller, work(1, 5)).await;
    running.accepted().await?;
    let start = Instant::now();
    submit(&caller, work(2, 0)).await.accepted().await?;
    assert_eq!(start.elapsed(), Duration::from_millis(11));
    Ok(())
}
