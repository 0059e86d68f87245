//! Every answer is true, and nobody is left without a handle (specification, 16.6.9 and 16.6.10).

use nacp::AppId;
use nacp::auth::Allowed;
use nacp::hub::JobStage;
use nacp::jobs::Signal;

use crate::cluster::{Cluster, Outcome, join, pass, secs, submit, within};

in_each_topology! {
    an_abort_reports_which_side_won,
    a_submission_says_whether_it_created_the_job,
    a_job_without_a_key_is_found_after_a_restart,
    a_key_suffices_to_abort_and_the_record_names_the_apps,
    a_worker_counts_the_results_that_it_discards,
    apps_without_a_credential_evict_the_oldest_result,
}

async fn an_abort_reports_which_side_won(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    for stage in [JobStage::Aborted, JobStage::Succeeded] {
        let id = caller.enqueue("hub", "work", stage.as_str(), "").await?.id;
        let attempt = cluster.attempt(1).await;
        let handler = async {
            attempt.interrupted().await;
            if stage == JobStage::Aborted {
                attempt.stop().await;
            } else {
                attempt.succeed("done");
            }
        };
        let abort = caller.control_job("hub", &id, None, Signal::Abort);
        assert_eq!(tokio::join!(abort, handler).0?, Some(stage));
    }
    Ok(())
}

async fn a_submission_says_whether_it_created_the_job(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let (first, second) = (submit(&caller, "k").await, submit(&caller, "k").await);
    cluster.restart_hub().await;
    pass(5).await;
    assert_eq!(
        [first.is_created(), second.is_created()],
        [Some(true), Some(false)]
    );
    for expected in [true, false] {
        let record = caller.enqueue("hub", "work", "other", "").await?;
        assert_eq!(record.is_created, Some(expected));
    }
    Ok(())
}

async fn a_job_without_a_key_is_found_after_a_restart(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let job = caller.run("hub", "work", "").await?;
    within(1, job.accepted()).await?;
    cluster.restart_hub().await;
    cluster.worker("a").await;
    cluster.attempt(5).await.succeed("done");
    assert_eq!(join(&caller, &job.key().unwrap()).await?, "done");
    Ok(())
}

async fn a_key_suffices_to_abort_and_the_record_names_the_apps(cluster: &mut Cluster) -> Outcome {
    cluster
        .grants
        .set(AppId::new("other")?, Allowed::default().run("work"));
    let (caller, other) = (cluster.start().await, cluster.caller("other").await);
    let record = caller.enqueue("hub", "work", "k", "").await?;
    let abort = |key| other.control_job("hub", &record.id, key, Signal::Abort);
    assert_fails!(abort(Some("wrong")).await, NotFound);
    assert_eq!(abort(Some("k")).await?, Some(JobStage::Aborted));
    caller.retry_job("hub", &record, false).await?;
    cluster.restart_hub().await;
    let record = cluster.record("k").await;
    assert_eq!(record.aborted_by, Some(AppId::new("other")?));
    assert_eq!(record.retried_by, Some(AppId::new("caller")?));
    Ok(())
}

async fn a_worker_counts_the_results_that_it_discards(cluster: &mut Cluster) -> Outcome {
    let (_caller, _job, attempt) = cluster.running().await;
    cluster.crash("hub").await;
    attempt.succeed("done");
    pass(1).await;
    let worker = cluster.app("a");
    worker.drain(secs(5)).await;
    assert_eq!(worker.health("a").await?.discarded_results, 1);
    Ok(())
}

async fn apps_without_a_credential_evict_the_oldest_result(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_result_bytes = 3500;
    cluster.hub().await;
    cluster.worker("a").await;
    for (key, size) in [
        ("first", 1000),
        ("second", 1000),
        ("third", 1000),
        ("new", 2000),
    ] {
        cluster
            .caller(key)
            .await
            .enqueue("hub", "work", key, "")
            .await?;
        cluster.attempt(1).await.succeed(&"x".repeat(size));
    }
    pass(1).await;
    let page = cluster
        .app("hub")
        .job_history("hub", &nacp::hub::JobQuery::default())
        .await?;
    let keys: Vec<_> = page.jobs.into_iter().filter_map(|job| job.key).collect();
    assert_eq!(keys, ["new", "third"]);
    Ok(())
}
