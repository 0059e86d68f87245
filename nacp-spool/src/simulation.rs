//! Runs the engine in virtual time, on a disk that fails and loses what was not synced, against servers that fail in every way.
//!
//! `NACP_SIM_SEEDS` sets the number of seeds, and `NACP_SIM_SEED` runs one and prints its steps.

mod directed;
mod generate;
mod medium;
mod oracle;
mod power_cuts;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;

const DEFAULT_SEEDS: u64 = 150;

/// What the default seeds must get into, so that a change of the generator cannot silently test less.
const SITUATIONS: [&str; 14] = [
    "a compaction",
    "a damaged record",
    "a dead letter",
    "a deleted letter",
    "a full disk",
    "a loss within the interval",
    "a probe ahead",
    "a refusal",
    "a repeat",
    "a retried letter",
    "a torn end",
    "a wait for room",
    "an eviction",
    "two copies",
];

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|it| it.parse().unwrap())
}

#[test]
#[expect(clippy::print_stdout, reason = "`tests/mutations/run` reads it")]
fn every_seed_keeps_the_invariants() {
    let seeds = match variable("NACP_SIM_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..variable("NACP_SIM_SEEDS").unwrap_or(DEFAULT_SEEDS),
    };
    let (mut failures, mut reached) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    for seed in seeds.clone() {
        match catch_unwind(|| generate::run(seed, seeds.end - seeds.start == 1)) {
            Ok(situations) => reached.extend(situations),
            Err(panic) => {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
                let rule = text
                    .and_then(|text| text.split(':').next())
                    .unwrap_or_default();
                failures.entry(rule.to_owned()).or_default().push(seed);
            }
        }
    }
    for (rule, seeds) in &failures {
        println!("{} times, as with seed {}: {rule}:", seeds.len(), seeds[0]);
    }
    assert!(failures.is_empty(), "{} rules are violated", failures.len());
    if seeds.end - seeds.start >= DEFAULT_SEEDS {
        assert_eq!(Vec::from_iter(reached), SITUATIONS);
    }
}
