//! A job pays only for what it did (specification, 16.2.7 and 16.3.9 to 16.3.12).

use std::collections::BTreeSet;

use nacp::hub::{AttemptEnd, JobStage};

use crate::cluster::{Cluster, Outcome, join, kind, pass, result, secs, submit, waits, within};

in_each_topology! {
    a_retry_waits_for_a_worker_on_which_it_has_not_failed,
    a_new_hub_waits_for_a_healthy_worker_that_dials_the_frozen_one_first,
    a_worker_that_keeps_failing_gets_few_jobs_until_one_succeeds,
    bad_jobs_drain_at_full_speed_on_the_only_worker,
    retries_of_jobs_that_failed_together_are_spread,
    a_job_that_kills_its_worker_fails_alone,
    a_job_that_checkpoints_and_kills_its_worker_fails_no_other,
    a_repeated_checkpoint_does_not_excuse_a_loss,
    a_retry_avoids_a_broken_worker_that_returns_under_a_new_id,
    a_retry_prefers_any_new_worker_to_one_on_which_it_has_failed,
    a_retry_starts_after_the_stop_and_from_its_checkpoint,
    an_attempt_that_never_stops_is_given_up,
    a_dead_worker_is_a_loss_and_not_a_timeout,
    the_time_without_a_hub_does_not_count_towards_a_timeout,
    finishing_jobs_interrupts_none_and_takes_no_more,
}

async fn a_retry_waits_for_a_worker_on_which_it_has_not_failed(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].retries = 1;
    let (caller, _job, busy) = cluster.running().await;
    cluster.worker("broken").await;
    let _second = submit(&caller, "second").await;
    cluster.attempt(1).await.fail("no such tool");
    cluster.no_attempt(60).await;
    // The hub's memory of failures does not survive a restart, but the record does.
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    busy.succeed("done");
    assert_eq!(cluster.attempt(1).await.napp().app_id().as_str(), "a");
    Ok(())
}

async fn a_new_hub_waits_for_a_healthy_worker_that_dials_the_frozen_one_first(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.jobs[0].retries = 1;
    cluster.config.jobs[0].retry_delay = secs(60);
    let (caller, job, busy) = cluster.running().await;
    cluster.worker("broken").await;
    let _second = submit(&caller, "second").await;
    cluster.attempt(1).await.fail("no such tool");
    busy.succeed("done");
    result(job).await?;
    pass(1).await;
    cluster.crash("hub").await;
    cluster.crash("a").await;
    pass(100).await;
    cluster.hub().await;
    cluster.no_attempt(13).await;
    cluster.worker("a").await;
    assert_eq!(cluster.attempt(1).await.napp().app_id().as_str(), "a");
    Ok(())
}

async fn a_worker_that_keeps_failing_gets_few_jobs_until_one_succeeds(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, _job, _busy) = cluster.running().await;
    cluster.worker("broken").await;
    for key in 0..20 {
        caller.enqueue("hub", "work", &key.to_string(), "").await?;
    }
    for _ in 0..3 {
        cluster.attempt(1).await.fail("no such tool");
    }
    cluster.attempt(5).await.fail("no such tool");
    for interval in [2, 4, 8, 16] {
        cluster.no_attempt(interval - 1).await;
        cluster.attempt(5).await.fail("no such tool");
    }
    cluster.attempt(36).await.succeed("repaired");
    cluster.attempt(1).await;
    Ok(())
}

async fn bad_jobs_drain_at_full_speed_on_the_only_worker(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let start = tokio::time::Instant::now();
    for key in 0..20 {
        caller.enqueue("hub", "work", &key.to_string(), "").await?;
        cluster.attempt(1).await.fail("bad input");
    }
    assert!(start.elapsed() < secs(1));
    Ok(())
}

async fn retries_of_jobs_that_failed_together_are_spread(cluster: &mut Cluster) -> Outcome {
    (
        cluster.config.jobs[0].retries,
        cluster.config.jobs[0].retry_delay,
    ) = (1, secs(100));
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let mut delays = BTreeSet::new();
    for key in (0..20).map(|key| key.to_string()) {
        caller.enqueue("hub", "work", &key, "").await?;
        cluster.attempt(1).await.fail("outage");
        pass(1).await;
        let record = cluster.record(&key).await;
        delays.insert(record.retry_at.unwrap() - record.attempts[0].ended_at.unwrap());
    }
    assert!(
        delays
            .iter()
            .all(|delay| (100_000..=125_001).contains(delay))
    );
    assert!(
        delays.last().unwrap() - delays.first().unwrap() > 5000,
        "{delays:?}"
    );
    Ok(())
}

async fn a_job_that_kills_its_worker_fails_alone(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_losses = 2;
    let caller = cluster.start().await;
    for key in ["good", "poison"] {
        caller.enqueue("hub", "work", key, key).await?;
    }
    // Twice they die together, and then they take turns.
    for keys in [
        &["good", "poison"][..],
        &["good", "poison"],
        &["good"],
        &["poison"],
    ] {
        cluster.worker_with("a", |builder| builder.at_most(2)).await;
        let mut attempts = Vec::new();
        for key in keys {
            attempts.push(cluster.attempt(5).await);
            assert_eq!(attempts.last().unwrap().argument, *key);
        }
        cluster.no_attempt(1).await;
        if keys == ["good"] {
            attempts.remove(0).succeed("done");
            attempts.push(cluster.attempt(1).await);
        }
        cluster.crash("a").await;
        pass(40).await;
    }
    assert_eq!(join(&caller, "good").await?, "done");
    assert_eq!(
        kind(&assert_fails!(join(&caller, "poison").await, Failed)),
        "worker-lost"
    );
    Ok(())
}

