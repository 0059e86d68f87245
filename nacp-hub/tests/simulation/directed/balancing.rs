//! Several callers that share their workers (specification, 15.5.1 and 15.5.8 to 15.5.10).

use std::assert_matches;

use super::{CALLER, WORKER, cluster, dispatched};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, CALLERS, Call, Command, Host, JOBS, Quirk, Scenario, WORKERS, Work};
use crate::world::World;

const OTHER: Host = WORKERS[1];

impl Scenario {
    /// Submits a job without a key, and returns its work.
    fn job(&mut self, at: u64, step_time: u64, call: Call) -> &mut Work {
        let work = self.works.len();
        self.works.push(Work {
            name: JOBS[0],
            steps: 1,
            step_time,
            ..Work::default()
        });
        self.submit(at, Call { work, ..call });
        &mut self.works[work]
    }
}

impl World {
    /// Returns where and when a call has started.
    fn runs_of(&self, index: usize) -> Vec<(Host, u64)> {
        let starts = self
            .history()
            .iter()
            .filter(|it| matches!(it.fact, Fact::Started { call, .. } if call == index));
        starts.map(|entry| (entry.host, entry.at)).collect()
    }

    fn sends_of(&self, index: usize) -> usize {
        self.history()
            .iter()
            .filter(|it| matches!(it.fact, Fact::Sent { call, .. } if call == index))
            .count()
    }
}

fn named(worker: Host) -> Call {
    Call {
        caller: CALLERS[1],
        worker: Some(worker),
        ..Call::default()
    }
}

fn of_service() -> Call {
    let mut call = dispatched();
    call.placement.fails_if_declined = true;
    call
}

/// Two workers have one slot each, which calls 0 and 1 hold until these times. Call 2 waits at the first.
fn stranded(first: u64, second: u64) -> Scenario {
    let mut scenario = cluster(2);
    scenario.cluster.slots = Some(1);
    scenario.at(
        0,
        OTHER,
        Action::RemoveHandler {
            name: JOBS[0],
            time: 499,
        },
    );
    scenario.job(99, first - 100, named(WORKER));
    scenario.job(499, second - 500, named(OTHER));
    scenario.job(200, 100, dispatched());
    scenario
}

#[test]
fn dispatchers_begin_with_different_workers_and_then_take_turns() {
    let mut firsts = [0; 3];
    for seed in 0..60 {
        let mut scenario = Scenario { seed, ..cluster(3) };
        for nth in 1..=6 {
            scenario.job(100 * nth, 10, dispatched());
        }
        let starts = scenario.run().starts();
        assert_eq!(starts[..3], starts[3..]);
        assert!(WORKERS.iter().all(|it| starts.contains(&(it, 0))));
        firsts[WORKERS.iter().position(|it| *it == starts[0].0).unwrap()] += 1;
    }
    assert!(firsts.iter().all(|count| *count >= 10), "{firsts:?}");
}

#[test]
fn a_job_moves_to_the_worker_that_frees_first() {
    let world = stranded(9000, 2000).run();
    assert_eq!(
        (world.runs_of(2), world.sends_of(2)),
        (vec![(OTHER, 2005)], 2)
    );
}

#[test]
fn a_job_that_starts_while_it_is_recalled_runs_once_and_gets_its_input() {
    for (first, input) in (2000..2006).flat_map(|first| (2000..2006).map(move |at| (first, at))) {
        let mut scenario = stranded(first, 2000);
        scenario.at(input, CALLER, Action::Call(2, Command::Input));
        let world = scenario.run();
        let inputs = world
            .history()
            .iter()
            .filter(|it| matches!(it.fact, Fact::Input { .. }));
        assert_eq!((world.runs_of(2).len(), inputs.count()), (1, 1));
    }
}

#[test]
fn a_job_keeps_its_place_while_every_worker_is_full() {
    let mut scenario = stranded(2000, 9000);
    scenario.job(1000, 5000, named(WORKER));
    let world = scenario.run();
    assert_eq!(
        (world.runs_of(2), world.sends_of(2)),
        (vec![(WORKER, 2000)], 1)
    );
}

#[test]
fn later_work_does_not_take_the_slot_that_a_waiting_job_could_have() {
    let mut scenario = stranded(9000, 2000);
    for _ in 3..7 {
        scenario.job(1000, 100, dispatched());
    }
    let world = scenario.run();
    // Call 3 has queued at the other worker while both were full.
    let starts = [3, 2, 4, 5, 6].map(|call| world.runs_of(call)[0]);
    assert_eq!(starts, [2000, 2106, 2212, 2318, 2424].map(|at| (OTHER, at)));
}

#[test]
fn one_free_slot_moves_only_one_of_the_waiting_jobs() {
    let mut scenario = stranded(9000, 2000);
    scenario.job(
        300,
        100,
        Call {
            caller: CALLERS[1],
            ..dispatched()
        },
    );
    scenario
        .works
        .iter_mut()
        .skip(3)
        .for_each(|work| work.step_time = 9000);
    let world = scenario.run();
    assert_eq!(world.sends_of(2) + world.sends_of(3), 3);
}

#[test]
fn a_job_does_not_chase_the_gaps_between_the_requests_of_others() {
    let mut scenario = stranded(1500, 1000);
    for nth in 0..10 {
        scenario.job(
            1002 + 500 * nth,
            997,
            named([OTHER, WORKER][nth as usize % 2]),
        );
    }
    assert_eq!(scenario.run().runs_of(2), [(OTHER, 2000)]);
}

#[test]
fn a_job_does_not_share_the_wait_of_an_older_one_that_has_moved() {
    let mut scenario = stranded(3000, 1000);
    scenario.cluster.workers = &WORKERS[..3];
    let third = WORKERS[2];
    let (name, time) = (JOBS[0], 499);
    scenario.at(0, third, Action::RemoveHandler { name, time });
    scenario.job(499, 9000, named(third));
    // Call 2 moves to the other worker, where this one gets ahead of it.
    scenario.job(1002, 9000, named(OTHER));
    scenario.job(2000, 50, dispatched());
    let world = scenario.run();
    assert_eq!(
        [5, 2].map(|call| (world.runs_of(call), world.sends_of(call))),
        [(vec![(WORKER, 3005)], 2), (vec![(WORKER, 3061)], 3)]
    );
}

#[test]
fn declined_work_waits_for_a_busy_worker_and_holds_up_nothing() {
    let mut scenario = cluster(2);
    scenario.cluster.slots = Some(1);
    scenario.job(99, 5000, of_service());
    scenario.job(199, 0, of_service()).quirk = Some(Quirk::DeclinesAlways);
    scenario.job(200, 10, of_service());
    let world = scenario.run();
    let [(busy, _), (free, start)] = [0, 2].map(|call| world.runs_of(call)[0]);
    assert_eq!(
        (world.runs_of(1), start),
        (vec![(free, 200), (busy, 5102)], 202)
    );
    assert_matches!(world.finished(1), (5103, Reply::Failed(_)));
}
