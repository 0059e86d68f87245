//! Late starts, deploys, changing credentials and dead connections, mostly in virtual time.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod admissions;
mod balancing;
mod crowds;
mod deploys;
mod dialling;
mod draining;
mod holding;
mod metered;
mod refusals;
mod silence;
mod tokens;
