//! Refusals and permissions.

use nacp::auth::{Allowed, Grants};
use nacp::hub::JobQuery;
use nacp::jobs::Signal;
use nacp::{Job, NApp};

use crate::cluster::{Attempt, Cluster, Outcome, join, pass, result, send, submit, within};

in_each_topology! {
    an_unknown_name_is_refused_and_jobs_of_a_removed_name_are_kept,
    a_full_queue_refuses_new_jobs_and_keeps_the_accepted_ones,
    an_oversized_argument_checkpoint_or_result_is_refused,
    input_that_the_worker_cannot_receive_fails_the_job_until_it_is_retried,
    log_text_outlives_a_checkpoint_that_cannot_be_sent,
    log_text_that_cannot_be_sent_does_not_hold_back_the_result,
    log_text_behind_a_report_that_cannot_be_sent_is_stored,
    only_permitted_apps_work_on_a_job_or_see_it,
    users_keep_their_own_keys_across_a_restart,
}

#[track_caller]
fn assert_limit(outcome: Result<impl std::fmt::Debug, nacp::RequestError>, limit: &str) {
    let error = assert_fails!(outcome, Refused);
    assert_eq!(error.why(), Some("limit-reached"));
    assert!(error.to_string().contains(limit), "{error}");
}

async fn an_unknown_name_is_refused_and_jobs_of_a_removed_name_are_kept(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    assert_fails!(
        result(caller.run("hub", "typo", "k").await?).await,
        NotFound
    );
    assert_fails!(caller.enqueue("hub", "typo", "k", "k").await, NotFound);
    caller.enqueue("hub", "work", "k", "k").await?;
    let work = cluster.config.jobs.remove(0);
    cluster.restart_hub().await;
    pass(60).await;
    cluster.config.jobs.push(work);
    cluster.restart_hub().await;
    cluster.worker("a").await;
    assert_eq!(cluster.attempt(1).await.argument, "k");
    Ok(())
}

async fn a_full_queue_refuses_new_jobs_and_keeps_the_accepted_ones(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.max_jobs = 3;
    cluster.config.max_jobs_per_caller = 2;
    cluster.config.max_job_bytes = 10_000;
    let (caller, second) = (cluster.start().await, cluster.caller("second").await);
    let large = "x".repeat(6000);
    caller.enqueue("hub", "work", "1", &large).await?;
    caller.enqueue("hub", "work", "2", "2").await?;
    cluster.restart_hub().await;
    assert_limit(
        result(send(&caller, "3").await).await,
        "max_jobs_per_caller",
    );
    assert_limit(
        second.enqueue("hub", "work", "3", &large).await,
        "max_job_bytes",
    );
    second.enqueue("hub", "work", "3", "3").await?;
    assert_limit(result(send(&second, "4").await).await, "max_jobs");
    let joined = submit(&second, "2").await;
    cluster.worker("a").await;
    for key in ["1", "2", "3"] {
        cluster.attempt(1).await.succeed(key);
        assert_eq!(join(&second, key).await?, key);
    }
    assert_eq!(result(joined).await?, "2");
    caller.enqueue("hub", "work", "4", &large).await?;
    Ok(())
}

async fn an_oversized_argument_checkpoint_or_result_is_refused(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_value_bytes = 1000;
    cluster.config.jobs[0].retries = 3;
    let (caller, job, attempt) = cluster.running().await;
    let large = "x".repeat(1001);
    assert_limit(
        caller.enqueue("hub", "work", "large", &large).await,
        "max_value_bytes",
    );
    let error = within(1, attempt.checkpoint(&large)).await.unwrap_err();
    assert!(error.to_string().contains("max_value_bytes"), "{error}");
    within(1, attempt.checkpoint(&2)).await?;
    attempt.succeed(&large);
    let error = result(job).await.unwrap_err();
    assert!(error.to_string().contains("max_value_bytes"), "{error}");
    cluster.no_attempt(60).await;
    Ok(())
}

const MESSAGE_BYTES: usize = 32 << 10;

async fn running_with_small_messages(cluster: &mut Cluster) -> (NApp, Job, Attempt) {
    cluster
        .hub_with(|hub| hub.max_message_bytes(MESSAGE_BYTES as u64))
        .await;
    let caller = cluster.caller("caller").await;
    cluster.worker("a").await;
    let job = submit(&caller, "k").await;
    (caller, job, cluster.attempt(1).await)
}

