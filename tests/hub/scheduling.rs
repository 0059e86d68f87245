//! Priorities, start times, concurrency limits and paused queues (specification, 16.7).

use std::time::{Duration, SystemTime};

use nacp::auth::Allowed;
use nacp::hub::{BulkAction, JobOptions, JobQuery, JobSelection, JobStage};
use nacp::{AppId, NApp, RequestError};

use crate::cluster::{Attempt, Cluster, Outcome, kind, pass, result, secs, within};

in_each_topology! {
    higher_priorities_start_first_also_after_a_change_and_a_restart,
    a_delayed_job_is_never_early,
    keys_take_turns_and_a_saturated_key_delays_no_other,
    a_limit_counts_the_attempts_of_the_previous_hub,
    a_paused_queue_stays_paused_across_a_restart,
    a_worker_refuses_options_and_runs_nothing,
    invalid_options_are_refused,
    an_app_cannot_exceed_its_highest_priority,
    a_job_keeps_its_first_options,
    a_revoked_permission_is_not_mistaken_for_an_old_hub,
}

fn priority(priority: i32) -> JobOptions {
    JobOptions::default().priority(priority)
}

/// Submits a job whose argument is its key, and waits until the hub has accepted it.
async fn submit(caller: &NApp, key: &str, options: JobOptions) -> Result<(), RequestError> {
    let job = caller.run("hub", "work", key).key(key).options(options);
    let mut job = job.await?;
    match within(1, job.accepted()).await {
        Ok(()) => Ok(()),
        Err(_) => job.response().await,
    }
}

async fn prioritize(app: &NApp, key: &str, priority: i32) -> Result<u64, RequestError> {
    let mut query = JobQuery::default();
    query.key = Some(key.to_owned());
    let mut selection = JobSelection::new(&query, BulkAction::Prioritize(priority));
    app.apply_selection("hub", &mut selection).await?;
    Ok(selection.applied())
}

/// Lets the next attempts succeed one by one, and returns their arguments.
async fn order(cluster: &mut Cluster, count: usize) -> Vec<String> {
    let mut order = Vec::new();
    for _ in 0..count {
        let attempt = cluster.attempt(10).await;
        order.push(attempt.argument.clone());
        attempt.succeed("done");
    }
    order
}

/// Returns all attempts that start, by their arguments.
async fn started<const N: usize>(cluster: &mut Cluster, expected: [&str; N]) -> [Attempt; N] {
    let mut attempts = Vec::new();
    for _ in expected {
        attempts.push(cluster.attempt(10).await);
    }
    cluster.no_attempt(60).await;
    attempts.sort_by_key(|attempt| attempt.argument.clone());
    assert_eq!(
        Vec::from_iter(attempts.iter().map(|it| &it.argument)),
        expected
    );
    attempts.try_into().ok().unwrap()
}

async fn higher_priorities_start_first_also_after_a_change_and_a_restart(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    let jobs = [
        ("lowest", i32::MIN),
        ("a", 0),
        ("b", 0),
        ("raised", -1),
        ("top", i32::MAX),
    ];
    for (key, value) in jobs {
        submit(&caller, key, priority(value)).await?;
    }
    assert_eq!(prioritize(&caller, "raised", 7).await?, 1);
    pass(1).await;
    let raised = cluster.record("raised").await;
    assert_eq!((raised.priority, raised.place), (7, Some(2)));
    cluster.restart_hub().await;
    cluster.worker("a").await;
    let top = cluster.attempt(10).await;
    assert_eq!(prioritize(&cluster.app("hub"), "top", 1).await?, 0);
    assert_eq!(prioritize(&cluster.app("hub"), "b", 1).await?, 1);
    top.succeed("done");
    assert_eq!(order(cluster, 4).await, ["raised", "b", "a", "lowest"]);
    Ok(())
}

