//! Adds options, limits, a schedule and an operator's selections to a scenario with a hub.

use std::time::Duration;

use nacp_hub::{HubJob, HubSchedule, Recurrence};
use nacp_jobs::BulkAction;

use crate::generate::delay;
use crate::rng::Rng;
use crate::scenario::{Action, Call, Command, Faults, HUBS, JOBS, Options, Scenario, TICK, Work};

/// The interval of the schedule, which is longer than any write.
pub(super) const INTERVAL: u64 = 700;

pub(super) fn add(scenario: &mut Scenario, rng: &mut Rng) {
    let config = &mut scenario.cluster.hub.as_mut().unwrap().config;
    for job in &mut config.jobs {
        job.concurrency = rng.pick(&[None, Some(1), Some(2)]);
        job.concurrency_per_key = rng.pick(&[None, Some(1), Some(1), Some(2)]);
    }
    config.jobs.push(HubJob::new(TICK));
    let every = Recurrence::every(Duration::from_millis(INTERVAL)).unwrap();
    config.schedules.push(HubSchedule::new("s", TICK, every));

    let first = scenario.actions.iter().map(|(at, ..)| *at).min();
    let mut at = first.unwrap_or(1000);
    for _ in 0..rng.range(4..=10) {
        at += rng.pick(&[0, 0, 10, 150]);
        add_call(scenario, JOBS[0], at, rng);
    }
    for call in scenario.calls.iter_mut().filter(|call| !call.is_join) {
        call.options = Options {
            priority: rng.pick(&[0, 0, 0, 5, -1]),
            delay: rng.one_in(8).then(|| rng.range(1..=4000)),
            start_at: rng.one_in(8).then(|| at + rng.range(0..=4000)),
            key: rng.pick(&[None, Some("a"), Some("a"), Some("b")]),
            batch: rng.pick(&[None, Some("june"), Some("july")]),
            after: None,
        };
    }

    for (.., action) in &mut scenario.actions {
        // A start time that is a day away would outlast the simulation.
        if let Action::StepClock { seconds } = action {
            *seconds = (*seconds).clamp(-15, 15);
        }
    }
    let select = |name, action| Action::Select { name, action };
    let mut actions = vec![select(TICK, BulkAction::Abort); 4];
    actions.extend(rng.one_in(3).then_some(Action::PauseQueue(JOBS[0])));
    actions.extend(
        rng.one_in(2)
            .then(|| Action::Prioritize(rng.pick(&[-3, 9]))),
    );
    if scenario.faults == Faults::Severe {
        let action = rng.pick(&[BulkAction::Retry, BulkAction::Abort, BulkAction::Delete]);
        actions.extend([select(JOBS[0], action), select(TICK, BulkAction::Delete)]);
    }
    for action in actions {
        let at = rng.pick(&scenario.actions).0 + delay(rng);
        scenario.actions.push((at, HUBS[0], action));
    }
}

/// Adds a short job without a key, so that a queue forms.
pub(super) fn add_call(scenario: &mut Scenario, name: &'static str, at: u64, rng: &mut Rng) {
    let call = Call {
        caller: scenario.cluster.callers[0],
        work: scenario.works.len(),
        worker: Some(HUBS[0]),
        ..Call::default()
    };
    scenario.works.push(Work {
        name,
        steps: 1,
        step_time: rng.pick(&[10, 100, 300]),
        ..Work::default()
    });
    let submit = Action::Call(scenario.calls.len(), Command::Submit);
    scenario.actions.push((at, call.caller, submit));
    scenario.calls.push(call);
}
