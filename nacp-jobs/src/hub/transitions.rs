//! Moves jobs from state to state: after a request, a commit, a timer or a worker's response.

mod archiving;
mod deleting;
mod dependencies;
mod ending;
mod leases;
pub(super) mod lifecycle;
mod lingering;
mod oversized;
mod relay;
mod reserving;
mod starting;
pub(super) mod ticks;
mod timeouts;
mod unconfirmed;
