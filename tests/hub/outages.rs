//! The hub, its store or its gateway is unavailable.

use nacp::hub::{AttemptEnd, BulkAction, JobQuery, JobSelection, JobStage};

use crate::cluster::{Cluster, Outcome, join, pass, result, secs, send, waits, within};
use crate::database::Mode;

in_each_topology! {
    nothing_is_confirmed_before_it_is_committed,
    the_abort_of_a_job_without_a_key_waits_for_its_commit,
    a_failing_store_refuses_new_jobs_and_loses_nothing,
    writes_whose_replies_were_lost_take_effect_once_across_a_restart,
    workers_continue_without_the_hub_and_checkpoints_wait,
    a_result_waits_at_the_worker_through_a_long_outage,
    a_lease_starts_afresh_after_a_restart,
}

async fn nothing_is_confirmed_before_it_is_committed(cluster: &mut Cluster) -> Outcome {
    let (caller, mut job, attempt) = cluster.running().await;
    cluster.worker("b").await;
    cluster.database.set(Mode::Stalled);
    let second = send(&caller, "second").await;
    let mut checkpoint = Box::pin(attempt.checkpoint(&2));
    tokio::join!(
        waits(60, second.accepted()),
        waits(60, &mut checkpoint),
        cluster.no_attempt(60)
    );
    cluster.database.set(Mode::Healthy);
    within(1, checkpoint).await?;
    within(1, second.accepted()).await?;

    cluster.database.set(Mode::Stalled);
    attempt.succeed("done");
    tokio::join!(waits(60, job.next()), waits(60, second.abort()));
    cluster.crash("hub").await;
    cluster.database.set(Mode::Healthy);
    cluster.hub().await;
    assert_eq!(result(job).await?, "done");
    assert_eq!(cluster.ends("k").await, [AttemptEnd::Succeeded]);
    Ok(())
}

async fn the_abort_of_a_job_without_a_key_waits_for_its_commit(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let named = caller.run("hub", "work", "named").await?;
    for job in [named, caller.run_any::<()>("work", "any").start()?] {
        within(5, job.accepted()).await?;
        cluster.database.set(Mode::Stalled);
        let mut abort = Box::pin(job.abort());
        waits(60, &mut abort).await;
        cluster.database.set(Mode::Healthy);
        within(1, abort).await?;
    }
    Ok(())
}

async fn a_failing_store_refuses_new_jobs_and_loses_nothing(cluster: &mut Cluster) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    for mode in [Mode::Down, Mode::LosesReplies] {
        cluster.database.set(mode);
        attempt.log("line\n");
        let mut checkpoint = Box::pin(attempt.checkpoint(&2));
        waits(60, &mut checkpoint).await;
        assert!(caller.health("hub").await?.store_error.is_some());
        assert_fails!(result(send(&caller, "refused").await).await, Refused);
        cluster.database.set(Mode::Healthy);
        within(6, checkpoint).await?;
        assert_eq!(caller.health("hub").await?.store_error, None);
    }
    cluster.crash("a").await;
    cluster.restart_hub().await;
    cluster.worker("a").await;
    assert_eq!(cluster.attempt(5).await.origin(), (2, Some(2)));
    assert_eq!(
        caller
            .job_log("hub", &cluster.record("k").await, 0)
            .await?
            .text,
        "line\nline\n"
    );
    assert_fails!(join(&caller, "refused").await, NotFound);
    Ok(())
}

async fn writes_whose_replies_were_lost_take_effect_once_across_a_restart(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    cluster.database.set(Mode::LosesReplies);
    let second = send(&caller, "second").await;
    attempt.log("line\n");
    waits(10, second.accepted()).await;
    cluster.crash("hub").await;
    cluster.database.set(Mode::Healthy);
    cluster.hub().await;
    attempt.succeed("done");
    cluster.attempt(5).await.succeed("second");
    assert_eq!(result(second).await?, "second");
    assert_eq!(
        caller
            .job_log("hub", &cluster.record("k").await, 0)
            .await?
            .text,
        "line\n"
    );
    cluster.no_attempt(60).await;
    Ok(())
}

