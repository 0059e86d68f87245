//! Invariants 2 and 3: a key has one run in a group, and work moves only when that is safe.

use nacp::{Builder, Job, NApp};

use crate::cluster::{
    Cluster, Outcome, dispatch, dispatch_idempotent, pass, result, results, secs,
};
use crate::work::work;

in_each_topology! {
    twelve_jobs_complete_twelve_times_in_a_rolling_deploy,
    a_restarted_dispatcher_waits_for_the_holder_of_its_keys,
    finished_keys_are_found_after_the_group_has_grown,
    independent_dispatchers_use_the_specified_hash,
    a_dispatchers_own_outage_does_not_count_against_the_holder,
    failover_waits_for_the_configured_delay_and_stops_the_old_run,
    a_started_job_leaves_an_unreachable_worker_only_after_the_grace_period,
    a_superseded_run_is_stopped_after_its_link_has_expired,
    work_fails_at_the_attempt_limit,
    a_drain_is_not_a_failed_attempt,
    only_idempotent_work_moves_after_its_ack_was_lost,
    unacknowledged_work_is_not_repeated_on_a_restarted_worker,
    unacknowledged_work_survives_a_reconnect,
    work_that_was_never_transmitted_moves,
    work_that_a_draining_worker_refuses_moves,
}

const WORKERS: [&str; 3] = ["a", "b", "c"];

/// Starts a job on `a`, and then adds `b` as an alternative.
async fn held_by_a(cluster: &mut Cluster, configure: fn(Builder) -> Builder) -> (NApp, Job) {
    cluster.worker("a").await;
    let caller = cluster.caller_with("caller", configure).await;
    let job = dispatch_idempotent(&caller, work(1, 300));
    job.accepted().await.unwrap();
    cluster.worker("b").await;
    (caller, job)
}

fn twelve_jobs(caller: &NApp) -> Vec<Job> {
    (0..12).map(|id| dispatch(caller, work(id, 30))).collect()
}

async fn twelve_jobs_complete_twelve_times_in_a_rolling_deploy(cluster: &mut Cluster) -> Outcome {
    for name in WORKERS {
        cluster.worker(name).await;
    }
    let jobs = twelve_jobs(&cluster.caller("caller").await);
    pass(5.5).await;
    for name in WORKERS {
        cluster.drain(name).await;
        pass(2.0).await;
        cluster.worker(name).await;
    }
    assert_eq!(results(jobs).await?, Vec::from_iter(0..12));
    pass(60.0).await;
    assert_eq!(cluster.runs.completed(), Vec::from_iter(0..12));
    assert_eq!(
        cluster
            .runs
            .checkpoints()
            .iter()
            .filter(|&&step| step == 0)
            .count(),
        12
    );
    Ok(())
}

async fn a_restarted_dispatcher_waits_for_the_holder_of_its_keys(cluster: &mut Cluster) -> Outcome {
    let _lost = twelve_jobs(&cluster.pair().await);
    pass(5.0).await;
    cluster.crash("caller").await;
    cluster.network.isolate("a");
    cluster.worker("b").await;
    cluster.worker("c").await;
    let jobs = twelve_jobs(&cluster.caller("caller").await);
    pass(2.5).await;
    cluster.network.heal("a");
    assert_eq!(results(jobs).await?, Vec::from_iter(0..12));
    assert_eq!(cluster.runs.workers(), ["a"; 12]);
    Ok(())
}

async fn finished_keys_are_found_after_the_group_has_grown(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    results(twelve_jobs(&caller)).await?;
    cluster.worker("b").await;
    assert_eq!(results(twelve_jobs(&caller)).await?, Vec::from_iter(0..12));
    assert_eq!(cluster.runs.workers(), ["a"; 12]);
    Ok(())
}

async fn independent_dispatchers_use_the_specified_hash(cluster: &mut Cluster) -> Outcome {
    for name in WORKERS {
        cluster.worker(name).await;
    }
    let callers = [cluster.caller("one").await, cluster.caller("two").await];
    results(callers.iter().flat_map(twelve_jobs).collect()).await?;
    // Computed from section 15.5.2 with Python's hashlib.
    assert_eq!(cluster.runs.started_on("a"), [0, 7, 11]);
    assert_eq!(cluster.runs.started_on("b"), [4, 5, 9]);
    assert_eq!(cluster.runs.started_on("c"), [1, 2, 3, 6, 8, 10]);
    Ok(())
}

async fn a_dispatchers_own_outage_does_not_count_against_the_holder(
    cluster: &mut Cluster,
) -> Outcome {
    let (_, job) = held_by_a(cluster, |builder| builder).await;
    cluster.network.isolate("caller");
    cluster.network.isolate("a");
    pass(8.0).await;
    cluster.network.heal("caller");
    pass(2.5).await;
    cluster.network.heal("a");
    assert_eq!(result(job).await, Ok(1));
    assert_eq!(cluster.runs.workers(), ["a"]);
    Ok(())
}

async fn failover_waits_for_the_configured_delay_and_stops_the_old_run(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, job) = held_by_a(cluster, |builder| builder.failover_delay(secs(7))).await;
    cluster.network.isolate("a");
    pass(6.9).await;
    assert_eq!(cluster.runs.workers(), ["a"]);
    pass(0.2).await;
    assert_eq!(cluster.runs.workers(), ["a", "b"]);
    cluster.network.heal("a");
    pass(1.0).await;
    assert_eq!(caller.jobs("a").await?, []);
    assert_eq!(result(job).await, Ok(1));
    assert_eq!(cluster.runs.completed(), [1]);
    Ok(())
}

