//! Starts that a hub commits ahead (specification, 16.3.14 and 16.3.15).

use std::collections::BTreeMap;

use nacp_jobs::AttemptEnd;

use super::{WORKER, dispatched, with_hub};
use crate::history::Fact;
use crate::hub::Stored;
use crate::scenario::{Action, Boundary, Call, HUBS, JOBS, Quirk, Scenario, WORKERS, Work};
use crate::world::World;

const COUNT: usize = 40;

/// Returns workers with one slot each, and a queue of jobs that are much shorter than a write.
fn queue(workers: usize) -> Scenario {
    let mut scenario = with_hub();
    let cluster = &mut scenario.cluster;
    (cluster.workers, cluster.slots, cluster.max_write_time) = (&WORKERS[..workers], Some(1), 40);
    cluster.hub.as_mut().unwrap().config.lease = std::time::Duration::from_secs(8);
    let short = Work {
        name: JOBS[0],
        steps: 1,
        step_time: 1,
        quirk: Some(Quirk::Silent),
        ..Work::default()
    };
    scenario.works = vec![short; COUNT];
    for work in 0..COUNT {
        scenario.submit(
            1000,
            Call {
                work,
                worker: Some(HUBS[0]),

                ..dispatched()
            },
        );
    }
    scenario
}

impl World {
    fn started_calls(&self) -> Vec<usize> {
        let calls = self.history().iter().filter_map(|entry| match entry.fact {
            Fact::Started { call, .. } => Some(call),
            _ => None,
        });
        calls.collect()
    }

    /// Returns the last stored state of each job by then.
    fn stored_by(&self, at: u64) -> Vec<&Stored> {
        let jobs = self.history().iter().filter_map(|entry| match &entry.fact {
            Fact::HubStored(id, Some(job)) if entry.at <= at => Some((*id, &**job)),
            _ => None,
        });
        jobs.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    fn reserved_at(&self, at: u64) -> usize {
        self.stored_by(at)
            .iter()
            .filter(|job| job.candidates().count() > 0)
            .count()
    }

    fn attempts_ending(&self, end: AttemptEnd) -> usize {
        let attempts = self
            .stored_by(u64::MAX)
            .into_iter()
            .flat_map(|job| &job.attempts);
        attempts.filter(|it| it.end == Some(end)).count()
    }

    fn writes_for_jobs(&self) -> usize {
        let period = 1000..self.finished(COUNT - 1).0;
        let entries = self.history().iter().filter(|it| period.contains(&it.at));
        entries
            .filter(|it| matches!(it.fact, Fact::Written { .. }))
            .count()
    }
}

/// Returns a queue whose sixth job takes 5 s.
fn held_up() -> Scenario {
    let mut scenario = queue(1);
    scenario.works[5].step_time = 5000;
    scenario
}

#[test]
fn short_jobs_on_one_slot_share_commits_and_keep_their_order() {
    let world = queue(1).run();
    assert_eq!(world.started_calls(), Vec::from_iter(0..COUNT));
    assert_eq!(world.writes_for_jobs(), 13);
}

#[test]
fn a_name_with_a_limit_commits_each_start_after_the_previous_outcome() {
    let mut scenario = queue(1);
    scenario.cluster.hub.as_mut().unwrap().config.jobs[0].concurrency = Some(1);
    let world = scenario.run();
    assert_eq!(
        (1000..3000)
            .step_by(10)
            .map(|at| world.reserved_at(at))
            .max(),
        Some(0)
    );
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_write_runs_no_job_twice_and_costs_no_loss() {
    for workers in [1, 3] {
        for boundary in [
            Boundary::BeforeCommit,
            Boundary::AfterCommit,
            Boundary::AfterReport,
        ] {
            for skip in 2..10 {
                let mut scenario = queue(workers);
                scenario.at(
                    999,
                    HUBS[0],
                    Action::CrashAtWrite {
                        skip,
                        boundary,
                        time: 100,
                    },
                );
                let world = scenario.run();
                let mut calls = world.started_calls();
                if workers > 1 {
                    calls.sort_unstable();
                }
                assert_eq!(
                    calls,
                    Vec::from_iter(0..COUNT),
                    "{workers} {boundary:?} {skip}"
                );
                assert_eq!(world.attempts_ending(AttemptEnd::Succeeded), COUNT);
                assert!(world.stored_by(u64::MAX).iter().all(|job| job.losses == 0));
            }
        }
    }
}

#[test]
fn a_reservation_that_is_not_used_is_withdrawn_and_leaves_no_history() {
    let mut scenario = held_up();
    scenario.at(4000, HUBS[0], Action::Crash { time: 100 });
    let world = scenario.run();
    assert_eq!([1500, 3999].map(|at| world.reserved_at(at)), [16, 0]);
    assert_eq!(world.attempts_ending(AttemptEnd::HandedOver), 0);
}

#[test]
fn only_a_crash_costs_the_reserved_jobs_an_attempt_number() {
    for (action, expected) in [
        (Action::Drain { time: 100 }, 0),
        (Action::Crash { time: 100 }, 16),
    ] {
        let mut scenario = held_up();
        scenario.at(1500, HUBS[0], action);
        let world = scenario.run();
        assert_eq!(world.started_calls(), Vec::from_iter(0..COUNT));
        assert_eq!(world.attempts_ending(AttemptEnd::HandedOver), expected);
    }
}

#[test]
fn a_worker_that_dies_with_the_hub_loses_only_the_attempt_that_it_is_known_to_have() {
    let mut scenario = held_up();
    scenario.at(1500, HUBS[0], Action::Crash { time: 100 });
    scenario.at(1500, WORKER, Action::Crash { time: 12_000 });
    let world = scenario.run();
    let ends = [
        AttemptEnd::Lost,
        AttemptEnd::HandedOver,
        AttemptEnd::Succeeded,
    ];
    assert_eq!(ends.map(|end| world.attempts_ending(end)), [1, 16, COUNT]);
}

#[test]
fn a_hub_that_was_frozen_starts_no_job_before_a_commit() {
    let mut scenario = held_up();
    scenario.works[5].step_time = 1000;
    scenario.at(1500, HUBS[0], Action::StallWrites { time: 3000 });
    // This write keeps the hub from withdrawing the reservations.
    scenario.at(1510, HUBS[0], Action::Steer { nth: 30 });
    scenario.at(1600, HUBS[0], Action::Suspend { time: 2000 });
    let world = scenario.run();
    let stalled = world
        .history()
        .iter()
        .filter(|it| (1500..4500).contains(&it.at));
    let starts = stalled.filter(|it| matches!(it.fact, Fact::Started { .. }));
    assert_eq!((world.reserved_at(4499), starts.count()), (16, 0));
}