async fn input_that_the_worker_cannot_receive_fails_the_job_until_it_is_retried(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.jobs[0].retries = 3;
    let caller = cluster.start().await;
    let small = |worker: nacp::Builder| worker.max_message_bytes(MESSAGE_BYTES as u64);
    cluster.worker_with("a", small).await;
    let job = submit(&caller, "k").await;
    let attempt = cluster.attempt(1).await;
    within(1, attempt.checkpoint(&7)).await?;
    let (record, large) = (cluster.record("k").await, "x".repeat(MESSAGE_BYTES));
    let input = Signal::Normal(nacp::Payload::new(&large)?);
    caller.steer("hub", &record.id, input).await?;
    let error = result(job).await.unwrap_err().to_string();
    assert!(error.contains("an input exceeds the worker's"), "{error}");
    within(1, attempt.stop()).await;
    cluster.no_attempt(60).await;
    caller.retry_job("hub", &record, false).await?;
    assert_eq!(cluster.attempt(1).await.origin(), (2, Some(7)));
    Ok(())
}

async fn log_text_outlives_a_checkpoint_that_cannot_be_sent(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = running_with_small_messages(cluster).await;
    attempt.log("before\n");
    let large = "x".repeat(MESSAGE_BYTES);
    within(1, attempt.checkpoint(&large)).await.unwrap_err();
    attempt.log("after\n");
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    let log = caller.job_log("hub", &cluster.record("k").await, 0).await?;
    assert_eq!(log.text, "before\nafter\n");
    Ok(())
}

async fn log_text_that_cannot_be_sent_does_not_hold_back_the_result(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, job, attempt) = running_with_small_messages(cluster).await;
    attempt.log(&"x".repeat(MESSAGE_BYTES));
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    Ok(())
}

async fn log_text_behind_a_report_that_cannot_be_sent_is_stored(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = running_with_small_messages(cluster).await;
    attempt.log(&"x".repeat(MESSAGE_BYTES));
    within(1, attempt.checkpoint(&1)).await.unwrap_err();
    attempt.log("after\n");
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    let log = caller.job_log("hub", &cluster.record("k").await, 0).await?;
    assert_eq!(log.text, "after\n");
    Ok(())
}

async fn only_permitted_apps_work_on_a_job_or_see_it(cluster: &mut Cluster) -> Outcome {
    cluster.grants = Grants::new(Allowed::default().offer("other"));
    cluster
        .grants
        .set("caller".parse()?, Allowed::default().run("work"));
    let caller = cluster.start().await;
    let worker = cluster.worker("a").await;
    let record = caller.enqueue("hub", "work", "k", "k").await?;
    cluster.no_attempt(60).await;
    assert_eq!(
        worker
            .enqueue("hub", "work", "own", "k")
            .await
            .unwrap_err()
            .why(),
        Some("forbidden")
    );
    assert_eq!(
        worker
            .job_history("hub", &JobQuery::default())
            .await?
            .jobs
            .len(),
        0
    );
    worker.job_log("hub", &record, 0).await.unwrap_err();
    worker
        .steer("hub", &record.id, Signal::Abort)
        .await
        .unwrap_err();
    assert_eq!(
        caller
            .job_history("hub", &JobQuery::default())
            .await?
            .jobs
            .len(),
        1
    );

    cluster
        .grants
        .set("a".parse()?, Allowed::default().offer("work"));
    cluster.app("hub").revise_rights();
    let attempt = cluster.attempt(5).await;
    within(1, attempt.checkpoint(&1)).await?;
    attempt.fail("broken");
    assert_fails!(join(&caller, "k").await, Failed);
    worker.retry_job("hub", &record, true).await.unwrap_err();
    Ok(())
}

async fn users_keep_their_own_keys_across_a_restart(cluster: &mut Cluster) -> Outcome {
    cluster.has_users = true;
    cluster.grants = Grants::new(Allowed::default().run("work").offer("work"));
    let (caller, _job, attempt) = cluster.running().await;
    attempt.succeed("first");
    cluster.restart_hub().await;
    let second = cluster.caller("second").await;
    assert_fails!(join(&second, "k").await, NotFound);
    let job = submit(&second, "k").await;
    let attempt = cluster.attempt(5).await;
    assert_eq!((attempt.key(), attempt.origin()), (Some("k"), (1, None)));
    attempt.succeed("second");
    assert_eq!(
        [join(&caller, "k").await?, result(job).await?],
        ["first", "second"]
    );
    Ok(())
}
