//! A deterministic simulation that checks the node's invariants over a faulty network.
//!
//! A seed generates a plan: up to five apps, including up to two gateways, with user actions and
//! faults. Each plan runs with and without a hostile peer, and honest apps must observe the same in
//! both runs.
//!
//! [`nacp_test_support::seeds`] chooses the seeds. A replay shrinks its failure, and prints the trace.
//!
//! Seeds only sample the lifecycle. [`enumeration`] tries all short schedules of a smaller model.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a simulation reacts to what it looks for"
)]
#![expect(clippy::unwrap_used, reason = "whatever cannot go on fails its seed")]
#![expect(
    clippy::print_stdout,
    reason = "a seed is told to whoever asked for it"
)]

mod accounting;
mod checks;
mod crossing;
mod enumeration;
mod flush;
mod foreign;
mod lingering;
mod neighbour;
mod pauses;
mod plan;
mod policy;
mod run;
mod settle;
mod slow;
mod stalls;
mod terms;
mod turns;
mod users;

use nacp_test_support::seeds::{Sweep, replayed_seed, violation_of};

use plan::Plan;
use run::Run;

/// The mutation tests need at most 400.
const FULL_SEEDS: u64 = 400;

const RARE_SEEDS: &[u64] = &[
    1062,
    2299,
    9894,
    1_925_221_441,
    1_925_402_159,
    1_925_402_467,
    1_925_403_319,
    1_925_405_743,
    1_925_406_778,
    1_925_407_100,
    1_925_424_723,
    1_925_430_727,
];

/// Runs a plan, as far as it gets.
fn run(plan: &Plan, is_told: bool) -> Run {
    let mut run = Run::new(plan.clone(), is_told);
    catching(&mut run, Run::finish);
    run
}

/// Turns a panic into a failed property.
fn catching(run: &mut Run, work: impl FnOnce(&mut Run)) {
    if let Some(text) = violation_of(|| work(run)) {
        run.checks.fail("a panic", &text);
    }
}

/// What goes wrong with a plan.
fn failure(plan: &Plan) -> Option<String> {
    let run = run(plan, false);
    // Who looks for the neighbour behind a gateway notices earlier that the gateway is silent.
    let is_same = plan.neighbour.is_some() && plan.gateways.is_empty();
    if run.checks.failure.is_some() || !is_same {
        return run.checks.failure;
    }
    run.difference(&self::run(&alone(plan), false))
}

/// The same without the hostile neighbour.
fn alone(plan: &Plan) -> Plan {
    Plan {
        neighbour: None,
        ..plan.clone()
    }
}

/// Takes away what a failure does not need.
fn shrink(mut plan: Plan, failure_of: impl Fn(&Plan) -> Option<String>) -> Plan {
    let property = |plan: &Plan| {
        let text = failure_of(plan)?;
        Some(text.split(':').next()?.to_owned())
    };
    let wanted = property(&plan);
    if property(&alone(&plan)) == wanted {
        plan = alone(&plan);
    }
    let mut size = plan.steps.len();
    while wanted.is_some() && size > 0 {
        let mut at = 0;
        while at < plan.steps.len() {
            let mut less = plan.clone();
            less.steps.drain(at..(at + size).min(plan.steps.len()));
            if property(&less) == wanted {
                plan = less;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    plan
}

#[test]
fn every_seed_keeps_every_promise() {
    if let Some(seed) = replayed_seed() {
        return replay(seed);
    }
    let mut sweep = Sweep::new(FULL_SEEDS, RARE_SEEDS);
    for seed in sweep.seeds() {
        sweep.record(seed, failure(&Plan::new(seed)));
    }
    sweep.assert_passed();
}

#[test]
#[ignore = "slow"]
fn the_same_seed_takes_the_same_course() {
    for seed in 0..20 {
        let plan = Plan::new(seed);
        assert_eq!(run(&plan, true).story(), run(&plan, true).story(), "{seed}");
    }
}

fn replay(seed: u64) {
    let plan = shrink(Plan::new(seed), failure);
    let failure = failure(&plan);
    plan.hosts.iter().for_each(|config| println!("{config:?}"));
    println!(
        "{:?}, dials {:?}, {:?}",
        plan.line, plan.dials, plan.neighbour
    );
    println!("{}", run(&plan, true).story());
    if plan.neighbour.is_some() {
        println!(
            "without the neighbour:\n{}",
            run(&alone(&plan), true).story()
        );
    }
    assert_eq!(failure, None, "seed {seed}");
}
