//! Deterministic simulation of callers, workers, dispatchers and gateways.
//!
//! [`generate`] derives a [`scenario`] from a seed, [`world`] runs it on real endpoints in virtual time, and [`oracle`]
//! checks the resulting [`history`]. [`streams`] has a world of its own.
//!
//! - `NACP_SIM_SEEDS`: how many seeds to run (default 400), starting at `NACP_SIM_FIRST` (default 0). Each test adds its rare seeds.
//! - `NACP_SIM_SEED`: runs one seed, shrinks it if it fails, and prints its history.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(clippy::print_stdout, reason = "a replay prints its history")]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each check selects a few facts"
)]

mod coverage;
mod directed;
mod generate;
mod history;
mod hub;
mod oracle;
mod rng;
mod scenario;
mod stored;
mod streams;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use scenario::{Action, Command, Scenario};
use world::World;

const DEFAULT_SEEDS: u64 = 400;

/// Later seeds that are the first to reach a situation in [`coverage`], which a longer run prints, or to detect a bug.
const RARE_SEEDS: &[u64] = &[994, 1180, 1435, 1570, 31041];

#[test]
fn every_seed_keeps_the_invariants() {
    run_seeds(generate::scenario, RARE_SEEDS, coverage::SITUATIONS);
}

#[test]
fn every_seed_balances_competing_callers() {
    run_seeds(generate::contention, &[85262], &[]);
}

#[test]
fn every_seed_keeps_the_invariants_with_a_real_backoff() {
    run_seeds(generate::backoff, &[], &[]);
}

fn run_seeds(
    scenario: fn(u64) -> Scenario,
    rare_seeds: &[u64],
    situations: &[coverage::Situation],
) {
    if let Some(seed) = variable("NACP_SIM_SEED") {
        return replay(scenario(seed));
    }
    let (first, count) = (
        variable("NACP_SIM_FIRST").unwrap_or(0),
        variable("NACP_SIM_SEEDS").unwrap_or(DEFAULT_SEEDS),
    );
    let mut unreached = situations.to_vec();
    let mut failures = BTreeMap::<_, Vec<_>>::new();
    for seed in (first..first + count).chain(rare_seeds.iter().copied()) {
        let (world, violation) = simulate(scenario(seed));
        let reached = unreached.extract_if(.., |(_, matches)| {
            world.history().iter().any(|entry| matches(&entry.fact))
        });
        for (name, _) in reached.filter(|_| seed >= DEFAULT_SEEDS) {
            println!("seed {seed} is the first to reach: {name}");
        }
        if let Some(violation) = violation {
            failures
                .entry(rule(&violation).to_owned())
                .or_default()
                .push(seed);
        }
    }
    report(&failures);
    let unreached: Vec<_> = unreached.iter().map(|(name, _)| name).collect();
    assert!(
        count < DEFAULT_SEEDS || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

/// Fails if any rule has seeds that violate it. `tests/mutations/run` reads the output.
fn report(failures: &BTreeMap<String, Vec<u64>>) {
    for (rule, seeds) in failures {
        println!(
            "{} times, as with seed {}: {rule}: {:?}",
            seeds.len(),
            seeds[0],
            &seeds[..seeds.len().min(8)]
        );
        println!(
            "  NACP_SIM_SEED={} cargo test -p nacp-jobs --test simulation every_seed",
            seeds[0]
        );
    }
    assert!(failures.is_empty(), "{} rules are violated", failures.len());
}

#[test]
fn a_seed_determines_its_history() {
    for seed in 0..25 {
        for scenario in [generate::scenario, hub::scenario] {
            let [first, second] = [seed; 2].map(|seed| simulate(scenario(seed)).0);
            assert!(first.history() == second.history(), "seed {seed}");
        }
    }
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|value| value.parse().expect(name))
}

/// Runs and checks a scenario. Returns its first violation.
fn simulate(scenario: Scenario) -> (World, Option<String>) {
    let mut world = World::new(scenario);
    let violation = violation_of(|| {
        world.finish();
        let check = if world.scenario().cluster.hub.is_some() {
            hub::check
        } else {
            oracle::check
        };
        check(world.scenario(), world.history());
    });
    (world, violation)
}

fn violation_of(run: impl FnOnce()) -> Option<String> {
    let result = catch_unwind(AssertUnwindSafe(run));
    result.err().map(|panic| match panic.downcast::<String>() {
        Ok(message) => *message,
        Err(panic) => (*panic.downcast::<&str>().unwrap()).to_owned(),
    })
}

fn rule(violation: &str) -> &str {
    violation.split(':').next().unwrap()
}

fn replay(scenario: Scenario) {
    let (world, violation) = simulate(shrink(scenario));
    print(&world);
    assert_eq!(violation, None);
}

/// Removes the actions that a violation does not depend on.
fn shrink(mut scenario: Scenario) -> Scenario {
    let Some(violation) = simulate(scenario.clone()).1 else {
        return scenario;
    };
    loop {
        let len = scenario.actions.len();
        for index in (0..len).rev() {
            let mut smaller = scenario.clone();
            smaller.actions.remove(index);
            if simulate(smaller.clone())
                .1
                .is_some_and(|found| rule(&found) == rule(&violation))
            {
                scenario = smaller;
            }
        }
        if scenario.actions.len() == len {
            return scenario;
        }
    }
}

fn print(world: &World) {
    let scenario = world.scenario();
    println!("{:?} {:?}", scenario.faults, scenario.cluster);
    for (.., action) in &scenario.actions {
        if let Action::Call(index, Command::Submit) = action {
            let call = scenario.calls[*index];
            println!("{index}: {call:?} {:?}", scenario.works[call.work]);
        }
    }
    for entry in world.history() {
        println!("{entry}");
    }
}
