//! Moves jobs from state to state: after a request, a commit, a timer or a worker's response.

pub(super) mod dependencies;
pub(super) mod ending;
pub(super) mod leases;
pub(super) mod lifecycle;
pub(super) mod lingering;
pub(super) mod relay;
pub(super) mod reserving;
pub(super) mod restoring;
pub(super) mod starting;
pub(super) mod timeouts;
pub(super) mod unconfirmed;
