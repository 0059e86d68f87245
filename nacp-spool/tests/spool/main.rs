//! The spool through its public API, with real files and apps, in virtual time.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod caps;
mod dead_letters;
mod delivery;
mod files;
mod headers;
#[cfg(feature = "metrics")]
mod metrics;
mod short_connections;
mod site;
mod users;
