//! What an operator reads: snapshots, watches of links and members, and metrics.

mod inspect;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
