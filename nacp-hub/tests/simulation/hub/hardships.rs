//! Adds what is not a job's fault, to scenarios that are otherwise mild enough for [`fairness`](super::fairness) to judge.

use std::time::Duration;

use crate::generate::delay;
use crate::rng::Rng;
use crate::scenario::{
    Action, CALLERS, Call, Command, Faults, HUBS, JOBS, KEYS, Quirk, Scenario, WATCHER, WORKERS,
    Work,
};

/// How long [`WATCHER`] takes to read a part.
pub(super) const STALL: u64 = 20_000;

/// Returns the most time that a run needs for itself, unless it waits for a reader or is paused.
pub(super) const fn own_time(work: &Work) -> u64 {
    // A step's checkpoint takes two writes, a read and a round trip through a gateway.
    (work.steps + 1) * (work.step_time + 300)
}

pub(super) fn add(scenario: &mut Scenario, rng: &mut Rng) {
    for work in scenario
        .works
        .iter_mut()
        .filter(|work| work.quirk.is_none())
    {
        work.quirk = rng.one_in(6).then_some(Quirk::Chatty);
    }
    match (scenario.faults, rng.index(6)) {
        (Faults::None | Faults::Brief, 0) if scenario.cluster.workers.len() > 1 => {
            calm(scenario);
            let hub = scenario.cluster.hub.as_mut().unwrap();
            hub.broken = Some(WORKERS[0]);
            hub.config.jobs.iter_mut().for_each(|job| job.retries = 3);
        }
        (Faults::None | Faults::Brief, 1) if scenario.cluster.gateways.is_empty() => {
            calm(scenario);
            scenario.cluster.bandwidth = Some(20);
            scenario.works[0].quirk = Some(Quirk::Large);
            scenario.cluster.hub.as_mut().unwrap().config.lease = Duration::from_secs(1);
        }
        (Faults::None, 2 | 3) => set_timeout(scenario, 400),
        (Faults::None, 4) => add_watcher(scenario),
        (Faults::None, 5) => scenario.cluster.hub.as_mut().unwrap().config.max_results = 2,
        (Faults::Brief, 2..) => {
            let longest = scenario.works.iter().map(own_time).max();
            set_timeout(scenario, longest.unwrap() + 1500);
        }
        (Faults::Severe, 0) => add_rewinds(scenario, rng),
        _ => {}
    }
    if scenario.faults != Faults::Rewind && rng.one_in(3) && !scenario.actions.is_empty() {
        let (at, nth) = (rng.pick(&scenario.actions).0 + delay(rng), rng.index(8));
        scenario.actions.push((at, HUBS[0], Action::Steer { nth }));
    }
}

fn calm(scenario: &mut Scenario) {
    scenario.faults = Faults::None;
    scenario
        .actions
        .retain(|(.., action)| matches!(action, Action::Call(..)));
}

fn set_timeout(scenario: &mut Scenario, timeout: u64) {
    for job in &mut scenario.cluster.hub.as_mut().unwrap().config.jobs {
        job.attempt_timeout = Some(Duration::from_millis(timeout));
    }
}

/// Adds a job with parts, its caller, and a follower that hardly reads.
fn add_watcher(scenario: &mut Scenario) {
    scenario.cluster.callers = &[CALLERS[0], CALLERS[1], CALLERS[2], WATCHER];
    let call = Call {
        caller: CALLERS[0],
        work: scenario.works.len(),
        worker: Some(HUBS[0]),
        ..Call::default()
    };
    scenario.works.push(Work {
        name: JOBS[1],
        key: Some(KEYS[7]),
        steps: 3,
        step_time: 500,
        has_parts: true,
        ..Work::default()
    });
    let follower = Call {
        caller: WATCHER,
        is_join: true,
        read_time: STALL,
        ..call
    };
    for (at, call) in [(1000, call), (1300, follower)] {
        let submit = Action::Call(scenario.calls.len(), Command::Submit);
        scenario.actions.push((at, call.caller, submit));
        scenario.calls.push(call);
    }
}

fn add_rewinds(scenario: &mut Scenario, rng: &mut Rng) {
    calm(scenario);
    scenario.faults = Faults::Rewind;
    let hub = scenario.cluster.hub.as_mut().unwrap();
    (hub.hosts, hub.plain, hub.config.lease) = (&HUBS[..1], None, Duration::from_secs(8));
    hub.config.max_losses = 1;
    hub.config
        .jobs
        .iter_mut()
        .for_each(|job| job.attempt_timeout = None);
    if !scenario.actions.is_empty() {
        let (at, commits) = (
            rng.pick(&scenario.actions).0 + delay(rng),
            1 + rng.index(20),
        );
        scenario
            .actions
            .push((at, HUBS[0], Action::Rewind { commits }));
    }
}
