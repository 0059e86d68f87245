//! Recurring jobs (specification, 16.7.9).

use std::assert_matches;
use std::time::{Duration, UNIX_EPOCH};

use nacp::auth::Allowed;
use nacp::hub::{HubSchedule, JobQuery, Recurrence, ScheduleInfo};
use nacp::{AppId, NApp, Payload, StartError};
use nacp_test_support::logs::{assert_logged, capture};

use crate::cluster::{Attempt, Cluster, Outcome, pass, secs};
use crate::database::Mode;

in_each_topology! {
    a_tick_is_skipped_and_counted_while_the_previous_job_is_unfinished,
    missed_ticks_are_made_up_once,
    a_job_that_has_finished_without_its_hub_costs_no_tick,
    a_caller_cannot_cancel_a_tick_by_taking_its_key,
    a_tick_is_not_repeated_after_its_job_has_expired,
    a_tick_waits_for_room_in_the_queue,
    reloading_keeps_unchanged_schedules_and_refuses_invalid_ones,
    a_paused_schedule_stays_paused_and_makes_nothing_up,
    an_extra_run_overlaps_no_other_and_needs_permissions,
    a_doubtful_expression_is_logged_by_a_start_and_a_reload,
}

const MINUTE: u64 = 60_000;

fn every(id: &str, seconds: u64) -> HubSchedule {
    let mut schedule = HubSchedule::new(id, "work", Recurrence::every(secs(seconds)).unwrap());
    schedule.argument = Payload::new(id).unwrap();
    schedule
}

/// Starts a hub with a tick each minute, and returns the attempt of the first one and its time.
async fn first_tick(cluster: &mut Cluster) -> (Attempt, u64) {
    cluster.config.schedules = vec![every("s", 60)];
    cluster.hub().await;
    cluster.worker_with("a", |builder| builder.at_most(8)).await;
    let attempt = cluster.attempt(62).await;
    (attempt, info(cluster).await.last_at.unwrap())
}

async fn info(cluster: &Cluster) -> ScheduleInfo {
    let queues = cluster.app("hub").queues("hub").await.unwrap();
    queues
        .into_iter()
        .flat_map(|it| it.schedules)
        .next()
        .unwrap()
}

async fn jobs(cluster: &Cluster) -> usize {
    let page = cluster
        .app("hub")
        .job_history("hub", &JobQuery::default())
        .await;
    page.unwrap().jobs.len()
}

async fn a_tick_is_skipped_and_counted_while_the_previous_job_is_unfinished(
    cluster: &mut Cluster,
) -> Outcome {
    let (attempt, first) = first_tick(cluster).await;
    assert_eq!((&*attempt.argument, first % MINUTE), ("s", 0));
    cluster.no_attempt(90).await;
    cluster.restart_hub().await;
    cluster.no_attempt(60).await;
    attempt.fail("a failure ends it too");
    let _next = cluster.attempt(31).await;
    let info = info(cluster).await;
    assert_eq!(
        (&*info.recurrence, info.skipped, info.last_at, info.next_at),
        (
            "every 1m",
            2,
            Some(first + 3 * MINUTE),
            Some(first + 4 * MINUTE)
        )
    );
    Ok(())
}

async fn missed_ticks_are_made_up_once(cluster: &mut Cluster) -> Outcome {
    let (attempt, first) = first_tick(cluster).await;
    attempt.succeed("done");
    pass(1).await;
    cluster.crash("hub").await;
    pass(605).await;
    cluster.hub().await;
    cluster.attempt(10).await.succeed("done");
    assert_eq!(info(cluster).await.last_at, Some(first + 10 * MINUTE));
    cluster.restart_hub().await;
    cluster.no_attempt(30).await;
    assert_eq!((jobs(cluster).await, info(cluster).await.skipped), (2, 0));
    Ok(())
}

async fn a_tick_is_not_repeated_after_its_job_has_expired(cluster: &mut Cluster) -> Outcome {
    cluster.config.keep_results = secs(1);
    let (attempt, first) = first_tick(cluster).await;
    attempt.succeed("done");
    pass(5).await;
    assert_eq!(jobs(cluster).await, 0);
    cluster.restart_hub().await;
    cluster.no_attempt(45).await;
    // The write of the next tick is committed, but the hub never learns that.
    cluster.database.set(Mode::LosesReplies);
    pass(20).await;
    cluster.crash("hub").await;
    cluster.database.set(Mode::Healthy);
    cluster.hub().await;
    cluster.attempt(10).await.succeed("done");
    cluster.no_attempt(30).await;
    assert_eq!(info(cluster).await.last_at, Some(first + MINUTE));
    Ok(())
}

async fn a_tick_waits_for_room_in_the_queue(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_jobs = 1;
    let (attempt, first) = first_tick(cluster).await;
    attempt.succeed("done");
    pass(1).await;
    cluster
        .app("hub")
        .enqueue("hub", "work", "k", "filler")
        .await?;
    let filler = cluster.attempt(1).await;
    cluster.no_attempt(200).await;
    filler.succeed("done");
    assert_eq!(cluster.attempt(2).await.argument, "s");
    assert_eq!(info(cluster).await.last_at, Some(first + 3 * MINUTE));
    Ok(())
}

