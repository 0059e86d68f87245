//! Fixtures that several test binaries, benchmarks or fuzz targets share.
//!
//! Each feature depends on one layer, so that testing a crate builds none above it. A fixture panics if its set-up fails.
#![allow(
    clippy::exhaustive_enums,
    clippy::new_without_default,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    missing_debug_implementations,
    unnameable_types,
    reason = "this is not a published API, and which lints apply depends on the features"
)]

// This crate only enables their features for the tests.
#[cfg(feature = "axum")]
use axum as _;
#[cfg(feature = "schemas")]
use schemars as _;

pub mod alarm;
#[cfg(all(feature = "apps", target_os = "linux"))]
pub mod chaos;
#[cfg(feature = "servers")]
pub mod deadline;
pub mod dice;
#[cfg(feature = "apps")]
pub mod faults;
#[cfg(feature = "apps")]
pub mod hand;
#[cfg(feature = "apps")]
pub mod heard;
#[cfg(feature = "jobs")]
pub mod job_pair;
#[cfg(feature = "jobs")]
pub mod leaks;
#[cfg(feature = "link")]
pub mod link;
#[cfg(feature = "apps")]
pub mod logs;
#[cfg(feature = "servers")]
pub mod nats;
#[cfg(feature = "apps")]
pub mod network;
#[cfg(all(feature = "servers", target_os = "linux"))]
pub mod nginx;
#[cfg(feature = "link")]
pub mod node_pair;
#[cfg(feature = "servers")]
pub mod port;
#[cfg(all(feature = "servers", unix))]
pub mod postgres;
#[cfg(feature = "servers")]
pub mod process;
#[cfg(feature = "apps")]
pub mod proxy;
#[cfg(feature = "jobs")]
pub mod rng;
pub mod seeds;
pub mod stopwatch;
#[cfg(feature = "jobs")]
pub mod stream_peer;
pub mod table;
#[cfg(feature = "apps")]
pub mod wire;

/// Whether the tests were built with `--release`, and can afford larger loads.
pub const IS_RELEASE: bool = !cfg!(debug_assertions);