async fn a_delayed_job_is_never_early(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let delay = JobOptions::default().delay(secs(720)).priority(9);
    let job = caller
        .run("hub", "work", "later")
        .key("later")
        .options(delay)
        .await?;
    job.accepted().await?;
    let record = cluster.record("later").await;
    let start = record.start_at.unwrap();
    assert!((720_000..=720_002).contains(&(start - record.submitted_at.unwrap())));
    assert_eq!(
        (record.stage, record.retry_at),
        (JobStage::Delayed, Some(start))
    );
    submit(
        &caller,
        "past",
        JobOptions::default().start_at(SystemTime::UNIX_EPOCH),
    )
    .await?;
    assert_eq!(order(cluster, 1).await, ["past"]);

    // Neither a resume, a retry after an abort, nor a restart brings it forward.
    job.pause().await?;
    job.resume().await?;
    job.abort().await?;
    pass(1).await;
    caller.retry_job("hub", &record, false).await?;
    cluster.no_attempt(100).await;
    cluster.restart_hub().await;
    cluster.no_attempt(610).await;
    let _attempt = cluster.attempt(10).await;
    let late = cluster.record("later").await.attempts[0].started_at - start;
    assert!(late <= 2, "{late} ms late");
    Ok(())
}

async fn submit_with_keys(caller: &NApp, jobs: &[&str]) -> Outcome {
    for job in jobs {
        let options = match &job[..1] {
            "-" => JobOptions::default(),
            key => JobOptions::default().concurrency_key(key),
        };
        submit(caller, job, options).await?;
    }
    Ok(())
}

async fn keys_take_turns_and_a_saturated_key_delays_no_other(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].concurrency_per_key = Some(1);
    let caller = cluster.start().await;
    submit_with_keys(
        &caller,
        &["a1", "a2", "a3", "a4", "b1", "b2", "-1", "-2", "-3", "-4"],
    )
    .await?;
    let single = cluster.worker("single").await;
    assert_eq!(order(cluster, 5).await, ["a1", "b1", "-1", "a2", "b2"]);
    let _running = started(cluster, ["-2"]).await;
    cluster
        .worker_with("wide", |builder| builder.at_most(8))
        .await;
    let [_third, _fourth, a] = started(cluster, ["-3", "-4", "a3"]).await;
    a.fail("its slot is free all the same");
    started(cluster, ["a4"]).await;
    drop(single);
    Ok(())
}

async fn a_limit_counts_the_attempts_of_the_previous_hub(cluster: &mut Cluster) -> Outcome {
    let job = &mut cluster.config.jobs[0];
    (job.concurrency, job.concurrency_per_key) = (Some(3), Some(2));
    let caller = cluster.start().await;
    cluster.worker_with("a", |builder| builder.at_most(8)).await;
    submit_with_keys(&caller, &["a1", "a2", "a3", "b1", "b2"]).await?;
    let [a1, _a2, b1] = started(cluster, ["a1", "a2", "b1"]).await;
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    b1.succeed("done");
    let _b2 = started(cluster, ["b2"]).await;
    a1.succeed("done");
    started(cluster, ["a3"]).await;
    Ok(())
}

async fn a_paused_queue_stays_paused_across_a_restart(cluster: &mut Cluster) -> Outcome {
    cluster
        .grants
        .set(AppId::new("other")?, Allowed::default().run("work"));
    let (caller, job, attempt) = cluster.running().await;
    let other = cluster.caller("other").await;
    let refusal = other
        .set_queue_paused("hub", "work", true)
        .await
        .unwrap_err();
    assert_eq!(refusal.why(), Some("forbidden"));
    assert_fails!(caller.set_queue_paused("hub", "typo", true).await, NotFound);
    caller.set_queue_paused("hub", "work", true).await?;
    submit(&caller, "next", JobOptions::default()).await?;
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    let queues = caller.queues("hub").await?;
    let paused: Vec<_> = queues.iter().map(|it| (&*it.name, it.is_paused)).collect();
    assert_eq!(paused, [("other", false), ("work", true)]);
    caller.set_queue_paused("hub", "work", false).await?;
    assert_eq!(order(cluster, 1).await, ["next"]);
    Ok(())
}