async fn a_started_job_leaves_an_unreachable_worker_only_after_the_grace_period(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.worker("a").await;
    let job = dispatch(&cluster.caller("caller").await, work(1, 3000));
    job.accepted().await?;
    cluster.worker("b").await;
    cluster.network.isolate("a");
    pass(119.0).await;
    assert_eq!(cluster.runs.workers(), ["a"]);
    pass(2.0).await;
    assert_eq!(cluster.runs.workers(), ["a", "b"]);
    assert_eq!(result(job).await, Ok(1));
    Ok(())
}

async fn a_superseded_run_is_stopped_after_its_link_has_expired(cluster: &mut Cluster) -> Outcome {
    let (caller, job) = held_by_a(cluster, |builder| builder).await;
    cluster.crash("a").await;
    assert_eq!(result(job).await, Ok(1));
    cluster.worker("a").await;
    pass(5.0).await;
    assert_eq!(caller.jobs("a").await?, []);
    assert_eq!(cluster.disk("a").state().entries.len(), 0);
    Ok(())
}

async fn work_fails_at_the_attempt_limit(cluster: &mut Cluster) -> Outcome {
    let (_, job) = held_by_a(cluster, |builder| builder.max_attempts(2)).await;
    cluster.crash("a").await;
    pass(5.0).await;
    cluster.worker("c").await;
    cluster.crash("b").await;
    assert_fails!(result(job).await, Gone);
    assert_eq!(cluster.runs.workers(), ["a", "b"]);
    Ok(())
}

async fn a_drain_is_not_a_failed_attempt(cluster: &mut Cluster) -> Outcome {
    let (_, job) = held_by_a(cluster, |builder| builder.max_attempts(1)).await;
    for _ in 0..6 {
        cluster.drain("a").await;
        cluster.worker("a").await;
        pass(1.5).await;
    }
    cluster.drain("a").await;
    assert_eq!(result(job).await, Ok(1));
    assert_eq!(
        cluster.runs.workers(),
        ["a", "a", "a", "a", "a", "a", "a", "b"]
    );
    Ok(())
}

async fn only_idempotent_work_moves_after_its_ack_was_lost(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    caller.run_any::<u32>("work", &work(0, 0)).await?;
    cluster.network.mute("a");
    let once = caller.run_any::<u32>("work", &work(1, 0)).start()?;
    let repeatable = caller
        .run_any::<u32>("work", &work(2, 0))
        .idempotent()
        .start()?;
    pass(0.1).await;
    cluster.worker("b").await;
    cluster.crash("a").await;
    assert_fails!(result(once).await, Gone);
    assert_eq!(result(repeatable).await, Ok(2));
    assert_eq!(cluster.runs.completed(), [0, 1, 2, 2]);
    Ok(())
}

async fn unacknowledged_work_is_not_repeated_on_a_restarted_worker(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    caller.run_any::<u32>("work", &work(0, 0)).await?;
    cluster.network.mute("a");
    let once = caller.run_any::<u32>("work", &work(1, 0)).start()?;
    let repeatable = caller
        .run_any::<u32>("work", &work(2, 0))
        .idempotent()
        .start()?;
    pass(0.1).await;
    cluster.restart("a").await;
    assert_fails!(result(once).await, Gone);
    assert_eq!(result(repeatable).await, Ok(2));
    pass(30.0).await;
    assert_eq!(cluster.runs.completed(), [0, 1, 2, 2]);
    Ok(())
}

async fn unacknowledged_work_survives_a_reconnect(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    caller.run_any::<u32>("work", &work(0, 0)).await?;
    cluster.network.mute("caller");
    let once = caller.run_any::<u32>("work", &work(1, 0)).start()?;
    assert_eq!(result(once).await, Ok(1));
    assert_eq!(cluster.runs.completed(), [0, 1]);
    Ok(())
}

async fn work_that_was_never_transmitted_moves(cluster: &mut Cluster) -> Outcome {
    cluster.worker_with("a", |builder| builder.at_most(1)).await;
    let caller = cluster.caller("caller").await;
    let _running = caller.run_any::<u32>("work", &work(1, 10)).start()?;
    let queued = caller.run_any::<u32>("work", &work(2, 1)).start()?;
    pass(1.0).await;
    cluster.crash("a").await;
    cluster.worker("b").await;
    assert_eq!(result(queued).await, Ok(2));
    assert_eq!(cluster.runs.started_on("b"), [2]);
    Ok(())
}

async fn work_that_a_draining_worker_refuses_moves(cluster: &mut Cluster) -> Outcome {
    let worker = cluster.worker("a").await;
    let caller = cluster.caller("caller").await;
    let running = caller.run_any::<u32>("work", &work(1, 10)).start()?;
    pass(1.0).await;
    tokio::spawn(async move { _ = worker.drain(secs(30)).await });
    pass(1.0).await;
    let refused = caller.run_any::<u32>("work", &work(2, 1)).start()?;
    pass(1.0).await;
    cluster.worker("b").await;
    assert_eq!(results(vec![running, refused]).await?, [1, 2]);
    assert_eq!(cluster.runs.workers(), ["a", "b"]);
    Ok(())
}
