//! Finished jobs of which a hub keeps only stubs in memory.

use nacp::NApp;
use nacp::hub::{BulkAction, JobQuery, JobSelection, JobStage};
use nacp::jobs::Signal;

use crate::cluster::{Cluster, Outcome, join, pass, result, send, submit, waits, within};
use crate::database::Mode;
use crate::loading::copy_record;

/// A hub writes its first segment at so many finished jobs.
const FINISHED: u64 = 10_000;

/// Has the hub archive its finished jobs: restarts it with many copies of the one that finished last, and deletes those.
pub(crate) async fn archive(cluster: &mut Cluster, last: u64) -> Outcome {
    cluster.crash("hub").await;
    copy_record(cluster, last, "copy", 101..=100 + FINISHED).await;
    let (hub, mut query) = (cluster.hub().await, JobQuery::default());
    query.name = Some("copy".to_owned());
    let mut copies = JobSelection::new(&query, BulkAction::Delete);
    hub.apply_selection("hub", &mut copies).await?;
    assert_eq!(copies.applied(), FINISHED);
    assert_eq!(cluster.database.keys(b"HNS").len(), 1);
    Ok(())
}

/// Archives the success `done`, and the failure `broken`, which no caller has seen.
async fn start(cluster: &mut Cluster) -> Result<NApp, Box<dyn std::error::Error>> {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    for key in ["done", "broken"] {
        caller.enqueue("hub", "work", key, key).await?;
    }
    cluster.attempt(1).await.succeed("result");
    cluster.attempt(1).await.fail("error");
    pass(1).await;
    archive(cluster, 2).await?;
    Ok(caller)
}

#[tokio::test(start_paused = true)]
async fn the_first_segment_is_stored_at_10_000_finished_jobs() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        submit(&caller, "first").await.abort().await?;
        cluster.crash("hub").await;
        copy_record(cluster, 1, "work", 2..=FINISHED - 1).await;
        cluster.hub().await;
        assert_eq!(cluster.database.keys(b"HNS").len(), 0);
        submit(&caller, "last").await.abort().await?;
        pass(1).await;
        assert_eq!(cluster.database.keys(b"HNS").len(), 1);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn an_archived_outcome_answers_for_its_key_and_its_id() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = start(cluster).await?;
        let by_id = format!("NApp.id:{}", cluster.record("done").await.id);
        assert_eq!(join(&caller, &by_id).await?, "result");
        let other = caller.run("hub", "work", "other").key("done").await?;
        let refusal = result(other).await.unwrap_err();
        assert_eq!(
            refusal.rejection().unwrap().why.as_deref(),
            Some("key-in-use")
        );
        assert_fails!(result(send(&caller, "broken").await).await, Failed);
        cluster.no_attempt(1).await;
        // The failure has now been reported.
        cluster.restart_hub().await;
        let _job = submit(&caller, "broken").await;
        assert_eq!(cluster.attempt(1).await.origin(), (2, None));
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn while_reads_fail_callers_and_their_signals_wait_and_pages_are_refused() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = start(cluster).await?;
        cluster
            .app("hub")
            .set_queue_paused("hub", "work", true)
            .await?;
        cluster.database.set(Mode::Unreadable);
        let joined = send(&caller, "done").await;
        let replacement = caller.run("hub", "work", "other").key("broken").await?;
        replacement.pause().await?;
        waits(3, replacement.accepted()).await;
        let page = within(1, caller.job_history("hub", &JobQuery::default())).await;
        assert_eq!(
            page.unwrap_err().remote_error().unwrap(),
            "the job store is failing: a read has failed"
        );
        let abort = within(1, caller.steer("hub", &replacement.id(), Signal::Abort)).await;
        assert_eq!(
            abort.unwrap_err().remote_error().unwrap(),
            "the job store is failing: a read has failed"
        );
        within(1, caller.queues("hub")).await?;
        cluster.database.set(Mode::Healthy);
        assert_eq!(result(joined).await?, "result");
        within(1, replacement.accepted()).await?;
        assert_eq!(cluster.record("broken").await.stage, JobStage::Paused);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn an_abort_does_not_overtake_a_retry_that_waits_for_its_record() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = start(cluster).await?;
        let job = cluster.record("broken").await;
        caller.set_queue_paused("hub", "work", true).await?;
        let hub = cluster.app("hub");
        tokio::try_join!(biased; hub.retry_job("hub", &job, false), hub.steer("hub", &job.id, Signal::Abort))?;
        assert_eq!(cluster.record("broken").await.stage, JobStage::Aborted);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_segment_that_does_not_fit_is_left_to_the_next_start() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        submit(&caller, "first").await.abort().await?;
        cluster.crash("hub").await;
        copy_record(cluster, 1, "work", 2..=FINISHED).await;
        cluster.database.set(Mode::NearlyFull);
        cluster.hub().await;
        pass(2).await;
        let _job = submit(&caller, "last").await;
        assert_eq!(cluster.database.keys(b"HNS").len(), 0);
        cluster.database.set(Mode::Healthy);
        cluster.restart_hub().await;
        assert_eq!(cluster.database.keys(b"HNS").len(), 1);
        assert_fails!(join(&caller, "first").await, Aborted);
        Ok(())
    })
    .await
}