async fn workers_continue_without_the_hub_and_checkpoints_wait(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    cluster.worker("b").await;
    for is_graceful in [false, true] {
        if is_graceful {
            within(5, cluster.app("hub").drain(secs(60))).await;
        }
        cluster.crash("hub").await;
        let mut checkpoint = Box::pin(attempt.checkpoint(&2));
        waits(300, &mut checkpoint).await;
        attempt.check()?;
        cluster.hub().await;
        within(5, checkpoint).await?;
        cluster.no_attempt(60).await;
    }
    attempt.succeed("done");
    assert_eq!(result(job).await?, "done");
    Ok(())
}

async fn a_result_waits_at_the_worker_through_a_long_outage(cluster: &mut Cluster) -> Outcome {
    let (caller, _job, attempt) = cluster.running().await;
    cluster.crash("hub").await;
    attempt.succeed("done");
    pass(3600).await;
    cluster.hub().await;
    cluster.no_attempt(60).await;
    assert_eq!(join(&caller, "k").await?, "done");
    Ok(())
}

async fn a_lease_starts_afresh_after_a_restart(cluster: &mut Cluster) -> Outcome {
    let (_caller, _job, _lost) = cluster.running().await;
    cluster.worker("b").await;
    cluster.crash("a").await;
    cluster.no_attempt(25).await;
    cluster.restart_hub().await;
    cluster.no_attempt(29).await;
    assert_eq!(cluster.attempt(10).await.origin(), (2, Some(1)));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn leases_do_not_expire_while_the_gateway_is_down() -> Outcome {
    Cluster::test(true, async |cluster| {
        let (_caller, job, attempt) = cluster.running().await;
        cluster.worker("b").await;
        for restarts_hub in [false, true] {
            cluster.crash("gateway").await;
            if restarts_hub {
                cluster.restart_hub().await;
            }
            pass(300).await;
            cluster.gateway().await;
            cluster.no_attempt(60).await;
        }
        attempt.succeed("done");
        assert_eq!(result(job).await?, "done");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn idle_workers_and_callers_move_from_a_silent_hub_to_its_standby() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.target = "hub@hub,standby";
        let (_caller, mut job, attempt) = cluster.running().await;
        let standby = cluster
            .builder("hub", "standby")
            .rights(cluster.grants.clone());
        let mut standby = Box::pin(
            standby
                .hub(cluster.database.standby(), cluster.config.clone())
                .start(),
        );
        waits(60, &mut standby).await;
        cluster.network.mute("hub");
        cluster.database.take_over();
        let _standby = within(1, standby).await?;
        within(10, cluster.app("hub").fenced()).await;
        cluster.worker("b").await;
        cluster.no_attempt(60).await;
        attempt.succeed("done");
        assert_eq!(within(30, job.response::<String>()).await?, "done");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_waiting_caller_is_at_the_standby_20_s_after_its_hub_froze() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.target = "hub@hub,standby";
        let (_caller, mut job, attempt) = cluster.running().await;
        pass(1).await;
        cluster.network.mute("hub");
        let standby = cluster.builder("hub", "standby");
        let standby = standby.rights(cluster.grants.clone());
        let standby = standby.hub(cluster.database.open(), cluster.config.clone());
        let _standby = standby.start().await?;
        attempt.succeed("done");
        assert_eq!(within(20, job.response::<String>()).await?, "done");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_standby_replaces_a_silent_hub_at_the_gateway() -> Outcome {
    Cluster::test(true, async |cluster| {
        let (_caller, job, attempt) = cluster.running().await;
        cluster.worker("b").await;
        cluster.network.mute("hub");
        let standby = cluster
            .builder("hub", "standby")
            .rights(cluster.grants.clone());
        let standby = standby
            .hub(cluster.database.open(), cluster.config.clone())
            .start()
            .await?;
        within(5, standby.connect(cluster.target).keep_trying()).await?;
        within(1, attempt.checkpoint(&2)).await?;
        cluster.no_attempt(60).await;
        attempt.succeed("done");
        assert_eq!(result(job).await?, "done");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_terminated_hub_releases_its_store_while_a_handle_remains() -> Outcome {
    let folder = tempfile::tempdir()?;
    let open = || nacp::store::JobStore::open(folder.path().join("jobs.redb"));
    let hub = nacp::NApp::builder("hub")
        .hub(open()?, nacp::hub::HubConfig::new(["work"]))
        .start()
        .await?;
    hub.enqueue("hub", "work", "k", "k").await?;
    assert_eq!(open().unwrap_err().kind, nacp::store::OpenErrorKind::Locked);
    hub.terminate().await;
    open()?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn results_and_logs_are_served_while_writes_fail_unless_reads_fail_too() -> Outcome {
    Cluster::test(false, async |cluster| {
        let (caller, job, attempt) = cluster.running().await;
        attempt.log("line\n");
        attempt.succeed("done");
        result(job).await?;
        let (record, mut query) = (cluster.record("k").await, JobQuery::default());
        query.key = Some("k".to_owned());
        cluster.database.set(Mode::Holds(0));
        let unstored = send(&caller, "unstored").await;
        waits(10, unstored.accepted()).await;
        assert!(caller.health("hub").await?.store_error.is_some());
        let page = within(1, caller.job_results("hub", &query)).await?;
        let [exported] = page.jobs.try_into().unwrap();
        assert_eq!(exported.record.stage, JobStage::Succeeded);
        assert_eq!(exported.argument.unwrap().decode::<String>()?, "k");
        let log = within(1, caller.job_log("hub", &record, 0)).await?;
        assert_eq!(log.text, "line\n");

        cluster.database.set(Mode::Down);
        assert_fails!(within(6, caller.job_results("hub", &query)).await, Refused);
        assert_fails!(within(6, caller.job_log("hub", &record, 0)).await, Refused);
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn brief_failures_of_the_store_suspend_a_timeout_and_do_not_restart_it() -> Outcome {
    for mode in [Mode::Unreadable, Mode::Holds(0)] {
        Cluster::test(false, async |cluster| {
            cluster.config.jobs[0].attempt_timeout = Some(secs(9));
            let (caller, _job, attempt) = cluster.running().await;
            for key in ["1", "2", "3", "4"] {
                pass(2).await;
                cluster.database.set(mode);
                let mut write_and_read = Box::pin(async {
                    caller.enqueue("hub", "other", key, key).await?;
                    caller.job_results("hub", &JobQuery::default()).await
                });
                waits(1, &mut write_and_read).await;
                cluster.database.set(Mode::Healthy);
                within(5, write_and_read).await?;
            }
            // The store has worked for 8 s.
            attempt.check()?;
            within(2, attempt.interrupted()).await;
            attempt.stop().await;
            assert_fails!(join(&caller, "k").await, Failed);
            assert_eq!(cluster.ends("k").await, [AttemptEnd::TimedOut]);
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn reserved_jobs_are_queued_after_a_crash_and_can_be_aborted_as_such() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        for key in ["quick", "running", "x", "y"] {
            caller.enqueue("hub", "work", key, key).await?;
        }
        // `Cluster::worker` lets time pass, which would make the first attempt a slow one.
        caller.set_queue_paused("hub", "work", true).await?;
        cluster.worker("a").await;
        caller.set_queue_paused("hub", "work", false).await?;
        cluster.attempt(1).await.succeed("done");
        let running = cluster.attempt(1).await;
        within(1, running.checkpoint(&1)).await?;
        cluster.crash("hub").await;
        cluster.crash("a").await;
        let hub = cluster.hub().await;

        let queues = hub.queues("hub").await?;
        let work = queues.iter().find(|it| it.name == "work").unwrap();
        assert_eq!([work.queued, work.running], [2, 1]);
        let mut query = JobQuery::default();
        query.stages = vec![JobStage::Queued];
        let listed = hub.job_history("hub", &query).await?.jobs;
        let listed: Vec<_> = listed
            .iter()
            .map(|it| (it.stage, it.attempts.len()))
            .collect();
        assert_eq!(listed, [(JobStage::Queued, 0); 2]);
        let mut abort = JobSelection::new(&query, BulkAction::Abort);
        within(1, hub.apply_selection("hub", &mut abort)).await?;
        assert_eq!(abort.applied(), 2);
        // A job that was not reserved would have ended at once.
        assert!(!cluster.record("x").await.stage.is_finished());

        cluster.worker("a").await;
        let resumed = cluster.attempt(5).await;
        assert_eq!(resumed.argument, "running");
        resumed.succeed("done");
        cluster.no_attempt(60).await;
        for key in ["x", "y"] {
            assert_eq!(cluster.record(key).await.stage, JobStage::Aborted);
        }
        Ok(())
    })
    .await
}
