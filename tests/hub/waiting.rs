//! Why a job waits, and ending its delay (specification, 16.4.8 and 16.8.5).

use nacp::hub::{BulkAction, JobOptions};

use crate::cluster::{Cluster, Outcome, add, apply_to_all, pass, secs};

in_each_topology! {
    a_job_that_makes_no_progress_has_a_reason,
    starting_ends_a_delay_and_a_backoff_for_good,
}

async fn a_job_that_makes_no_progress_has_a_reason(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    for key in ["first", "second"] {
        add(&caller, key, JobOptions::default()).await?;
    }
    assert_eq!(cluster.wait_reason("first").await, "no-worker");
    caller.set_queue_paused("hub", "work", true).await?;
    cluster.worker("a").await;
    assert_eq!(cluster.wait_reason("first").await, "paused-queue");
    caller.set_queue_paused("hub", "work", false).await?;
    let _attempt = cluster.attempt(1).await;
    let reasons = async || {
        let jobs = caller.jobs("hub").await.unwrap().into_iter();
        Vec::from_iter(jobs.map(|job| job.wait_reason.unwrap_or_default()))
    };
    assert_eq!(reasons().await, ["", "busy-workers"]);
    cluster.network.isolate("a");
    pass(10).await;
    assert_eq!(reasons().await, ["unreachable-worker", "no-worker"]);
    let [worker] = caller
        .queues("hub")
        .await?
        .remove(1)
        .workers
        .try_into()
        .unwrap();
    assert_eq!(
        (worker.running, worker.slots, worker.is_unreachable),
        (1, 0, true)
    );
    Ok(())
}

async fn starting_ends_a_delay_and_a_backoff_for_good(cluster: &mut Cluster) -> Outcome {
    (
        cluster.config.jobs[0].retries,
        cluster.config.jobs[0].retry_delay,
    ) = (1, secs(3600));
    let (caller, _job, attempt) = cluster.running().await;
    attempt.fail("once");
    add(&caller, "later", JobOptions::default().delay(secs(3600))).await?;
    pass(1).await;
    for key in ["k", "later"] {
        assert_eq!(cluster.wait_reason(key).await, "delay");
    }
    caller.set_queue_paused("hub", "work", true).await?;
    assert_eq!(apply_to_all(&caller, BulkAction::Start).await, [2, 0]);
    cluster.restart_hub().await;
    caller.set_queue_paused("hub", "work", false).await?;
    for expected in [("k", 2), ("later", 1)] {
        let attempt = cluster.attempt(5).await;
        assert_eq!((&*attempt.argument, attempt.attempt()), expected);
        attempt.succeed("done");
    }
    Ok(())
}
