//! Chooses the seeds of a simulation, and reports those that fail.
//!
//! - By default, a simulation runs a twentieth of its full sweep, and its rare seeds.
//! - `NACP_SIM_SEEDS` is a number of seeds, or `full`.
//! - `NACP_SIM_FIRST` moves their start from 0, and leaves out the rare seeds.
//! - `NACP_SIM_SEED` replays one seed with a trace.

use std::collections::BTreeMap;
use std::env;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The seeds of one test, and the rules that they have violated.
pub struct Sweep {
    range: Range<u64>,
    rare: &'static [u64],
    is_full: bool,
    failures: BTreeMap<String, Vec<u64>>,
}

impl Sweep {
    /// `full` seeds reach every situation that the test requires. `rare` are later ones that have found a bug or a rare case.
    pub fn new(full: u64, rare: &'static [u64]) -> Self {
        let (range, rare, is_full) = match (replayed_seed(), variable("NACP_SIM_FIRST")) {
            (Some(seed), _) => (seed..seed + 1, &[][..], false),
            (None, Some(first)) => (first..first + count(full), &[][..], false),
            (None, None) => (0..count(full), rare, count(full) >= full),
        };
        assert!(!range.is_empty(), "NACP_SIM_SEEDS selects no seed");
        Self {
            range,
            rare,
            is_full,
            failures: BTreeMap::new(),
        }
    }

    pub fn seeds(&self) -> impl Iterator<Item = u64> + use<> {
        self.range.clone().chain(self.rare.iter().copied())
    }

    /// Returns whether the seeds include those from which the test requires its coverage.
    pub const fn is_full(&self) -> bool {
        self.is_full
    }

    /// Runs a seed, and records its panic.
    pub fn run(&mut self, seed: u64, run: impl FnOnce()) {
        self.record(seed, violation_of(run));
    }

    pub fn record(&mut self, seed: u64, violation: Option<String>) {
        if let Some(violation) = violation {
            let rule = rule(&violation).to_owned();
            self.failures.entry(rule).or_default().push(seed);
        }
    }

    /// Fails if any seed has violated a rule. `testing/mutations/run` reads the message.
    pub fn assert_passed(&self) {
        let lines = Vec::from_iter(self.failures.iter().map(|(rule, seeds)| {
            let (times, some) = (seeds.len(), &seeds[..seeds.len().min(8)]);
            format!("{times} times, as with seed {}: {rule}: {some:?}", seeds[0])
        }));
        assert!(
            lines.is_empty(),
            "{}\nto replay a seed, run this test with NACP_SIM_SEED",
            lines.join("\n")
        );
    }
}

fn count(full: u64) -> u64 {
    if env::var("NACP_SIM_SEEDS").is_ok_and(|it| it == "full") {
        return full;
    }
    variable("NACP_SIM_SEEDS").unwrap_or_else(|| full.div_ceil(20))
}

pub fn replayed_seed() -> Option<u64> {
    variable("NACP_SIM_SEED")
}

/// Reads a number from the environment. Any other text panics, so that a typing error cannot shorten a run.
pub fn variable(name: &str) -> Option<u64> {
    env::var(name).ok().map(|value| value.parse().expect(name))
}

/// Returns the message with which `run` panics.
pub fn violation_of(run: impl FnOnce()) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(run)).err()?;
    Some(match panic.downcast::<String>() {
        Ok(message) => *message,
        Err(panic) => (*panic.downcast::<&str>().unwrap()).to_owned(),
    })
}

/// Returns the rule that a violation names before its details.
pub fn rule(violation: &str) -> &str {
    violation.split([':', '\n']).next().unwrap()
}