async fn a_job_that_checkpoints_and_kills_its_worker_fails_no_other(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.max_losses = 2;
    let caller = cluster.start().await;
    for key in ["poison", "good"] {
        caller.enqueue("hub", "work", key, key).await?;
    }
    for step in 0..3 {
        cluster.worker_with("a", |builder| builder.at_most(2)).await;
        let attempts = [cluster.attempt(5).await, cluster.attempt(5).await];
        let poison = attempts.iter().find(|it| it.argument == "poison");
        within(1, poison.unwrap().checkpoint(&step)).await?;
        cluster.crash("a").await;
        pass(40).await;
    }
    // At its last chance the other goes first, and alone.
    cluster.worker_with("a", |builder| builder.at_most(2)).await;
    let good = cluster.attempt(5).await;
    assert_eq!(good.argument, "good");
    cluster.no_attempt(60).await;
    good.succeed("done");
    assert_eq!(cluster.attempt(1).await.origin(), (4, Some(2)));
    Ok(())
}

async fn a_repeated_checkpoint_does_not_excuse_a_loss(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_losses = 2;
    let (_caller, job, _first) = cluster.running().await;
    cluster.crash("a").await;
    cluster.worker("b").await;
    let second = cluster.attempt(40).await;
    within(1, second.checkpoint(&1)).await?;
    cluster.crash("b").await;
    pass(40).await;
    let error = assert_fails!(result(job).await, Failed);
    assert_eq!(kind(&error), "worker-lost");
    assert!(error.to_string().contains("`max_losses` is 2"), "{error}");
    Ok(())
}

async fn a_retry_avoids_a_broken_worker_that_returns_under_a_new_id(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.jobs[0].retries = 1;
    let (caller, _job, busy) = cluster.running().await;
    cluster.worker("broken/1").await;
    let _second = submit(&caller, "second").await;
    cluster.attempt(1).await.fail("no such tool");
    pass(1).await;
    cluster.crash("broken/1").await;
    pass(15).await;
    cluster.worker("broken/2").await;
    cluster.no_attempt(60).await;
    busy.succeed("done");
    assert_eq!(cluster.attempt(1).await.napp().app_id().as_str(), "a");
    Ok(())
}

async fn a_retry_prefers_any_new_worker_to_one_on_which_it_has_failed(
    cluster: &mut Cluster,
) -> Outcome {
    (
        cluster.config.jobs[0].retries,
        cluster.config.jobs[0].retry_delay,
    ) = (2, secs(60));
    let (_caller, _job, first) = cluster.running().await;
    first.fail("no such tool");
    pass(1).await;
    cluster.crash("a").await;
    pass(15).await;
    cluster.worker("b").await;
    cluster.worker("c").await;
    for worker in ["b", "c"] {
        let attempt = cluster.attempt(160).await;
        assert_eq!(attempt.napp().app_id().as_str(), worker);
        attempt.fail("no such tool");
    }
    Ok(())
}

async fn a_retry_starts_after_the_stop_and_from_its_checkpoint(cluster: &mut Cluster) -> Outcome {
    (
        cluster.config.jobs[0].retries,
        cluster.config.jobs[0].attempt_timeout,
    ) = (1, Some(secs(20)));
    let (caller, _job, first) = cluster.running().await;
    cluster.worker("b").await;
    within(21, first.interrupted()).await;
    cluster.no_attempt(20).await;
    first.log("stuck in step 3");
    first.checkpoint(&3).await?;
    first.stop().await;
    assert_eq!(cluster.attempt(2).await.origin(), (2, Some(3)));
    let record = cluster.record("k").await;
    assert_eq!(record.attempts[0].end, Some(AttemptEnd::TimedOut));
    assert_eq!(
        caller.job_log("hub", &record, 0).await?.text,
        "stuck in step 3"
    );
    Ok(())
}

async fn an_attempt_that_never_stops_is_given_up(cluster: &mut Cluster) -> Outcome {
    (
        cluster.config.jobs[0].retries,
        cluster.config.jobs[0].attempt_timeout,
    ) = (1, Some(secs(20)));
    let (_caller, _job, _hung) = cluster.running().await;
    cluster.worker("b").await;
    cluster.no_attempt(50).await;
    assert_eq!(cluster.attempt(6).await.origin(), (2, Some(1)));
    Ok(())
}

async fn a_dead_worker_is_a_loss_and_not_a_timeout(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].attempt_timeout = Some(secs(5));
    let (_caller, job, _lost) = cluster.running().await;
    cluster.crash("a").await;
    cluster.worker("b").await;
    cluster.attempt(40).await.succeed("done");
    assert_eq!(result(job).await?, "done");
    assert_eq!(
        cluster.ends("k").await,
        [AttemptEnd::Lost, AttemptEnd::Succeeded]
    );
    Ok(())
}

async fn the_time_without_a_hub_does_not_count_towards_a_timeout(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].attempt_timeout = Some(secs(300));
    let (_caller, _job, attempt) = cluster.running().await;
    pass(100).await;
    cluster.crash("hub").await;
    pass(1000).await;
    cluster.hub().await;
    waits(199, attempt.interrupted()).await;
    // The time that it had run is stored once in each lease.
    within(40, attempt.interrupted()).await;
    Ok(())
}

async fn finishing_jobs_interrupts_none_and_takes_no_more(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    let _next = submit(&caller, "next").await;
    let worker = cluster.app("a");
    let mut finishing = Box::pin(worker.finish_jobs(secs(3600)));
    waits(600, &mut finishing).await;
    assert_eq!(attempt.check(), Ok(()));
    attempt.succeed("done");
    within(1, finishing).await;
    assert_eq!(result(job).await?, "done");
    cluster.no_attempt(60).await;
    assert_eq!(cluster.record("next").await.stage, JobStage::Queued);
    Ok(())
}
