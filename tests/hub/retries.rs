//! Retries and timeouts, which need no caller.

use nacp::HandlerError;
use nacp::hub::{AttemptEnd, JobStage};
use nacp_test_support::logs::{capture, count_logged};

use crate::cluster::{Cluster, Outcome, join, kind, pass, result, secs, waits, within};

in_each_topology! {
    retries_back_off_across_a_restart_until_they_are_used_up,
    an_attempt_that_times_out_is_stopped_and_retried,
    a_pause_stops_the_timeout,
    a_bad_argument_is_neither_retried_nor_quoted_in_the_log,
    neither_a_hub_nor_a_caller_retries_a_permanent_failure,
    an_operator_retries_from_the_checkpoint_or_from_the_start,
    a_reported_failure_runs_again_on_a_new_request,
}

async fn retries_back_off_across_a_restart_until_they_are_used_up(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.jobs[0].retries = 2;
    cluster.config.jobs[0].retry_delay = secs(100);
    let (_caller, _job, attempt) = cluster.running().await;
    cluster.crash("caller").await;
    attempt.fail("first");
    cluster.no_attempt(99).await;
    assert_eq!(cluster.record("k").await.stage, JobStage::Delayed);
    // Jitter adds up to a quarter.
    cluster.attempt(27).await.fail("second");
    pass(1).await;
    cluster.restart_hub().await;
    cluster.no_attempt(195).await;
    let attempt = cluster.attempt(56).await;
    assert_eq!(attempt.origin(), (3, Some(1)));
    attempt.fail("third");
    cluster.no_attempt(600).await;
    let error = assert_fails!(join(&cluster.caller("second").await, "k").await, Failed);
    assert_eq!(error.remote_error().unwrap(), "third");
    let errors: Vec<_> = cluster
        .record("k")
        .await
        .attempts
        .into_iter()
        .filter_map(|attempt| attempt.error)
        .collect();
    assert_eq!(errors, ["first", "second", "third"]);
    Ok(())
}

async fn an_attempt_that_times_out_is_stopped_and_retried(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].retries = 1;
    cluster.config.jobs[0].attempt_timeout = Some(secs(20));
    let (_caller, job, first) = cluster.running().await;
    waits(19, first.interrupted()).await;
    pass(1).await;
    first.stop().await;
    let second = cluster.attempt(5).await;
    cluster.restart_hub().await;
    within(50, second.interrupted()).await;
    // A result that comes after the stop does not count.
    second.succeed("late");
    assert_eq!(kind(&assert_fails!(result(job).await, Failed)), "timed-out");
    assert_eq!(cluster.ends("k").await, [AttemptEnd::TimedOut; 2]);
    Ok(())
}

async fn a_pause_stops_the_timeout(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].attempt_timeout = Some(secs(20));
    let (_caller, job, attempt) = cluster.running().await;
    within(1, job.pause()).await?;
    pass(1).await;
    waits(60, attempt.pause_point()).await;
    within(1, job.resume()).await?;
    waits(19, attempt.interrupted()).await;
    within(2, attempt.interrupted()).await;
    Ok(())
}

async fn a_bad_argument_is_neither_retried_nor_quoted_in_the_log(cluster: &mut Cluster) -> Outcome {
    capture();
    cluster.config.jobs[0].retries = 3;
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let job = caller.run("hub", "work", &7).key("k").await?;
    assert_eq!(kind(&result(job).await.unwrap_err()), "bad-argument");
    assert_eq!(cluster.ends("k").await, [AttemptEnd::Failed]);
    // The worker and the hub each log it.
    assert_eq!(count_logged("error=\"cannot read the argument\""), 2);
    Ok(())
}

async fn neither_a_hub_nor_a_caller_retries_a_permanent_failure(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].retries = 3;
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let job = caller
        .run("hub", "work", "k")
        .key("k")
        .retry(3, secs(0))
        .await?;
    let attempt = cluster.attempt(1).await;
    attempt.fail_with(HandlerError::permanent("the account is closed"));
    let error = assert_fails!(result(job).await, Failed);
    assert_eq!(kind(&error), "permanent");
    assert_eq!(error.remote_error().unwrap(), "the account is closed");
    cluster.no_attempt(600).await;
    Ok(())
}

async fn an_operator_retries_from_the_checkpoint_or_from_the_start(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, _job, mut attempt) = cluster.running().await;
    let operator = cluster.caller("operator").await;
    for (from_start, origin) in [(false, (2, Some(1))), (true, (3, None))] {
        attempt.fail("broken");
        assert_fails!(join(&caller, "k").await, Failed);
        cluster.restart_hub().await;
        operator
            .retry_job("hub", &cluster.record("k").await, from_start)
            .await?;
        attempt = cluster.attempt(1).await;
        assert_eq!((&*attempt.argument, attempt.origin()), ("k", origin));
    }
    attempt.succeed("done");
    assert_eq!(join(&caller, "k").await?, "done");
    operator
        .retry_job("hub", &cluster.record("k").await, true)
        .await
        .unwrap_err();
    cluster.no_attempt(60).await;
    Ok(())
}

async fn a_reported_failure_runs_again_on_a_new_request(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    attempt.fail("broken");
    assert_fails!(result(job).await, Failed);
    pass(1).await;
    let job = caller
        .run("hub", "work", "k")
        .key("k")
        .retry(1, secs(1))
        .retry_from_checkpoint()
        .await?;
    let attempt = cluster.attempt(1).await;
    assert_eq!(attempt.origin(), (2, Some(1)));
    attempt.checkpoint(&5).await?;
    attempt.fail("broken");
    let attempt = cluster.attempt(3).await;
    assert_eq!(attempt.origin().1, Some(5));
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    Ok(())
}
