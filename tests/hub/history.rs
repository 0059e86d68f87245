//! Retention, listings, logs and queue figures.

use nacp::hub::{JobQuery, JobStage};

use crate::cluster::{Cluster, Outcome, join, pass, result, secs, submit};

in_each_topology! {
    the_oldest_outcomes_are_evicted_over_the_size_or_count_limit,
    jobs_are_listed_in_pages_by_stage_name_and_age,
    the_end_of_the_log_is_kept_with_the_job,
}

async fn finish(cluster: &mut Cluster, key: &str, value: &str) {
    let job = submit(&cluster.app("caller"), key).await;
    cluster.attempt(1).await.succeed(value);
    assert_eq!(result(job).await.unwrap(), value);
}

/// Returns the keys on all pages, which have at most two jobs each.
async fn list(app: &nacp::NApp, filter: impl FnOnce(&mut JobQuery)) -> Vec<String> {
    let (mut query, mut keys) = (JobQuery::default(), Vec::new());
    query.limit = Some(2);
    filter(&mut query);
    loop {
        let page = app.job_history("hub", &query).await.unwrap();
        assert!(page.jobs.len() <= 2);
        keys.extend(page.jobs.into_iter().filter_map(|job| job.key));
        query.cursor = page.next;
        if query.cursor.is_none() {
            return keys;
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn outcomes_are_kept_for_seven_days_and_then_leave_the_store() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.config.lease = secs(8000);
        cluster.start().await;
        cluster.worker("a").await;
        finish(cluster, "k", &"x".repeat(1000)).await;
        cluster.crash("a").await;
        cluster.crash("caller").await;
        // A jump, because the hub would check its store 300,000 times.
        tokio::time::advance(secs(7 * 86_400 - 3600)).await;
        pass(3600 - 60).await;
        let second = cluster.caller("second").await;
        assert_eq!(join(&second, "k").await?.len(), 1000);
        pass(120).await;
        assert_fails!(join(&second, "k").await, NotFound);
        assert!(cluster.database.bytes() < 200);
        Ok(())
    })
    .await
}

async fn the_oldest_outcomes_are_evicted_over_the_size_or_count_limit(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.max_result_bytes = 25_000;
    cluster.config.max_results = 3;
    let caller = cluster.start().await;
    cluster.worker("a").await;
    for key in ["1", "2", "3"] {
        finish(cluster, key, &"x".repeat(10_000)).await;
        pass(1).await;
        cluster.restart_hub().await;
    }
    assert_eq!(list(&caller, |_| {}).await, ["3", "2"]);
    assert!(cluster.database.bytes() < 25_000);
    for key in ["4", "5"] {
        finish(cluster, key, "small").await;
    }
    pass(1).await;
    assert_eq!(list(&caller, |_| {}).await, ["5", "4", "3"]);
    Ok(())
}

async fn jobs_are_listed_in_pages_by_stage_name_and_age(cluster: &mut Cluster) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    attempt.fail("broken");
    finish(cluster, "done", "done").await;
    pass(100).await;
    for (name, key) in [("work", "running"), ("other", "other"), ("work", "queued")] {
        caller.enqueue("hub", name, key, key).await?;
    }
    let operator = cluster.caller("operator").await;
    assert_eq!(
        list(&operator, |query| query.max_age_ms = Some(50_000)).await,
        ["queued", "other", "running"]
    );
    pass(20).await;
    let queues = operator.queues("hub").await?;
    let work = queues.iter().find(|queue| queue.name == "work").unwrap();
    assert_eq!(
        (
            work.queued,
            work.running,
            work.succeeded,
            work.failed,
            work.oldest_age_ms / 1000
        ),
        (1, 1, 1, 1, 20)
    );

    cluster.restart_hub().await;
    assert_eq!(
        list(&operator, |_| {}).await,
        ["queued", "other", "running", "done", "k"]
    );
    assert_eq!(
        list(&operator, |query| query.name = Some("other".into())).await,
        ["other"]
    );
    assert_eq!(
        list(&operator, |query| query.stages =
            vec![JobStage::Failed, JobStage::Running])
        .await,
        ["running", "k"]
    );
    assert_eq!(operator.jobs("hub").await?.len(), 3);
    Ok(())
}

async fn the_end_of_the_log_is_kept_with_the_job(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    attempt.log("first\n");
    pass(1).await;
    let record = cluster.record("k").await;
    let log = caller.job_log("hub", &record, 2).await?;
    assert_eq!(
        (&*log.text, log.start, log.end, log.is_finished),
        ("rst\n", 2, 6, false)
    );
    attempt.log(&"é".repeat(50_000));
    attempt.log("last\n");
    attempt.succeed("done");
    result(job).await?;
    cluster.restart_hub().await;
    let log = caller.job_log("hub", &record, 0).await?;
    assert_eq!(
        (log.end, log.end - log.start, log.is_finished),
        (100_011, 65_535, true)
    );
    assert!(log.text == "é".repeat(32_765) + "last\n");
    Ok(())
}
