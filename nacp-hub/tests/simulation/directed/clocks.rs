//! Retention, queue order and ticks when the wall clock steps (specification, 15.4.6 and 16.7.9).

use std::collections::BTreeMap;
use std::time::Duration;

use nacp_hub::{HubJob, HubSchedule, Recurrence};
use nacp_jobs::BulkAction;

use super::{WORKER, cluster, direct, join, with_hub, work};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, Call, HUBS, TICK};
use crate::world::World;

const DAY: i64 = 86_400;

#[test]
fn a_step_neither_shortens_nor_extends_retention() {
    for (seconds, restarts) in [(DAY, false), (-DAY, false), (DAY, true), (-DAY, true)] {
        let mut scenario = cluster(1);
        scenario.at(1000, WORKER, Action::StepClock { seconds });
        if restarts {
            scenario.at(2000, WORKER, Action::Crash { time: 100 });
        }
        // The first run ends at 501.
        for at in [100, 20_499, 20_501] {
            scenario.submit(at, direct());
        }
        let world = scenario.run();
        assert_eq!(
            [world.reply(1), world.reply(2)],
            [world.result(0), world.result(1)],
            "{seconds} {restarts}"
        );
    }
}

#[test]
fn after_a_step_during_downtime_an_outcome_can_be_joined_for_one_period() {
    for seconds in [DAY, -DAY] {
        let mut scenario = cluster(1);
        scenario.submit(100, direct());
        scenario.at(1000, WORKER, Action::Crash { time: 1000 });
        scenario.at(1500, WORKER, Action::StepClock { seconds });
        scenario.submit(21_998, join());
        scenario.submit(22_000, join());
        let world = scenario.run();
        assert_eq!(
            [world.reply(1), world.reply(2)],
            [world.result(0), Reply::error("not-found")]
        );
    }
}

#[test]
fn an_outcome_expires_after_one_period_of_running_time_between_crashes() {
    for seconds in [0, DAY, -DAY] {
        for mut scenario in [cluster(1), with_hub()] {
            let owner = scenario.cluster.hubs().first().copied().unwrap_or(WORKER);
            let worker = Some(owner);
            scenario.submit(100, Call { worker, ..direct() });
            // Each boot lasts 5.5 s, of which 5 s are saved. The fifth has nothing left of the 20 s.
            for boot in 0..5 {
                let at = 1000 + boot * 10_000;
                scenario.at(at, owner, Action::Crash { time: 4500 });
                scenario.at(at + 1, owner, Action::StepClock { seconds });
                scenario.submit(at + 9000, Call { worker, ..join() });
            }
            let world = scenario.run();
            assert_eq!(
                [world.reply(4), world.reply(5)],
                [world.result(0), Reply::error("not-found")],
                "{owner} {seconds}"
            );
        }
    }
}

#[test]
fn jobs_are_restored_in_submission_order_although_the_clock_went_back() {
    let mut scenario = cluster(1);
    (scenario.cluster.slots, scenario.works) = (Some(1), vec![work(2), work(1), work(0)]);
    for (work, at) in [100, 110, 120].into_iter().enumerate() {
        scenario.submit(at, Call { work, ..direct() });
        scenario.at(at + 5, WORKER, Action::StepClock { seconds: -DAY });
    }
    scenario.at(150, WORKER, Action::Crash { time: 100 });
    let world = scenario.run();
    assert_eq!(
        [0, 1, 2].map(|call| world.reply(call)),
        [1, 2, 3].map(|run| world.result(run))
    );
}

#[test]
fn a_tick_whose_job_has_expired_is_not_repeated_when_a_wrong_clock_is_corrected() {
    let mut scenario = with_hub();
    let config = &mut scenario.cluster.hub.as_mut().unwrap().config;
    let monthly = Recurrence::every(Duration::from_secs(30 * DAY as u64)).unwrap();
    config.jobs.push(HubJob::new(TICK));
    config.schedules.push(HubSchedule::new("s", TICK, monthly));
    let (name, action) = (TICK, BulkAction::Abort);
    scenario.at(9000, HUBS[0], Action::Select { name, action });
    for (at, days) in [(1000, 30), (40_000, -100), (50_000, 100), (60_000, 30)] {
        let seconds = days * DAY;
        scenario.at(at, HUBS[0], Action::StepClock { seconds });
    }
    let mut world = World::new(scenario);
    world.run_until(70_000);
    let jobs = world.history().iter().filter_map(|it| match &it.fact {
        Fact::HubStored(id, Some(job)) => Some((id, &job.key)),
        _ => None,
    });
    let keys: Vec<_> = BTreeMap::from_iter(jobs).into_values().collect();
    assert_eq!(keys.len(), 2);
    assert_ne!(keys[0], keys[1]);
}
