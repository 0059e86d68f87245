//! Workers that are lost, return, or drain.

use nacp::Undelivered;
use nacp::auth::{Allowed, Grants};
use nacp::hub::{AttemptEnd, JobStage};
use nacp::jobs::Interrupted;

use crate::cluster::{Cluster, Outcome, kind, pass, result, secs, waits, within};

in_each_topology! {
    another_worker_resumes_from_the_checkpoint_after_the_lease,
    a_worker_that_returns_within_the_lease_keeps_its_attempt,
    a_superseded_attempt_is_stopped_and_its_writes_are_rejected,
    the_result_of_a_superseded_attempt_is_ignored,
    a_restarted_hub_stops_a_superseded_attempt_which_occupies_its_slot_until_then,
    a_drain_hands_over_at_once_and_is_not_a_failure,
    a_drain_waits_until_the_hub_has_committed_the_result,
    a_job_fails_after_repeated_losses_without_a_checkpoint,
    a_worker_with_rights_takes_attempts_from_a_hub_that_it_dials_or_allows,
}

async fn another_worker_resumes_from_the_checkpoint_after_the_lease(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.lease = secs(80);
    let (_caller, job, _lost) = cluster.running().await;
    cluster.worker("b").await;
    cluster.crash("a").await;
    cluster.no_attempt(79).await;
    let attempt = cluster.attempt(22).await;
    assert_eq!(attempt.origin(), (2, Some(1)));
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    assert_eq!(
        cluster.ends("k").await,
        [AttemptEnd::Lost, AttemptEnd::Succeeded]
    );
    Ok(())
}

async fn a_worker_that_returns_within_the_lease_keeps_its_attempt(
    cluster: &mut Cluster,
) -> Outcome {
    // Longer than the link's reconnect grace period.
    cluster.config.lease = secs(400);
    let (_caller, job, attempt) = cluster.running().await;
    cluster.worker("b").await;
    for absence in [5, 390, 390] {
        cluster.network.isolate("a");
        let mut checkpoint = Box::pin(attempt.checkpoint(&absence));
        waits(absence, &mut checkpoint).await;
        cluster.network.heal("a");
        within(5, checkpoint).await?;
        cluster.no_attempt(1).await;
    }
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    Ok(())
}

async fn a_superseded_attempt_is_stopped_and_its_writes_are_rejected(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, mut job, stale) = cluster.running().await;
    cluster.worker("b").await;
    cluster.network.isolate("a");
    stale.progress(&99)?;
    let mut checkpoint = Box::pin(stale.checkpoint(&99));
    waits(40, &mut checkpoint).await;
    let current = cluster.attempt(1).await;
    current.checkpoint(&2).await?;
    cluster.network.heal("a");
    within(5, checkpoint).await.unwrap_err();
    assert_eq!(
        within(1, stale.interrupted()).await,
        Interrupted::Cancelled(Undelivered::Discarded)
    );
    stale.succeed("stale");
    waits(5, job.next()).await;
    cluster.crash("b").await;
    assert_eq!(cluster.attempt(40).await.origin(), (3, Some(2)));
    Ok(())
}

async fn the_result_of_a_superseded_attempt_is_ignored(cluster: &mut Cluster) -> Outcome {
    let (_caller, mut job, stale) = cluster.running().await;
    cluster.worker("b").await;
    cluster.network.isolate("a");
    stale.succeed("stale");
    let current = cluster.attempt(40).await;
    cluster.network.heal("a");
    waits(10, job.next()).await;
    current.succeed("current");
    assert_eq!(result(job).await?, "current");
    Ok(())
}

async fn a_restarted_hub_stops_a_superseded_attempt_which_occupies_its_slot_until_then(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, _job, stale) = cluster.running().await;
    cluster.network.isolate("a");
    pass(40).await;
    cluster.restart_hub().await;
    cluster.network.heal("a");
    within(5, stale.interrupted()).await;
    cluster.no_attempt(1).await;
    assert_eq!(cluster.record("k").await.stage, JobStage::Queued);
    stale.stop().await;
    assert_eq!(cluster.attempt(5).await.origin(), (2, Some(1)));
    Ok(())
}

async fn a_drain_hands_over_at_once_and_is_not_a_failure(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_losses = 1;
    let (_caller, job, attempt) = cluster.running().await;
    cluster.worker("b").await;
    let worker = cluster.app("a");
    tokio::join!(within(1, worker.drain(secs(60))), async {
        assert_eq!(
            attempt.interrupted().await,
            Interrupted::Cancelled(Undelivered::Terminated)
        );
        attempt.checkpoint(&2).await.unwrap();
        attempt.stop().await;
    });
    let second = cluster.attempt(1).await;
    assert_eq!(second.origin(), (2, Some(2)));
    cluster.worker("c").await;
    cluster.app("b").terminate().await;
    cluster.attempt(1).await.succeed("done");
    assert_eq!(result(job).await?, "done");
    assert_eq!(
        cluster.ends("k").await,
        [
            AttemptEnd::HandedOver,
            AttemptEnd::HandedOver,
            AttemptEnd::Succeeded
        ]
    );
    Ok(())
}

async fn a_drain_waits_until_the_hub_has_committed_the_result(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    cluster.crash("hub").await;
    attempt.succeed("done");
    pass(1).await;
    let worker = cluster.app("a");
    let mut drain = Box::pin(worker.drain(secs(60)));
    waits(10, &mut drain).await;
    cluster.hub().await;
    within(10, drain).await;
    assert_eq!(result(job).await?, "done");
    Ok(())
}

async fn a_job_fails_after_repeated_losses_without_a_checkpoint(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_losses = 2;
    let (_caller, job, _lost) = cluster.running().await;
    for number in 2..=3 {
        cluster.crash("a").await;
        cluster.worker("a").await;
        let attempt = cluster.attempt(5).await;
        assert_eq!(attempt.origin(), (number, Some(number - 1)));
        if number == 2 {
            attempt.checkpoint(&2).await?;
        }
        cluster.restart_hub().await;
        cluster.network.isolate("a");
    }
    pass(40).await;
    assert_eq!(
        kind(&assert_fails!(result(job).await, Failed)),
        "worker-lost"
    );
    Ok(())
}

async fn a_worker_with_rights_takes_attempts_from_a_hub_that_it_dials_or_allows(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, job, _lost) = cluster.running().await;
    cluster.crash("a").await;
    let mut allowed = Allowed::default().run("work");
    let rights = |allowed: &Allowed| Grants::new(allowed.clone());
    if cluster.target != "hub@hub" {
        cluster
            .worker_with("b", |it| it.rights(rights(&allowed)))
            .await;
        cluster.no_attempt(300).await;
        allowed = allowed.run("NApp.attempt");
    }
    cluster
        .worker_with("c", |it| it.rights(rights(&allowed)))
        .await;
    let attempt = cluster.attempt(40).await;
    assert_eq!((&*attempt.argument, attempt.origin()), ("k", (2, Some(1))));
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    Ok(())
}
