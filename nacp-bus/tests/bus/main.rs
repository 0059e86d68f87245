//! The bus, its patterns and its streams, through the public API.
#![expect(clippy::unwrap_used, reason = "helpers of tests may fail the test")]

mod delivery;
mod leaks;
mod matcher;
mod panics;
mod pattern;
mod stream;
