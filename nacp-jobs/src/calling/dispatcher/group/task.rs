//! A dispatched call, as its group sees it.

use nacp_link::{Answer, Login};
use nacp_proto::{AppId, Text};

use crate::calling::submission::Placement;

/// Where a task is. Each variant corresponds to a set of the group or of its workers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Position {
    /// In no set: backing off, or without an eligible worker for its key.
    #[default]
    Parked,
    /// Waiting for any free slot.
    Shared,
    /// Waiting for a slot of this worker.
    Queued(AppId),
    /// Waiting in the queue of each worker that has not declined it, so that it holds up nothing at the others.
    Remaining(Box<[AppId]>),
    /// To be sent to this worker without a slot, because it has the job.
    Joining(AppId),
    Assigned(AppId),
}

#[derive(Debug, Default)]
pub(in crate::calling::dispatcher) struct Task {
    pub(super) key: Option<Text>,
    pub(super) login: Login,
    pub(super) hash: u64,
    pub(super) placement: Placement,
    is_idempotent: bool,
    pub(super) position: Position,
    /// Orders the lookups of waiting keys; 0 if none is needed.
    pub(super) ticket: u64,
    /// A worker that knows the key, and whether a request there needs no slot.
    pub(super) holder: Option<(AppId, bool)>,
    pub(super) attempts: Attempts,
    pub(super) backoffs: u32,
    pub(super) is_backing_off: bool,
    pub(super) losses: u32,
    /// How often it has been taken out of a worker's queue.
    pub(super) moves: u8,
    /// Whether it may only join a job, because it was aborted or has expired.
    pub(super) is_join_only: bool,
}

impl Task {
    pub(in crate::calling::dispatcher) fn new(
        key: Option<Text>,
        login: Login,
        placement: Placement,
        is_idempotent: bool,
    ) -> Self {
        Self {
            hash: key.as_deref().map_or(0, super::hash::of),
            key,
            login,
            placement,
            is_idempotent,
            ..Self::default()
        }
    }

    pub(super) const fn may_repeat(&self) -> bool {
        self.is_idempotent || self.key.is_some()
    }

    /// Returns whether it waits for an expired worker that has its job until that worker's link is dropped, since moving would repeat work.
    pub(super) const fn is_patient(&self) -> bool {
        !self.is_idempotent && !self.is_join_only
    }

    /// Returns whether a worker has declined it, and it ends if the others do.
    pub(super) fn is_failing(&self) -> bool {
        self.attempts.refusal().is_some()
    }

    pub(super) const fn worker(&self) -> Option<&AppId> {
        if let Position::Assigned(worker) = &self.position {
            Some(worker)
        } else {
            None
        }
    }
}

/// How an attempt at one worker has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The handler has declined the task since its last backoff.
    Declined,
    /// The worker may still run it after a failover.
    LeftBehind,
    /// The job has expired there, so the task must not follow other calls with its key back.
    Expired,
    /// The submission avoids this worker, where an earlier one has failed.
    Avoided,
}

/// The earlier attempts that still affect a task, each with the refusal that the task may fail with.
#[derive(Debug, Default)]
pub(super) struct Attempts(Vec<(AppId, Attempt, Option<Box<Answer>>)>);

impl Attempts {
    pub(super) fn has(&self, worker: &AppId, attempt: Attempt) -> bool {
        self.position(worker, attempt).is_some()
    }

    /// A later attempt has a greater position.
    pub(super) fn position(&self, worker: &AppId, attempt: Attempt) -> Option<usize> {
        self.0
            .iter()
            .position(|(app, found, _)| *found == attempt && app == worker)
    }

    pub(super) fn add(&mut self, worker: &AppId, attempt: Attempt) {
        if !self.has(worker, attempt) {
            self.0.push((worker.clone(), attempt, None));
        }
    }

    pub(super) fn add_declined(&mut self, worker: AppId, refusal: Option<Answer>) {
        self.0
            .push((worker, Attempt::Declined, refusal.map(Box::new)));
    }

    pub(super) fn refusal(&self) -> Option<&Answer> {
        self.0.iter().rev().find_map(|(.., it)| it.as_deref())
    }

    /// Removes the attempts of one kind, and returns their workers.
    pub(super) fn take(&mut self, attempt: Attempt) -> Vec<AppId> {
        self.0
            .extract_if(.., |(_, found, _)| *found == attempt)
            .map(|(app, ..)| app)
            .collect()
    }
}
