//! Moves jobs from state to state: after a request, a commit, a timer or a worker's response.

mod dependencies;
mod ending;
mod leases;
mod lifecycle;
mod lingering;
mod relay;
mod reserving;
mod restoring;
mod starting;
mod timeouts;
mod unconfirmed;
