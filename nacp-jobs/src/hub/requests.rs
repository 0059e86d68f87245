//! What callers, operators and workers ask of a hub.

pub(super) mod abilities;
mod admission;
mod batches;
pub(super) mod control;
pub(super) mod deferring;
mod empty;
mod options;
pub(super) mod queries;
pub(super) mod reports;
mod selections;
pub(super) mod ticks;
