//! What operators do to a hub's store (specification, 16.5).

use std::collections::BTreeSet;

use nacp::hub::JobStage;
use nacp::jobs::Signal;
use nacp::{NApp, StartError};

use crate::cluster::{Cluster, Outcome, join, pass, submit, waits, within};
use crate::database::Mode;

in_each_topology! {
    a_hub_stops_when_its_store_has_lost_a_result,
    a_hub_stops_when_its_store_has_lost_an_argument,
    a_value_that_is_missing_at_the_start_fails_no_job,
    a_restored_backup_loses_only_the_later_writes,
    a_store_refuses_a_hub_with_another_name_unless_it_is_renamed,
    an_idle_hub_shows_that_its_store_is_down,
    few_submissions_rewrite_the_metadata,
}

async fn a_hub_stops_when_its_store_has_lost_a_result(cluster: &mut Cluster) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    let restore = cluster.database.back_up();
    attempt.succeed("lost");
    assert_eq!(join(&caller, "k").await?, "lost");
    pass(1).await;
    restore();
    let mut joined = caller.join("hub", "work", "k").await?;
    within(1, cluster.app("hub").fenced()).await;
    cluster.restart_hub().await;
    let attempt = cluster.attempt(10).await;
    assert_eq!(attempt.origin(), (2, Some(1)));
    attempt.succeed("again");
    assert_eq!(within(5, joined.response::<String>()).await?, "again");
    Ok(())
}

async fn a_hub_stops_when_its_store_has_lost_an_argument(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let restore = cluster.database.back_up();
    let mut job = submit(&caller, "k").await;
    pass(1).await;
    restore();
    cluster.worker("a").await;
    within(1, cluster.app("hub").fenced()).await;
    waits(5, job.response::<String>()).await;
    Ok(())
}

async fn a_value_that_is_missing_at_the_start_fails_no_job(cluster: &mut Cluster) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    attempt.succeed("done");
    assert_eq!(join(&caller, "k").await?, "done");
    cluster.crash("a").await;
    let mut job = submit(&caller, "second").await;
    cluster.crash("hub").await;
    let restore = cluster.database.back_up();
    // The result of the first job, and the argument of the second.
    cluster.database.remove(b"HV\0\0\0\0\0\0\0\x01\x03");
    cluster.database.remove(b"HV\0\0\0\0\0\0\0\x02\x00");
    let hub = cluster.hub().await;
    cluster.worker("b").await;
    cluster.no_attempt(60).await;
    assert_fails!(join(&caller, "k").await, Expired);
    let record = cluster.record("second").await;
    let error = "the hub's stored Argument entry is missing or damaged";
    assert_eq!(
        (
            record.stage,
            record.attempts.last().unwrap().error.as_deref()
        ),
        (JobStage::Paused, Some(error))
    );
    restore();
    hub.steer("hub", &record.id, Signal::Resume).await?;
    cluster.attempt(1).await.succeed("whole");
    assert_eq!(within(1, job.response::<String>()).await?, "whole");
    Ok(())
}

async fn a_restored_backup_loses_only_the_later_writes(cluster: &mut Cluster) -> Outcome {
    let (caller, mut job, attempt) = cluster.running().await;
    let restore = cluster.database.back_up();
    cluster.worker("b").await;
    let mut later = submit(&caller, "later").await;
    let lost = cluster.attempt(1).await;
    lost.checkpoint(&7).await?;
    cluster.crash("hub").await;
    restore();
    cluster.hub().await;
    assert_fails!(within(10, later.response::<String>()).await, Expired);
    lost.stop().await;
    let mut new = submit(&caller, "new").await;
    let fresh = cluster.attempt(5).await;
    assert_eq!(fresh.origin(), (1, None));
    fresh.succeed("new");
    attempt.succeed("kept");
    assert_eq!(within(5, new.response::<String>()).await?, "new");
    assert_eq!(within(5, job.response::<String>()).await?, "kept");
    Ok(())
}

async fn start_as(cluster: &Cluster, name: &str) -> Result<NApp, StartError> {
    let builder = NApp::builder(name).hub(cluster.database.open(), cluster.config.clone());
    builder.start().await
}

async fn a_store_refuses_a_hub_with_another_name_unless_it_is_renamed(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    let _job = submit(&caller, "k").await;
    cluster.crash("hub").await;
    for renamed_from in [None, Some("other")] {
        cluster.config.renamed_from = renamed_from.map(str::to_owned);
        let Err(StartError::Jobs(error)) = start_as(cluster, "mail").await else {
            panic!("the store is not refused");
        };
        assert!(
            error
                .to_string()
                .starts_with("the store belongs to the hub `hub`")
        );
    }
    cluster.config.renamed_from = Some("hub".to_owned());
    start_as(cluster, "mail").await?;
    pass(1).await;
    cluster.config.renamed_from = None;
    let renamed = start_as(cluster, "mail").await?;
    assert_eq!(
        renamed
            .queues("mail")
            .await?
            .iter()
            .map(|it| it.queued)
            .sum::<u64>(),
        1
    );
    assert!(start_as(cluster, "hub").await.is_err());
    Ok(())
}

async fn an_idle_hub_shows_that_its_store_is_down(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    for (mode, error) in [
        (Mode::Down, Some("the database is down")),
        (Mode::Healthy, None),
    ] {
        cluster.database.set(mode);
        pass(3).await;
        assert_eq!(caller.health("hub").await?.store_error.as_deref(), error);
    }
    Ok(())
}

async fn few_submissions_rewrite_the_metadata(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let mut versions = BTreeSet::new();
    for key in 0..100 {
        caller.enqueue("hub", "work", &key.to_string(), "").await?;
        versions.insert(cluster.database.get(b"HM"));
    }
    assert_eq!(versions.len(), 16);
    cluster.restart_hub().await;
    caller.enqueue("hub", "work", "later", "").await?;
    assert_eq!(
        caller
            .queues("hub")
            .await?
            .iter()
            .map(|it| it.queued)
            .sum::<u64>(),
        101
    );
    Ok(())
}
