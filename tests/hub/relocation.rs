//! Jobs that start out of their order of submission move in the store, which no app may notice.

use nacp::hub::{BulkAction, JobOptions, JobQuery, JobSelection, JobStage};
use nacp::{Headers, NApp};

use crate::cluster::{Attempt, Cluster, Outcome, join, pass, result, secs, within};
use crate::database::Mode;

in_each_topology! {
    a_moved_job_keeps_its_values_across_restarts,
    jobs_that_start_in_order_or_have_no_options_stay,
    the_old_entries_go_as_the_queue_drains,
    a_deleted_job_does_not_return_from_its_old_entries,
    a_job_that_expires_in_a_full_store_does_not_return_from_its_old_entries,
    a_damaged_job_does_not_return_from_its_old_entries,
    a_failing_read_of_a_moving_job_holds_no_result_back,
    a_job_that_starts_before_its_first_commit_leaks_no_entries,
}

/// Queues the jobs `1` to `30`, whose numbers are their keys, and restarts the hub so that none is new. `30`, `20` and `10` start first.
async fn queue(cluster: &mut Cluster) -> NApp {
    let caller = cluster.start().await;
    for number in 1..=30 {
        let key = number.to_string();
        let options = JobOptions::default().priority(if number % 10 == 0 { number } else { -1 });
        let job = caller.run("hub", "work", &key).key(&key).options(options);
        let job = job
            .headers(Headers::from([("job".to_owned(), key)]))
            .await
            .unwrap();
        within(1, job.accepted()).await.unwrap();
    }
    cluster.restart_hub().await;
    caller
}

async fn next(cluster: &mut Cluster, key: &str) -> Attempt {
    let attempt = cluster.attempt(300).await;
    assert_eq!([&attempt.argument, &attempt.headers()["job"]], [key; 2]);
    attempt
}

/// Returns the numbers of the jobs that have a record of this kind, in the order of the store.
fn records(cluster: &Cluster, kind: &[u8]) -> Vec<u8> {
    let keys = cluster.database.keys(kind);
    keys.iter().map(|key| *key.last().unwrap()).collect()
}

/// Leaves `30` succeeded, `20` failed, and `10` running with a checkpoint. All three have moved, and have their old entries.
pub(crate) async fn scatter(cluster: &mut Cluster) -> (NApp, Attempt) {
    let caller = queue(cluster).await;
    cluster.worker("a").await;
    let attempt = next(cluster, "30").await;
    attempt.log("thirty");
    attempt.succeed("done");
    next(cluster, "20").await.fail("broken");
    let attempt = next(cluster, "10").await;
    within(1, attempt.checkpoint(&7)).await.unwrap();
    assert_eq!(records(cluster, b"HT"), [10, 20, 30]);
    assert_eq!(records(cluster, b"HR"), Vec::from_iter(1..=30));
    (caller, attempt)
}

/// Checks a hub that has started with the store of [`scatter`], and has lost the worker.
pub(crate) async fn check_scattered(cluster: &mut Cluster, caller: &NApp) -> Outcome {
    assert_eq!(join(caller, "30").await?, "done");
    let log = caller
        .job_log("hub", &cluster.record("30").await, 0)
        .await?;
    assert_eq!(log.text, "thirty");
    let error = join(caller, "20").await.unwrap_err();
    assert_eq!(error.remote_error().unwrap(), "broken");
    let history = caller.job_history("hub", &JobQuery::default()).await?;
    let keys = history
        .jobs
        .iter()
        .map(|job| job.key.as_ref().unwrap().parse::<u8>().unwrap());
    assert_eq!(Vec::from_iter(keys), Vec::from_iter((1..=30).rev()));

    caller
        .retry_job("hub", &cluster.record("20").await, false)
        .await?;
    pass(120).await;
    cluster.worker("b").await;
    for (key, origin) in [("20", (2, None)), ("10", (2, Some(7))), ("1", (1, None))] {
        let attempt = next(cluster, key).await;
        assert_eq!(attempt.origin(), origin);
        attempt.succeed("done");
    }
    Ok(())
}

async fn a_moved_job_keeps_its_values_across_restarts(cluster: &mut Cluster) -> Outcome {
    let (caller, _attempt) = scatter(cluster).await;
    cluster.crash("a").await;
    cluster.restart_hub().await;
    pass(10).await;
    check_scattered(cluster, &caller).await
}

async fn jobs_that_start_in_order_or_have_no_options_stay(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    caller.enqueue("hub", "work", "plain", "plain").await?;
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    for number in 0..20 {
        jobs.push(None, &number.to_string()).await?;
    }
    jobs.flush().await?;
    cluster.restart_hub().await;
    cluster.worker("a").await;
    for _ in 0..=20 {
        cluster.attempt(10).await.succeed("done");
    }
    assert_eq!(records(cluster, b"HT"), [0; 0]);
    Ok(())
}

