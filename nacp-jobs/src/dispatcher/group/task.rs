//! A dispatched call, as its group sees it.

use nacp_proto::{AppId, Text};

use crate::submission::Placement;

/// Where a task is. Each variant corresponds to one set of the group or of a worker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Position {
    /// In no set: backing off, or without an eligible worker for its key.
    #[default]
    Parked,
    /// Waiting for any free slot.
    Shared,
    /// Waiting for a slot of this worker.
    Queued(AppId),
    /// To be sent to this worker without a slot, because it has the job.
    Joining(AppId),
    Assigned(AppId),
}

#[derive(Debug, Default)]
pub(super) struct Task {
    pub(super) key: Option<Text>,
    pub(super) hash: u64,
    pub(super) placement: Placement,
    pub(super) position: Position,
    /// Orders the lookups of waiting keys; 0 if none is needed.
    pub(super) ticket: u64,
    /// A worker that knows the key, and whether a request there needs no slot.
    pub(super) holder: Option<(AppId, bool)>,
    /// Workers whose handlers have declined it since its last backoff.
    pub(super) declined: Vec<AppId>,
    pub(super) backoffs: u32,
    pub(super) is_backing_off: bool,
    pub(super) losses: u32,
    /// Workers that may still run it after a failover.
    pub(super) left_behind: Vec<AppId>,
    /// Whether it may only join a job, because it was aborted or has expired.
    pub(super) is_join_only: bool,
    /// Workers that have reported its job as expired. It does not follow other calls with its key there.
    pub(super) expired_at: Vec<AppId>,
}

impl Task {
    pub(super) const fn may_repeat(&self) -> bool {
        self.placement.is_idempotent || self.key.is_some()
    }

    pub(super) const fn worker(&self) -> Option<&AppId> {
        if let Position::Assigned(worker) = &self.position {
            Some(worker)
        } else {
            None
        }
    }
}
