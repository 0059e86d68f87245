//! The jobs of a run, and the events that its processes record.

use serde::{Deserialize, Serialize};

pub(super) const STEPS: usize = 8;

/// The number of the attempt that performed each step so far: a job's checkpoint. Its outcome adds the attempt that finished it.
pub(super) type Trail = Vec<u32>;

/// The worker on which every attempt fails, and the one with a slow link.
pub(super) const BROKEN: &str = "broken";
pub(super) const SLOW: &str = "slow";

/// Returns whether a job sends an update that outlasts the lease, if it runs on [`SLOW`].
pub(super) const fn is_large(job: usize) -> bool {
    job % 5 == 2
}

/// Returns whether a job fails after its last step, and again when it is retried.
pub(super) const fn fails(job: usize) -> bool {
    job % 10 == 9
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) job: usize,
    pub(super) attempt: u32,
    pub(super) worker: String,
    pub(super) trail: Trail,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Event {
    Started(Position),
    /// The hub has confirmed this checkpoint.
    Checkpointed(Position),
    /// The hub process of this name accepts connections.
    Active(String),
    /// The worker of this name is about to be killed, or frozen for longer than its lease.
    Absent(String),
    Fault(String),
}