async fn the_old_entries_go_as_the_queue_drains(cluster: &mut Cluster) -> Outcome {
    cluster.config.keep_results = secs(600);
    let (caller, attempt) = scatter(cluster).await;
    cluster.restart_hub().await;
    attempt.succeed("done");
    for _ in 0..27 {
        cluster.attempt(10).await.succeed("done");
    }
    pass(1).await;
    let (moved, mut all) = (records(cluster, b"HT"), records(cluster, b"HR"));
    assert_eq!(moved, [1, 10, 20, 30]);
    all.extend(moved);
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(1..=30));
    cluster.restart_hub().await;
    pass(10).await;
    let page = caller.job_results("hub", &JobQuery::default()).await?;
    let arguments = page
        .jobs
        .into_iter()
        .map(|job| job.argument.unwrap().decode::<String>().unwrap());
    assert!(arguments.eq((1..=30).map(|number| number.to_string())));
    pass(700).await;
    assert_eq!(cluster.database.keys(b""), [b"HM"]);
    Ok(())
}

async fn a_deleted_job_does_not_return_from_its_old_entries(cluster: &mut Cluster) -> Outcome {
    let (caller, _attempt) = scatter(cluster).await;
    let mut selection = JobSelection::new(&JobQuery::default(), BulkAction::Delete);
    caller.apply_selection("hub", &mut selection).await?;
    assert_eq!(selection.applied(), 2);
    assert_gone(cluster, &caller, &["30", "20"]).await;
    Ok(())
}

async fn a_job_that_expires_in_a_full_store_does_not_return_from_its_old_entries(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.keep_results = secs(100);
    let (caller, attempt) = scatter(cluster).await;
    // Only a write that does nothing but delete succeeds.
    cluster.database.set(Mode::Holds(cluster.database.bytes()));
    let checkpoint = "x".repeat(100_000);
    let _ = tokio::time::timeout(secs(200), attempt.checkpoint(&checkpoint)).await;
    assert_eq!(records(cluster, b"HT"), [10]);
    cluster.crash("hub").await;
    cluster.database.set(Mode::Healthy);
    cluster.hub().await;
    assert_gone(cluster, &caller, &["30", "20"]).await;
    Ok(())
}

async fn a_damaged_job_does_not_return_from_its_old_entries(cluster: &mut Cluster) -> Outcome {
    let (caller, _attempt) = scatter(cluster).await;
    cluster.database.damage(&cluster.database.keys(b"HT")[2]);
    assert_gone(cluster, &caller, &["30"]).await;
    Ok(())
}

async fn assert_gone(cluster: &mut Cluster, caller: &NApp, keys: &[&str]) {
    cluster.restart_hub().await;
    pass(10).await;
    for key in keys {
        assert_fails!(join(caller, key).await, NotFound);
    }
}

async fn a_failing_read_of_a_moving_job_holds_no_result_back(cluster: &mut Cluster) -> Outcome {
    let caller = queue(cluster).await;
    cluster.worker("a").await;
    let attempt = next(cluster, "30").await;
    pass(10).await;
    let job = caller.join("hub", "work", "30").await?;
    within(1, job.accepted()).await?;
    cluster.database.set(Mode::Unreadable);
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    cluster.database.set(Mode::Healthy);
    next(cluster, "20").await.succeed("done");
    pass(1).await;
    assert_eq!(cluster.record("20").await.stage, JobStage::Succeeded);
    // The job 1 has moved with its reservation.
    assert_eq!(records(cluster, b"HT"), [1, 10, 30]);
    Ok(())
}

async fn a_job_that_starts_before_its_first_commit_leaks_no_entries(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    cluster.database.set(Mode::Stalled);
    // Occupies the store, so that the next write holds all that follows.
    let _first = caller.run("hub", "other", "first").await?;
    pass(1).await;
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    let submitted = async {
        for number in 0..300 {
            jobs.push(None, &number.to_string()).await?;
        }
        jobs.flush().await
    };
    let started = async {
        pass(1).await;
        cluster.worker("a").await;
        cluster.database.set(Mode::Healthy);
        cluster.attempt(10).await
    };
    let (submitted, _attempt) = tokio::join!(submitted, started);
    assert_eq!(submitted?.created, 300);
    assert_eq!(
        [b"HR", b"HV"].map(|kind| cluster.database.keys(kind).len()),
        [301; 2]
    );
    Ok(())
}
