//! To its callers, a hub is a worker with a store.

use std::time::Duration;

use nacp::Payload;
use nacp::hub::{AttemptEnd, JobStage};
use nacp::jobs::{Interrupted, Signal};

use crate::cluster::{Cluster, Outcome, join, pass, result, send, submit, waits, within};

in_each_topology! {
    a_job_waits_for_a_worker_and_outlives_its_caller_and_the_hub,
    a_job_without_a_key_runs_once_and_outlives_its_caller,
    a_second_caller_joins_and_another_argument_is_refused,
    jobs_start_in_order_and_only_on_free_slots,
    the_least_loaded_worker_is_chosen,
    headers_progress_and_input_pass_through,
    parts_wait_for_the_reader_and_keep_their_numbers_across_attempts,
    a_part_waits_for_no_caller_that_has_never_come,
    a_drain_waits_for_a_result_behind_the_parts_of_a_caller_that_is_briefly_offline,
    a_pause_reaches_the_worker_and_survives_a_restart,
    a_paused_job_gets_no_new_attempt,
    an_abort_is_final_for_queued_and_running_jobs,
    an_abort_reaches_a_worker_that_returns_after_a_restart,
    run_any_reaches_the_hub,
}

async fn a_job_waits_for_a_worker_and_outlives_its_caller_and_the_hub(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    caller.enqueue("hub", "work", "k", "argument").await?;
    cluster.crash("caller").await;
    pass(600).await;
    cluster.restart_hub().await;
    cluster.worker("a").await;
    let attempt = cluster.attempt(1).await;
    assert_eq!(
        (attempt.key(), &*attempt.argument, attempt.origin()),
        (Some("k"), "argument", (1, None))
    );
    attempt.succeed("done");
    pass(1).await;
    cluster.restart_hub().await;
    let second = cluster.caller("second").await;
    assert_eq!(join(&second, "k").await?, "done");
    assert_fails!(join(&second, "unknown").await, NotFound);
    cluster.no_attempt(60).await;
    Ok(())
}

async fn a_job_without_a_key_runs_once_and_outlives_its_caller(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let job = caller.run("hub", "work", "first").await?;
    let second = cluster.caller("second").await;
    let _orphan = second.run("hub", "work", "orphan").await?;
    pass(1).await;
    second.terminate().await;
    cluster.worker("a").await;
    cluster.attempt(1).await.succeed("done");
    assert_eq!(result(job).await?, "done");
    let attempt = cluster.attempt(1).await;
    assert_eq!(attempt.argument, "orphan");
    cluster.restart_hub().await;
    within(1, attempt.checkpoint(&1)).await?;
    attempt.succeed("done");
    cluster.no_attempt(60).await;
    Ok(())
}

async fn a_second_caller_joins_and_another_argument_is_refused(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    attempt.progress(&40)?;
    pass(5).await;
    cluster.network.isolate("a");
    cluster.restart_hub().await;
    let second = cluster.caller("second").await;
    let mut joined = submit(&second, "k").await;
    assert_eq!(within(1, joined.next()).await.unwrap().decode::<u32>()?, 40);
    let different = second.run("hub", "work", "different").key("k").await?;
    assert_eq!(
        result(different).await.unwrap_err().why(),
        Some("key-in-use")
    );
    cluster.network.heal("a");
    attempt.succeed("done");
    assert_eq!([result(job).await?, result(joined).await?], ["done"; 2]);
    assert_eq!(result(send(&second, "k").await).await?, "done");
    cluster.no_attempt(60).await;
    Ok(())
}

async fn jobs_start_in_order_and_only_on_free_slots(cluster: &mut Cluster) -> Outcome {
    let callers = [cluster.start().await, cluster.caller("second").await];
    let keys = ["z", "y", "x", "w", "v", "u"];
    for (key, caller) in keys.iter().zip(callers.iter().cycle()) {
        caller.enqueue("hub", "work", key, key).await?;
    }
    assert_eq!(cluster.record("x").await.place, Some(3));
    cluster.worker_with("a", |builder| builder.at_most(2)).await;
    let running = [cluster.attempt(1).await, cluster.attempt(1).await];
    assert_eq!(
        running.each_ref().map(|attempt| &attempt.argument),
        ["z", "y"]
    );
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    cluster.worker("b").await;
    for key in &keys[2..] {
        let attempt = cluster.attempt(1).await;
        assert_eq!(attempt.argument, *key);
        cluster.no_attempt(1).await;
        attempt.succeed("done");
    }
    Ok(())
}

async fn the_least_loaded_worker_is_chosen(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    for name in ["a", "b"] {
        cluster
            .worker_with(name, |builder| builder.at_most(4))
            .await;
    }
    for key in ["1", "2", "3", "4"] {
        caller.enqueue("hub", "work", key, key).await?;
    }
    pass(1).await;
    let queues = caller.queues("hub").await?;
    let load: Vec<_> = queues
        .iter()
        .flat_map(|queue| &queue.workers)
        .map(|worker| (worker.running, worker.slots))
        .collect();
    assert_eq!(load, [(2, 4); 2]);
    Ok(())
}

