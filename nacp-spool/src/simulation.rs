//! Runs the engine in virtual time, on a disk that fails and loses what was not synced, against servers that fail in every way.
//!
//! `nacp_test_support::seeds` chooses the seeds.

mod directed;
mod generate;
mod medium;
mod node;
mod oracle;
mod power_cuts;
mod slow;
mod users;
mod world;

use std::collections::BTreeSet;

use nacp_test_support::seeds::{Sweep, replayed_seed};

const FULL_SEEDS: u64 = 150;

/// What the full sweep must get into, so that a change of the generator cannot silently test less.
const SITUATIONS: [&str; 16] = [
    "a compaction",
    "a damaged record",
    "a dead letter",
    "a deleted letter",
    "a full disk",
    "a loss within the interval",
    "a probe ahead",
    "a record that is cut off",
    "a refusal",
    "a repeat",
    "a retried letter",
    "a torn end",
    "a vanished segment",
    "a wait for room",
    "an eviction",
    "two copies",
];

#[test]
fn every_seed_keeps_the_invariants() {
    let is_traced = replayed_seed().is_some();
    let mut sweep = Sweep::new(FULL_SEEDS, &[971, 1058, 5799, 6226, 10243, 12148, 19826]);
    let mut reached = BTreeSet::new();
    for seed in sweep.seeds() {
        sweep.run(seed, || reached.extend(generate::run(seed, is_traced)));
    }
    sweep.assert_passed();
    if sweep.is_full() {
        assert_eq!(Vec::from_iter(reached), SITUATIONS);
    }
}
