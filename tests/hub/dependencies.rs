//! Jobs that wait for a batch, and what a batch remembers of its lost outcomes (specification, 16.8.9 and 16.8.10).

use nacp::NApp;
use nacp::auth::{Allowed, Grants};
use nacp::hub::{BulkAction, JobOptions, JobQuery, JobSelection, JobStage};

use crate::cluster::{Cluster, Outcome, add, apply_to_all, join, kind, pass, secs, with_tenant};

in_each_topology! {
    a_job_waits_for_the_older_members_across_a_restart,
    one_retry_repairs_a_pipeline_in_order,
}

fn in_batch(batch: &str) -> JobOptions {
    JobOptions::default().batch(batch)
}

fn after(batch: &str) -> JobOptions {
    JobOptions::default().after(batch)
}

/// Submits the batch `june` of the jobs `a` and `b`, and starts a worker with four slots.
async fn june(cluster: &mut Cluster) -> NApp {
    let caller = cluster.start().await;
    for key in ["a", "b"] {
        add(&caller, key, in_batch("june")).await.unwrap();
    }
    cluster.worker_with("w", |builder| builder.at_most(4)).await;
    caller
}

async fn succeed(cluster: &mut Cluster, key: &str) {
    let attempt = cluster.attempt(1).await;
    assert_eq!(attempt.argument, key);
    attempt.succeed("done");
}

async fn assert_dependency_failed(caller: &NApp, key: &str) {
    let error = assert_fails!(join(caller, key).await, Failed);
    assert_eq!(kind(&error), "dependency-failed");
}

async fn a_job_waits_for_the_older_members_across_a_restart(cluster: &mut Cluster) -> Outcome {
    let caller = june(cluster).await;
    let (a, b) = (cluster.attempt(1).await, cluster.attempt(1).await);
    add(&caller, "merge", after("june")).await?;
    add(&caller, "later", in_batch("june").delay(secs(3600))).await?;
    a.succeed("done");
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    let record = cluster.record("merge").await;
    assert_eq!(
        (
            record.stage,
            record.after.as_deref(),
            record.wait_reason.as_deref()
        ),
        (JobStage::Delayed, Some("june"), Some("dependency"))
    );
    b.succeed("done");
    succeed(cluster, "merge").await;
    Ok(())
}

