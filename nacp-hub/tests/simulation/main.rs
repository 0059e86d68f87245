//! Deterministic simulation of callers, workers, dispatchers, gateways and hubs.
//!
//! [`generate`] derives a [`scenario`] from a seed, [`world`] runs it on real endpoints in virtual time, and [`oracle`]
//! checks the resulting [`history`]. [`owners`] and [`service`] have worlds of their own.
//!
//! [`nacp_test_support::seeds`] chooses the seeds. A replay shrinks its scenario if that fails, and prints the history.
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
mod owners;
mod scenario;
mod service;
mod stored;
mod world;

use nacp_test_support::seeds::{Sweep, replayed_seed, rule, violation_of};
use nacp_test_support::{leaks, rng};

use scenario::{Action, Command, Scenario};
use world::World;

const FULL_SEEDS: u64 = 400;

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

#[test]
fn every_seed_keeps_the_keys_of_evicted_successes() {
    run_seeds(generate::eviction, &[], coverage::EVICTIONS);
}

fn run_seeds(
    scenario: fn(u64) -> Scenario,
    rare_seeds: &'static [u64],
    situations: &[coverage::Situation],
) {
    if let Some(seed) = replayed_seed() {
        return replay(scenario(seed));
    }
    let mut sweep = Sweep::new(FULL_SEEDS, rare_seeds);
    let mut unreached = situations.to_vec();
    for seed in sweep.seeds() {
        let (world, violation) = simulate(scenario(seed));
        let reached = unreached.extract_if(.., |(_, matches)| {
            world.history().iter().any(|entry| matches(&entry.fact))
        });
        for (name, _) in reached.filter(|_| seed >= FULL_SEEDS) {
            println!("seed {seed} is the first to reach: {name}");
        }
        sweep.record(seed, violation);
    }
    sweep.assert_passed();
    let unreached: Vec<_> = unreached.iter().map(|(name, _)| name).collect();
    assert!(
        !sweep.is_full() || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_seed_determines_its_history() {
    for seed in 0..25 {
        for scenario in [generate::scenario, hub::scenario] {
            let [first, second] = [seed; 2].map(|seed| simulate(scenario(seed)).0);
            assert!(first.history() == second.history(), "seed {seed}");
        }
    }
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
