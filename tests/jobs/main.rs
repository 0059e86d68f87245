//! The job invariants (`docs/protocol-jobs.md`, section 15.7), checked through the public API.
//!
//! Damage to the store's file, its permissions and its upgrade are tested in `nacp-store`. The cost of queueing is measured
//! in `nacp-hub`.

#[macro_use]
mod cluster;
mod disk;
mod work;

mod aborts;
mod arguments;
#[cfg(target_os = "linux")]
mod chaos;
mod commits;
mod dropped;
mod failover;
mod handles;
mod isolation;
mod outcomes;
mod oversized;
mod parts;
mod quarantine;
mod queueing;
mod timeouts;