async fn one_retry_repairs_a_pipeline_in_order(cluster: &mut Cluster) -> Outcome {
    let caller = june(cluster).await;
    add(&caller, "merge", after("june").batch("merged")).await?;
    add(&caller, "publish", after("merged")).await?;
    add(&caller, "report", JobOptions::default().after_any("merged")).await?;
    cluster.attempt(1).await.fail("broken");
    let b = cluster.attempt(1).await;
    cluster.no_attempt(5).await;
    assert_eq!(cluster.record("merge").await.stage, JobStage::Delayed);
    b.succeed("done");
    succeed(cluster, "report").await;
    for key in ["merge", "publish"] {
        assert_dependency_failed(&caller, key).await;
    }
    assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [3, 0]);
    for key in ["a", "merge", "publish"] {
        let attempt = cluster.attempt(1).await;
        assert_eq!(
            (&*attempt.argument, attempt.attempt()),
            (key, 1 + u32::from(key == "a"))
        );
        cluster.no_attempt(5).await;
        attempt.succeed("done");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_batch_remembers_its_evicted_outcomes_until_nothing_is_left() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.config.max_results = 1;
        let caller = june(cluster).await;
        cluster.attempt(1).await.fail("broken");
        pass(1).await;
        succeed(cluster, "b").await;
        pass(1).await;
        cluster.restart_hub().await;
        let [batch] = caller
            .batches("hub", Some("june"))
            .await?
            .try_into()
            .unwrap();
        assert_eq!(
            (batch.finished(), batch.lost, batch.lost_unsuccessful),
            (1, 1, 1)
        );
        let mut query = JobQuery::default();
        query.batch = Some("june".to_owned());
        let page = caller.job_results("hub", &query).await?;
        assert_eq!((page.jobs.len(), page.lost), (1, 1));
        query.cursor = Some(2);

        add(&caller, "merge", after("june")).await?;
        assert_dependency_failed(&caller, "merge").await;
        // That outcome has evicted the last of the batch.
        assert_eq!(caller.batches("hub", Some("june")).await?, []);
        assert!(caller.job_results("hub", &query).await?.is_unknown_batch);
        assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [1, 0]);
        assert_dependency_failed(&caller, "merge").await;
        assert_eq!(cluster.database.keys(b"HO").len(), 0);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn deleting_a_failure_hides_it_only_from_jobs_that_do_not_wait_yet() -> Outcome {
    for is_waiting in [true, false] {
        Cluster::test(false, async |cluster| {
            let caller = june(cluster).await;
            cluster.attempt(1).await.fail("broken");
            let b = cluster.attempt(1).await;
            if is_waiting {
                add(&caller, "merge", after("june")).await?;
            }
            pass(1).await;
            assert_eq!(apply_to_all(&caller, BulkAction::Delete).await, [1, 0]);
            add(&caller, "merge", after("june")).await?;
            b.succeed("done");
            match is_waiting {
                true => assert_dependency_failed(&caller, "merge").await,
                false => succeed(cluster, "merge").await,
            }
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_that_replaces_a_member_is_waited_for() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = june(cluster).await;
        add(&caller, "merge", after("june")).await?;
        cluster.attempt(1).await.fail("broken");
        let b = cluster.attempt(1).await;
        pass(1).await;
        caller.enqueue("hub", "work", "a", "mended").await?;
        let replacement = cluster.attempt(1).await;
        cluster.restart_hub().await;
        b.succeed("done");
        cluster.no_attempt(60).await;
        replacement.succeed("done");
        succeed(cluster, "merge").await;
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_pause_and_a_delay_outlast_the_batch() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = june(cluster).await;
        let members = [cluster.attempt(1).await, cluster.attempt(1).await];
        add(&caller, "paused", after("june")).await?;
        add(&caller, "delayed", after("june").delay(secs(100))).await?;
        assert_eq!(apply_to_all(&caller, BulkAction::Start).await, [0, 2]);
        let paused = caller.join("hub", "work", "paused").await?;
        paused.pause().await?;
        members.into_iter().for_each(|it| it.succeed("done"));
        cluster.no_attempt(99).await;
        assert_eq!(cluster.attempt(2).await.argument, "delayed");
        paused.resume().await?;
        succeed(cluster, "paused").await;
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn only_a_batch_that_the_caller_can_see_whole_is_waited_for() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.grants = Grants::new(Allowed::default().run("work"));
        let hub = cluster.hub_with(with_tenant).await;
        let caller = cluster.caller("caller").await;
        let tenant = cluster.caller("tenant").await;
        add(&caller, "a", in_batch("june")).await?;
        for (app, batch) in [(&caller, "juen"), (&tenant, "june")] {
            let error = assert_fails!(add(app, "merge", after(batch)).await, Refused);
            assert_eq!(
                error.remote_error().unwrap(),
                format!("the hub has no batch `{batch}` to wait for: submit its jobs first")
            );
        }
        let mut others = hub.submitter("hub", "other", in_batch("june"));
        others.push(None, &()).await?;
        others.flush().await?;
        let error = add(&caller, "merge", after("june")).await.unwrap_err();
        assert_eq!(error.why(), Some("forbidden"));

        // The unfinished jobs of another scope do not hold it up.
        add(&tenant, "a", in_batch("june")).await?;
        add(&tenant, "merge", after("june")).await?;
        let mut query = JobQuery::default();
        query.batch = Some("june".to_owned());
        let mut abort = JobSelection::new(&query, BulkAction::Abort);
        tenant.apply_selection("hub", &mut abort).await?;
        assert_dependency_failed(&tenant, "merge").await;
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_retried_job_also_waits_for_the_members_that_were_submitted_since() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = june(cluster).await;
        add(&caller, "merge", after("june").batch("merged")).await?;
        add(&caller, "publish", after("merged")).await?;
        cluster.attempt(1).await.fail("broken");
        succeed(cluster, "b").await;
        assert_dependency_failed(&caller, "publish").await;
        add(&caller, "late", in_batch("june")).await?;
        let late = cluster.attempt(1).await;
        assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [3, 0]);
        cluster.attempt(1).await.succeed("done");
        cluster.restart_hub().await;
        cluster.no_attempt(5).await;
        late.succeed("done");
        let merge = cluster.attempt(1).await;
        cluster.no_attempt(5).await;
        merge.succeed("done");
        succeed(cluster, "publish").await;
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_job_that_others_wait_for_cannot_wait_again_while_it_would_miss_a_member() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = june(cluster).await;
        add(&caller, "merge", after("june").batch("merged")).await?;
        add(&caller, "slow", in_batch("merged").delay(secs(3600))).await?;
        add(&caller, "publish", after("merged")).await?;
        cluster.attempt(1).await.fail("broken");
        succeed(cluster, "b").await;
        assert_dependency_failed(&caller, "merge").await;
        add(&caller, "late", in_batch("june")).await?;
        let late = cluster.attempt(1).await;
        assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [1, 1]);
        cluster.attempt(1).await.succeed("done");
        let replacement = caller
            .run("hub", "work", "other")
            .key("merge")
            .options(after("june"));
        let error = replacement.await?.response::<String>().await.unwrap_err();
        assert!(error.to_string().contains("younger jobs"), "{error}");
        late.succeed("done");
        pass(1).await;
        assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [1, 0]);
        succeed(cluster, "merge").await;
        assert_eq!(cluster.wait_reason("publish").await, "dependency");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_replacement_waits_for_members_that_are_younger_than_the_job_it_replaces() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = june(cluster).await;
        cluster.attempt(1).await.fail("broken");
        succeed(cluster, "b").await;
        assert_fails!(join(&caller, "a").await, Failed);
        add(&caller, "c", in_batch("july")).await?;
        let c = cluster.attempt(1).await;
        let _job = caller
            .run("hub", "work", "other")
            .key("a")
            .options(after("july"))
            .await?;
        cluster.no_attempt(5).await;
        c.succeed("done");
        succeed(cluster, "other").await;
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_member_stays_in_a_batch_that_a_job_depends_on() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        add(&caller, "a", in_batch("june")).await?;
        add(&caller, "merge", after("june")).await?;
        for batch in 0..16 {
            add(&caller, "a", in_batch(&batch.to_string())).await?;
        }
        let batches = cluster.record("a").await.batches;
        assert_eq!(
            (batches.len(), &*batches[0], &*batches[1]),
            (16, "june", "1")
        );
        assert_eq!(cluster.wait_reason("merge").await, "dependency");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_retry_in_several_steps_takes_the_jobs_that_wait_last() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        add(&caller, "a", in_batch("june")).await?;
        let mut jobs = caller.submitter("hub", "work", after("june"));
        for number in 0..1100 {
            jobs.push(None, &number).await?;
        }
        jobs.flush().await?;
        add(&caller, "late", in_batch("june")).await?;
        assert_eq!(apply_to_all(&caller, BulkAction::Abort).await, [1102, 0]);
        assert_eq!(apply_to_all(&caller, BulkAction::Retry).await, [1102, 0]);
        let work = caller
            .queues("hub")
            .await?
            .into_iter()
            .find(|it| it.name == "work")
            .unwrap();
        assert_eq!([work.queued, work.delayed, work.failed], [2, 1100, 0]);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_lost_failure_that_is_submitted_again_remains_one_until_it_has_succeeded() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.config.max_results = 1;
        let caller = june(cluster).await;
        let (a, b) = (cluster.attempt(1).await, cluster.attempt(1).await);
        add(&caller, "slow", in_batch("june")).await?;
        let slow = cluster.attempt(1).await;
        add(&caller, "older", after("june")).await?;
        a.fail("broken");
        pass(1).await;
        b.succeed("done");
        pass(1).await;
        let lost = async || caller.batches("hub", Some("june")).await.unwrap()[0].lost;
        assert_eq!(lost().await, 1);

        add(&caller, "a", in_batch("june")).await?;
        let again = cluster.attempt(1).await;
        assert_eq!(lost().await, 0);
        add(&caller, "newer", after("june")).await?;
        slow.succeed("done");
        cluster.no_attempt(5).await;
        assert_dependency_failed(&caller, "older").await;
        again.succeed("done");
        succeed(cluster, "newer").await;
        Ok(())
    })
    .await
}
