//! Adds a queue of short jobs, whose starts a hub reserves, and faults while it drains (specification, 16.3.14 and 16.3.15).

use super::plans::add_call;
use crate::history::Fact;
use crate::rng::Rng;
use crate::scenario::{Action, Boundary, Command, Faults, HUBS, JOBS, Quirk, Scenario};

fn scenario(seed: u64) -> Scenario {
    let (mut scenario, rng) = (super::scenario(seed), &mut Rng::new(!seed));
    let cluster = &mut scenario.cluster;
    (cluster.slots, cluster.max_latency) = (cluster.slots.or(Some(1)), cluster.max_latency.min(5));
    let has_plans = cluster.has_plans();
    if !rng.one_in(4) {
        let policy = &mut cluster.hub.as_mut().unwrap().config.jobs[0];
        (policy.concurrency, policy.concurrency_per_key) = (None, None);
    }
    // Just before a fault or an operator's action, if there is one.
    let others = scenario
        .actions
        .iter()
        .filter(|(.., it)| !matches!(it, Action::Call(..)));
    let times: Vec<_> = others.map(|(at, ..)| *at).chain([1000]).collect();
    let at = rng
        .pick(&times)
        .saturating_sub(rng.range(20..=200))
        .max(300);
    for _ in 0..rng.range(6..=24) {
        let name = rng.pick(&[JOBS[0], JOBS[0], JOBS[0], JOBS[1]]);
        add_short_call(&mut scenario, name, at + rng.pick(&[0, 0, 0, 80]), rng);
        let options = &mut scenario.calls.last_mut().unwrap().options;
        if has_plans {
            (options.priority, options.key) = (
                rng.pick(&[0, 0, 5]),
                rng.pick(&[None, Some("a"), Some("b")]),
            );
        }
    }
    if scenario.faults == Faults::Severe {
        let crash = Action::CrashAtWrite {
            skip: rng.range(2..=12),
            boundary: rng.pick(&[
                Boundary::BeforeCommit,
                Boundary::AfterCommit,
                Boundary::AfterReport,
            ]),
            time: rng.range(1..=500),
        };
        scenario.actions.push((at, HUBS[0], crash));
    }
    scenario.actions.sort_by_key(|(at, ..)| *at);
    scenario
}

fn add_short_call(scenario: &mut Scenario, name: &'static str, at: u64, rng: &mut Rng) {
    add_call(scenario, name, at, rng);
    let work = scenario.works.last_mut().unwrap();
    work.quirk = (!rng.one_in(8)).then_some(Quirk::Silent);
    work.step_time = rng.pick(&[1, 1, 1, 1, 1, 10, 10, 300]);
    (work.checkpoint_every, work.failures) = (rng.one_in(8).into(), rng.one_in(12).into());
    if rng.one_in(8) {
        let command = Action::Call(
            scenario.calls.len() - 1,
            rng.pick(&[Command::Abort, Command::Pause]),
        );
        scenario.actions.push((
            at + rng.range(1..=400),
            scenario.cluster.callers[0],
            command,
        ));
    }
}

#[test]
fn every_seed_keeps_the_invariants_with_reserved_starts() {
    crate::run_seeds(
        scenario,
        // A worker is broken for one of the names that share its slot.
        &[9930],
        &[
            (
                "an unconfirmed attempt with several candidates",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.current().is_some() && job.candidates().count() > 1),
            ),
            (
                "a start that no worker confirms",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.attempts.iter().any(|it| it.error.as_ref().is_some_and(|it| it.contains("no worker confirmed")))),
            ),
        ],
    );
}
