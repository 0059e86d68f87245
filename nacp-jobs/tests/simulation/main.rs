//! Deterministic simulations of streams and of HTTP visits. That of callers, workers and dispatchers runs hubs too, and is in `nacp-hub`.
//!
//! [`nacp_test_support::seeds`] chooses the seeds.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(clippy::print_stdout, reason = "a replay prints its history")]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each check selects a few facts"
)]

mod streams;
#[cfg(feature = "http")]
mod visits;

use nacp_test_support::{leaks, rng};

const FULL_SEEDS: u64 = 400;