async fn a_worker_refuses_options_and_runs_nothing(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    caller.connect("a@a").await?;
    let plain = caller.run("a", "work", "").options(priority(1));
    let keyed = caller.run("a", "work", "").key("k").options(priority(1));
    for request in [plain, keyed] {
        let error = assert_fails!(result(request.await?).await, Refused);
        assert_eq!(kind(&error), "unsupported");
    }
    let any = caller
        .run_any::<String>("work", "")
        .among("a")
        .options(priority(1));
    assert_eq!(kind(&within(10, any).await.unwrap_err()), "unsupported");
    let unknown = caller.run("hub", "typo", "").options(priority(1));
    let error = assert_fails!(result(unknown.await?).await, NotFound);
    assert_eq!(
        error.remote_error().unwrap(),
        "the hub accepts no job named `typo`"
    );
    cluster.no_attempt(10).await;
    Ok(())
}

async fn invalid_options_are_refused(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let options = JobOptions::default;
    for (options, expected) in [
        (
            options().delay(Duration::MAX),
            "a job must start by the year 9999",
        ),
        (
            options().concurrency_key(""),
            "a concurrency key has 1 to 256 bytes",
        ),
        (
            options().batch("x".repeat(129)),
            "a batch name has 1 to 128 bytes",
        ),
    ] {
        let error = submit(&caller, "k", options).await.unwrap_err();
        assert_eq!(
            error.remote_error().unwrap(),
            format!("cannot read the argument: {expected}")
        );
    }
    let payload = serde_json::json!([{"name": "work", "options": {"rate": 5}}, ""]);
    let job = caller.run("hub", "NApp.submit", &payload).await?;
    assert_eq!(kind(&result(job).await.unwrap_err()), "bad-argument");
    assert_eq!(
        caller.job_history("hub", &JobQuery::default()).await?.jobs,
        []
    );
    Ok(())
}

async fn an_app_cannot_exceed_its_highest_priority(cluster: &mut Cluster) -> Outcome {
    let allowed = Allowed::default().run("work").max_priority(-2);
    cluster.grants.set(AppId::new("caller")?, allowed);
    let caller = cluster.start().await;
    let refusal = "refused: forbidden: this app's highest priority for `work` is -2";
    assert_eq!(
        submit(&caller, "k", priority(-1))
            .await
            .unwrap_err()
            .to_string(),
        refusal
    );
    let mut jobs = caller.submitter("hub", "work", priority(0));
    jobs.push(None, "").await?;
    assert_eq!(jobs.flush().await.unwrap_err().to_string(), refusal);
    caller.enqueue("hub", "work", "k", "").await?;
    assert_eq!(
        prioritize(&caller, "k", 0).await.unwrap_err().to_string(),
        refusal
    );
    assert_eq!(cluster.record("k").await.priority, -2);
    let forbidden = caller.run("hub", "other", "").options(priority(-2)).await?;
    assert_eq!(
        result(forbidden).await.unwrap_err().why(),
        Some("forbidden")
    );
    Ok(())
}

async fn a_job_keeps_its_first_options(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    submit(&caller, "k", priority(1).concurrency_key("a").batch("june")).await?;
    let second = cluster.caller("second").await;
    submit(&second, "k", priority(2).delay(secs(9)).batch("july")).await?;
    pass(1).await;
    cluster.restart_hub().await;
    let record = cluster.record("k").await;
    assert_eq!((record.priority, record.start_at), (1, None));
    assert_eq!(record.concurrency_key.unwrap(), "a");
    assert_eq!(record.batches, ["june", "july"]);
    Ok(())
}

async fn a_revoked_permission_is_not_mistaken_for_an_old_hub(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let job = caller
        .run("hub", "work", "")
        .key("k")
        .options(priority(1))
        .await?;
    job.accepted().await?;
    cluster
        .grants
        .set(AppId::new("caller")?, Allowed::default());
    cluster.app("hub").revise_rights();
    assert_eq!(result(job).await.unwrap_err().why(), Some("forbidden"));
    Ok(())
}