async fn headers_progress_and_input_pass_through(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let headers = nacp::Headers::from_iter([("tenant".to_owned(), "7".to_owned())]);
    let mut job = caller
        .run("hub", "work", "k")
        .key("k")
        .headers(headers.clone())
        .await?;
    within(1, job.accepted()).await?;
    cluster.restart_hub().await;
    within(1, job.signal(&1)).await?;
    cluster.worker("a").await;
    let attempt = cluster.attempt(1).await;
    assert_eq!(attempt.headers(), &headers);
    job.signal(&2).await?;
    for value in 1..=2 {
        assert_eq!(
            within(1, attempt.next_signal()).await,
            Some(Signal::Normal(Payload::new(&value)?))
        );
        attempt.progress(&value)?;
        assert_eq!(within(1, job.next()).await.unwrap().decode::<u32>()?, value);
    }
    attempt.progress(&3)?;
    attempt.succeed("done");
    assert_eq!(within(1, job.next()).await.unwrap().decode::<u32>()?, 3);
    Ok(())
}

async fn parts_wait_for_the_reader_and_keep_their_numbers_across_attempts(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, mut job, first) = cluster.running().await;
    let mut part = Box::pin(first.part(&0));
    waits(60, &mut part).await;
    let reader = tokio::spawn(async move {
        let mut parts = Vec::new();
        while let Some(item) = job.next().await {
            assert_eq!(item.part_number, item.decode().ok());
            parts.push((item.part_number.unwrap(), item.is_repeat));
        }
        parts
    });
    within(1, part).await?;
    first.checkpoint(&2).await?;
    within(1, first.part(&1)).await?;
    cluster.crash("a").await;
    cluster.worker("b").await;
    let second = cluster.attempt(40).await;
    within(1, second.part(&1)).await?;
    cluster.restart_hub().await;
    within(1, second.part(&2)).await?;
    second.succeed("done");
    assert_eq!(
        within(1, reader).await?,
        [(0, false), (1, false), (1, true), (2, false)]
    );
    Ok(())
}

async fn a_part_waits_for_no_caller_that_has_never_come(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    caller.enqueue("hub", "work", "k", "k").await?;
    let attempt = cluster.attempt(1).await;
    within(1, attempt.part(&0)).await?;
    let mut job = caller.join("hub", "work", "k").await?;
    job.accepted().await?;
    let (sent, part) = tokio::join!(within(1, attempt.part(&1)), within(1, job.next()));
    assert_eq!(
        part.map(|it| (it.part_number, it.missed)),
        Some((Some(1), Some(1)))
    );
    Ok(sent?)
}

async fn a_drain_waits_for_a_result_behind_the_parts_of_a_caller_that_is_briefly_offline(
    cluster: &mut Cluster,
) -> Outcome {
    let (_caller, absent, attempt) = cluster.running().await;
    let second = cluster.caller("second").await;
    let present = tokio::spawn(result(submit(&second, "k").await));
    cluster.network.isolate("caller");
    pass(1).await;
    within(1, attempt.part(&0)).await?;
    attempt.succeed("done");
    assert_eq!(within(1, present).await??, "done");
    let hub = cluster.app("hub");
    let mut draining = Box::pin(hub.drain(Duration::from_secs(60)));
    waits(5, &mut draining).await;
    cluster.network.heal("caller");
    let (outcome, _) = tokio::join!(within(5, result(absent)), within(5, draining));
    assert_eq!(outcome?, "done");
    Ok(())
}

async fn a_pause_reaches_the_worker_and_survives_a_restart(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    within(1, job.pause()).await?;
    pass(1).await;
    let mut paused = Box::pin(attempt.pause_point());
    waits(1, &mut paused).await;
    cluster.restart_hub().await;
    waits(60, &mut paused).await;
    let record = cluster.record("k").await;
    assert_eq!(record.stage, JobStage::Paused);
    let operator = cluster.caller("operator").await;
    let (steered, resumed) = tokio::join!(
        operator.steer("hub", &record.id, Signal::Resume),
        within(1, paused)
    );
    assert_eq!((steered, resumed), (Ok(()), Ok(())));
    Ok(())
}

async fn a_paused_job_gets_no_new_attempt(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, _lost) = cluster.running().await;
    cluster.crash("a").await;
    within(1, job.pause()).await?;
    cluster.worker("b").await;
    cluster.no_attempt(60).await;
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    within(1, job.resume()).await?;
    assert_eq!(cluster.attempt(1).await.origin(), (2, Some(1)));
    Ok(())
}

async fn an_abort_is_final_for_queued_and_running_jobs(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].retries = 3;
    let (caller, job, attempt) = cluster.running().await;
    within(1, submit(&caller, "queued").await.abort()).await?;
    within(1, job.abort()).await?;
    assert_eq!(within(1, attempt.interrupted()).await, Interrupted::Aborted);
    attempt.stop().await;
    assert_fails!(result(job).await, Aborted);
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    assert_fails!(join(&caller, "queued").await, Aborted);
    assert_eq!(cluster.ends("k").await, [AttemptEnd::Aborted]);
    Ok(())
}

async fn an_abort_reaches_a_worker_that_returns_after_a_restart(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    cluster.network.isolate("a");
    within(1, job.abort()).await?;
    cluster.restart_hub().await;
    cluster.network.heal("a");
    attempt.stop().await;
    assert_fails!(result(job).await, Aborted);
    cluster.no_attempt(60).await;
    Ok(())
}

async fn run_any_reaches_the_hub(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let job = caller.run_any::<String>("work", "k").key("k").start()?;
    within(5, job.accepted()).await?;
    cluster.restart_hub().await;
    cluster.worker("a").await;
    let attempt = cluster.attempt(1).await;
    assert_eq!(attempt.caller().as_str(), "hub");
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    cluster.no_attempt(60).await;
    Ok(())
}
