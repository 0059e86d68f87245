//! Invariants 6 and 8: every outcome is retained, and resubmission never repeats finished work.

use nacp::Job;
use nacp_test_support::logs::assert_logged;

use crate::cluster::{Cluster, Outcome, dispatch, join, pass, result, secs, submit};
use crate::work::{key, work};

in_each_topology! {
    a_caller_that_sleeps_past_retention_gets_an_error,
    a_dispatcher_that_sleeps_past_retention_gets_an_error,
    finished_work_is_not_repeated_if_the_acceptance_was_lost,
    a_caller_only_joins_once_a_store_has_accepted,
    every_outcome_can_be_joined_repeatedly_across_restarts,
    an_explicit_run_starts_again_once_the_failure_was_reported,
    a_retry_resumes_from_the_checkpoint_only_on_request,
    retention_lasts_one_period_after_a_wall_clock_step,
    outcomes_expire_although_the_worker_crashes_more_often,
    graceful_restarts_lose_no_retention_time_and_downtime_counts_for_nothing,
}

async fn sleep_past_retention(cluster: &Cluster, job: Job) {
    cluster.network.isolate("caller");
    pass(700.0).await;
    cluster.network.heal("caller");
    assert_fails!(result(job).await, Expired);
    assert_eq!(cluster.runs.started(), [1]);
}

async fn a_caller_that_sleeps_past_retention_gets_an_error(cluster: &mut Cluster) -> Outcome {
    let job = cluster
        .pair()
        .await
        .run("a", "work", &work(1, 5))
        .key(key(1))
        .retry(3, secs(1))
        .await?;
    job.accepted().await?;
    sleep_past_retention(cluster, job).await;
    Ok(())
}

async fn a_dispatcher_that_sleeps_past_retention_gets_an_error(cluster: &mut Cluster) -> Outcome {
    let job = dispatch(&cluster.pair().await, work(1, 5));
    job.accepted().await?;
    sleep_past_retention(cluster, job).await;
    Ok(())
}

async fn finished_work_is_not_repeated_if_the_acceptance_was_lost(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    caller.heartbeat("a").await?;
    cluster.network.mute("a");
    let job = submit(&caller, work(1, 5)).await;
    pass(1.0).await;
    sleep_past_retention(cluster, job).await;
    Ok(())
}

async fn a_caller_only_joins_once_a_store_has_accepted(cluster: &mut Cluster) -> Outcome {
    let job = submit(&cluster.pair().await, work(1, 5)).await;
    pass(1.5).await;
    cluster.crash("a").await;
    cluster.disk("a").state().entries.clear();
    cluster.worker("a").await;
    assert_fails!(result(job).await, UnknownHere);
    assert_eq!(cluster.runs.started(), [1]);
    Ok(())
}

async fn every_outcome_can_be_joined_repeatedly_across_restarts(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    drop(submit(&caller, work(1, 1)).await);
    drop(submit(&caller, work(2, 1).failing_after(1)).await);
    let aborted = submit(&caller, work(3, 9)).await;
    pass(2.0).await;
    aborted.abort().await?;
    assert_logged(&["key-2", "out of film"]);
    for _ in 0..3 {
        for _ in 0..2 {
            assert_eq!(join(&caller, 1).await, Ok(1));
            assert_eq!(
                join(&caller, 2).await.unwrap_err().to_string(),
                "failed: out of film"
            );
            assert_fails!(join(&caller, 3).await, Aborted);
        }
        cluster.restart("a").await;
    }
    assert_eq!(cluster.runs.started(), [1, 2, 3]);
    Ok(())
}

async fn an_explicit_run_starts_again_once_the_failure_was_reported(
    cluster: &mut Cluster,
) -> Outcome {
    let failing = work(1, 3).failing_after(2);
    submit(&cluster.pair().await, failing)
        .await
        .accepted()
        .await?;
    cluster.crash("caller").await;
    pass(5.0).await;
    cluster.restart("a").await;
    let caller = cluster.caller("caller").await;
    assert_fails!(result(submit(&caller, failing).await).await, Failed);
    assert_eq!(result(submit(&caller, failing).await).await, Ok(1));
    assert_eq!(cluster.runs.checkpoints(), [0, 0]);
    Ok(())
}

async fn a_retry_resumes_from_the_checkpoint_only_on_request(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    let run = |id| {
        caller
            .run("a", "work", &work(id, 5).failing_after(3))
            .key(key(id))
            .retry(1, secs(3))
    };
    assert_eq!(result(run(1).await?).await, Ok(1));
    let job = run(2).retry_from_checkpoint().await?;
    pass(4.0).await;
    cluster.restart("a").await;
    assert_eq!(result(job).await, Ok(2));
    assert_eq!(cluster.runs.checkpoints(), [0, 0, 0, 3]);
    Ok(())
}

async fn retention_lasts_one_period_after_a_wall_clock_step(cluster: &mut Cluster) -> Outcome {
    const YEAR_IN_MICROS: i64 = 365 * 86_400 * 1_000_000;
    let caller = cluster.pair().await;
    for (id, step) in [(1, YEAR_IN_MICROS), (2, -YEAR_IN_MICROS)] {
        result(submit(&caller, work(id, 1)).await).await?;
        cluster.crash("a").await;
        // Moving the stored deadline is equivalent to moving the clock the other way.
        assert_eq!(
            cluster
                .disk("a")
                .edit_field("until", |until| until.saturating_add_signed(step)),
            1
        );
        cluster.worker("a").await;
        pass(599.0).await;
        assert_eq!(join(&caller, id).await, Ok(id));
        pass(2.0).await;
        assert_fails!(join(&caller, id).await, NotFound);
        assert_eq!(cluster.disk("a").state().entries.len(), 0);
    }
    Ok(())
}

async fn outcomes_expire_although_the_worker_crashes_more_often(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    for id in 0..20 {
        assert_eq!(result(submit(&caller, work(id, 0)).await).await, Ok(id));
        cluster.restart("a").await;
        pass(119.0).await;
        if let Some(oldest) = id.checked_sub(4) {
            assert_eq!(join(&caller, oldest).await, Ok(oldest));
        }
        // A crash loses up to a fifth of the time since the start.
        if let Some(expired) = id.checked_sub(7) {
            assert_fails!(join(&caller, expired).await, NotFound);
        }
    }
    pass(600.0).await;
    assert_eq!(cluster.disk("a").state().entries.len(), 0);
    Ok(())
}

async fn graceful_restarts_lose_no_retention_time_and_downtime_counts_for_nothing(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    result(submit(&caller, work(1, 0)).await).await?;
    for _ in 0..2 {
        cluster.drain("a").await;
        pass(700.0).await;
        cluster.worker("a").await;
        pass(250.0).await;
    }
    cluster.drain("a").await;
    cluster.worker("a").await;
    pass(99.0).await;
    assert_eq!(join(&caller, 1).await, Ok(1));
    pass(2.0).await;
    assert_fails!(join(&caller, 1).await, NotFound);
    assert_eq!(cluster.disk("a").state().entries.len(), 0);
    Ok(())
}
