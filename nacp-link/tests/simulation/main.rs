//! A deterministic simulation that checks the node's invariants over a faulty network.
//!
//! A seed generates a plan: up to five apps, including up to two gateways, with user actions and
//! faults. Each plan runs with and without a hostile peer, and honest apps must observe the same in
//! both runs.
//!
//! - `NACP_SIM_SEEDS=n` runs that many seeds instead of 400, `NACP_SIM_FROM=n` begins there.
//! - `NACP_SIM_SEED=n` runs one seed, shrinks its failure, and prints the trace.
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
mod enumeration;
mod neighbour;
mod plan;
mod run;
mod settle;
mod terms;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use plan::Plan;
use run::Run;

/// The mutation tests need at most 400.
const SEEDS: u64 = 400;
const SHARDS: u64 = 2;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Runs a plan, as far as it gets.
fn run(plan: &Plan, is_told: bool) -> Run {
    let mut run = Run::new(plan.clone(), is_told);
    catching(&mut run, Run::finish);
    run
}

/// Turns a panic into a failed property.
fn catching(run: &mut Run, work: impl FnOnce(&mut Run)) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| work(run))) {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        run.checks.fail("a panic", text.unwrap_or_default());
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

/// Every second seed, so that the shards run side by side. Of each property that fails, the seed with
/// the shortest plan is named.
fn run_shard(shard: u64) {
    let from = number("NACP_SIM_FROM").unwrap_or(0);
    let count = number("NACP_SIM_SEEDS").unwrap_or(SEEDS);
    if number("NACP_SIM_SEED").is_some() {
        return;
    }
    let mut failures = BTreeMap::new();
    for seed in (from..from + count).filter(|seed| seed % SHARDS == shard) {
        let plan = Plan::new(seed);
        if let Some(failure) = failure(&plan) {
            let property = failure.split(':').next().unwrap_or_default().to_owned();
            let (times, shortest) = failures
                .entry(property)
                .or_insert((0, (usize::MAX, 0, String::new())));
            *times += 1;
            let this = (plan.steps.len(), seed, failure);
            *shortest = this.min(shortest.clone());
        }
    }
    for (times, (_, seed, failure)) in failures.values() {
        println!("{times} times, as with seed {seed}: {failure}");
        println!(
            "    NACP_SIM_SEED={seed} cargo test -p nacp-link --test simulation one_seed -- --nocapture"
        );
    }
    assert!(failures.is_empty(), "{} properties fail", failures.len());
}

#[test]
fn every_even_seed_keeps_every_promise() {
    run_shard(0);
}

#[test]
fn every_odd_seed_keeps_every_promise() {
    run_shard(1);
}

#[test]
fn the_same_seed_takes_the_same_course() {
    for seed in 0..20 {
        let plan = Plan::new(seed);
        assert_eq!(run(&plan, true).story(), run(&plan, true).story(), "{seed}");
    }
}

#[test]
fn one_seed() {
    let Some(seed) = number("NACP_SIM_SEED") else {
        return;
    };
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
