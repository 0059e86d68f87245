//! Late starts, deploys, changing credentials and dead connections, mostly in virtual time.

mod admissions;
mod balancing;
mod crowds;
mod deploys;
mod dialling;
mod draining;
mod foreign;
mod holding;
mod metered;
mod refusals;
mod silence;
mod tokens;