async fn a_doubtful_expression_is_logged_by_a_start_and_a_reload(cluster: &mut Cluster) -> Outcome {
    capture();
    let schedules = |id| {
        let cron = Recurrence::cron("0 3 * * * *", "UTC").unwrap();
        vec![HubSchedule::new(id, "work", cron)]
    };
    cluster.config.schedules = schedules("first");
    cluster.hub().await;
    assert_logged(&["first", "the first of six fields"]);
    cluster.app("hub").set_schedules(schedules("second"))?;
    assert_logged(&["second", "the first of six fields"]);
    Ok(())
}

async fn reloading_keeps_unchanged_schedules_and_refuses_invalid_ones(
    cluster: &mut Cluster,
) -> Outcome {
    let (_running, _) = first_tick(cluster).await;
    let hub = cluster.app("hub");
    let mut unknown = every("new", 60);
    unknown.job = "typo".to_owned();
    for (schedules, expected) in [
        (
            vec![unknown.clone()],
            "schedule `new`: the hub has no job named `typo`",
        ),
        (
            vec![every("s", 1), every("s", 2)],
            "schedule `s`: two schedules have this id",
        ),
    ] {
        assert_eq!(
            hub.set_schedules(schedules).unwrap_err().to_string(),
            expected
        );
    }
    pass(5).await;
    hub.set_schedules(vec![every("s", 60), every("t", 60)])?;
    cluster.no_attempt(45).await;
    cluster.attempt(15).await.succeed("done");
    cluster.no_attempt(5).await;
    assert_eq!((jobs(cluster).await, info(cluster).await.skipped), (2, 1));
    hub.set_schedules(Vec::new())?;
    cluster.no_attempt(300).await;
    assert_eq!(cluster.database.get(b"HSs"), None);

    cluster.config.schedules = vec![unknown];
    let builder = NApp::builder("hub").hub(cluster.database.standby(), cluster.config.clone());
    assert_matches!(builder.start().await, Err(StartError::Schedule(_)));
    Ok(())
}

async fn a_job_that_has_finished_without_its_hub_costs_no_tick(cluster: &mut Cluster) -> Outcome {
    let (attempt, first) = first_tick(cluster).await;
    cluster.crash("hub").await;
    attempt.succeed("done");
    pass(65).await;
    cluster.hub().await;
    let _next = cluster.attempt(20).await;
    let info = info(cluster).await;
    assert_eq!((info.last_at, info.skipped), (Some(first + MINUTE), 0));
    Ok(())
}

async fn a_caller_cannot_cancel_a_tick_by_taking_its_key(cluster: &mut Cluster) -> Outcome {
    let (attempt, first) = first_tick(cluster).await;
    attempt.succeed("done");
    let next = UNIX_EPOCH + Duration::from_millis(first + MINUTE);
    let key = format!("s@{}", humantime::format_rfc3339(next));
    let caller = cluster.caller("caller").await;
    caller.enqueue("hub", "work", &key, "taken").await?;
    cluster.attempt(10).await.succeed("done");
    let tick = cluster.attempt(60).await;
    assert_eq!(tick.key().unwrap().split_once('+').unwrap().0, key);
    assert_eq!(tick.argument, "s");
    Ok(())
}

async fn a_paused_schedule_stays_paused_and_makes_nothing_up(cluster: &mut Cluster) -> Outcome {
    let (attempt, first) = first_tick(cluster).await;
    attempt.succeed("done");
    let operator = cluster.caller("operator").await;
    operator.set_schedule_paused("hub", "s", true).await?;
    cluster.restart_hub().await;
    cluster.no_attempt(150).await;
    let paused = info(cluster).await;
    assert_eq!((paused.is_paused, paused.next_at), (true, None));
    operator.set_schedule_paused("hub", "s", false).await?;
    cluster.no_attempt(25).await;
    let _next = cluster.attempt(10).await;
    let resumed = info(cluster).await;
    assert_eq!(
        (resumed.skipped, resumed.last_at),
        (0, Some(first + 3 * MINUTE))
    );
    Ok(())
}

async fn an_extra_run_overlaps_no_other_and_needs_permissions(cluster: &mut Cluster) -> Outcome {
    cluster
        .grants
        .set(AppId::new("runner")?, Allowed::default().run("work"));
    cluster
        .grants
        .set(AppId::new("steerer")?, Allowed::default().steer("work"));
    let (attempt, _) = first_tick(cluster).await;
    let operator = cluster.caller("operator").await;
    assert_fails!(operator.start_schedule("hub", "s").await, Refused);
    assert_fails!(operator.start_schedule("hub", "other").await, NotFound);
    attempt.succeed("done");
    let (runner, steerer) = (
        cluster.caller("runner").await,
        cluster.caller("steerer").await,
    );
    for refused in [
        runner.set_schedule_paused("hub", "s", true).await,
        runner.start_schedule("hub", "s").await.map(drop),
        steerer.start_schedule("hub", "s").await.map(drop),
    ] {
        assert_eq!(refused.unwrap_err().why(), Some("forbidden"));
    }
    let key = operator.start_schedule("hub", "s").await?.key.unwrap();
    assert!(key.starts_with("s@") && key.ends_with("Z+extra"), "{key}");
    let extra = cluster.attempt(1).await;
    assert_eq!(extra.argument, "s");
    cluster.restart_hub().await;
    cluster.no_attempt(70).await;
    assert_eq!(info(cluster).await.skipped, 1);
    Ok(())
}
