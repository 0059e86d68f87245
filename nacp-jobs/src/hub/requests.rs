//! What callers, operators and workers ask of a hub.

mod admission;
pub(super) mod batches;
mod control;
mod deferring;
mod empty;
mod options;
mod queries;
pub(super) mod reports;
mod selections;
