//! The client's side of `NApp.select`.

use std::collections::VecDeque;

use nacp_proto::{Payload, PayloadReadError};

use crate::wire::history::JobQuery;
use crate::wire::{Action, Counted, Select, Selected, encode};

/// What a [`JobSelection`] does to each of its jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BulkAction {
    /// Queues failed and aborted jobs again, from their last checkpoints.
    Retry,
    /// Queues failed and aborted jobs again, from the start.
    RetryFromStart,
    /// Aborts unfinished jobs, without waiting for their attempts to stop.
    Abort,
    /// Deletes finished jobs and evicted keys, so that they can run again. A worker serves it too, for a query with a key.
    Delete,
    /// Sets the priority of queued, delayed and paused jobs.
    Prioritize(i32),
    /// Ends the delays of delayed jobs, before a start or a retry. It skips those that wait for a batch.
    Start,
}

/// An action on all jobs of a hub that match a query, and how far it has come.
///
/// The hub applies it in steps of at most 1000 jobs. Jobs that are submitted after the first step are not selected. To ask a
/// person first, apply a [`dry_run`](Self::dry_run), show its count, and then apply what [`confirm`](Self::confirm) returns.
#[derive(Debug, Clone)]
#[must_use = "a selection does nothing until it is applied"]
pub struct JobSelection {
    request: Select,
    totals: Selected,
    is_complete: bool,
    /// What a dry run has counted, or what remains of that once it is confirmed.
    counted: VecDeque<Counted>,
    /// How many jobs the confirmed dry run has applied to, skipped and been denied.
    total: Option<u64>,
}

/// Why a [`JobSelection`] cannot be [confirmed](JobSelection::confirm).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfirmError {
    /// It is no dry run, or has steps left.
    #[error("only a complete dry run can be confirmed")]
    Incomplete,
    /// The hub has not said which jobs it has counted.
    #[error("this hub cannot restrict an action to the jobs that it has counted: upgrade it")]
    Unsupported,
}

impl JobSelection {
    /// Selects the jobs that match `query` and are in a stage that the action is for. The query's `limit` and `cursor` do not
    /// apply, and the default query matches every job.
    pub fn new(query: &JobQuery, action: BulkAction) -> Self {
        let (kind, priority) = match action {
            BulkAction::Retry | BulkAction::RetryFromStart => (Action::Retry, None),
            BulkAction::Abort => (Action::Abort, None),
            BulkAction::Delete => (Action::Delete, None),
            BulkAction::Start => (Action::Start, None),
            BulkAction::Prioritize(priority) => (Action::Prioritize, Some(priority)),
        };
        Self {
            request: Select {
                query: encode(&JobQuery {
                    limit: None,
                    cursor: None,
                    ..query.clone()
                }),
                action: kind,
                priority,
                from_start: action == BulkAction::RetryFromStart,
                is_dry_run: false,
                range: None,
                counted: None,
            },
            totals: Selected::default(),
            is_complete: false,
            counted: VecDeque::new(),
            total: None,
        }
    }

    /// Only counts the jobs, and changes none. It holds 8 bytes for each.
    pub const fn dry_run(mut self) -> Self {
        self.request.is_dry_run = true;
        self
    }

    /// Returns the selection that applies a complete dry run to the jobs that it has counted, and to no other.
    ///
    /// One that no longer matches the query counts as [skipped](Self::skipped) after the last step. A hub that has restarted since
    /// the dry run refuses each step.
    ///
    /// # Errors
    ///
    /// Fails unless this is a complete dry run at a hub that lists the counted jobs.
    pub fn confirm(&self) -> Result<Self, ConfirmError> {
        if !self.request.is_dry_run || !self.is_complete {
            return Err(ConfirmError::Incomplete);
        }
        let listed = self.counted.iter().map(|it| it.jobs.len() as u64);
        if listed.sum::<u64>() != self.applied() {
            return Err(ConfirmError::Unsupported);
        }
        let (mut confirmed, unchanged) =
            (self.clone(), self.skipped().saturating_add(self.denied()));
        confirmed.total = Some(self.applied().saturating_add(unchanged));
        confirmed.request.is_dry_run = false;
        let totals = &mut confirmed.totals;
        (totals.applied, totals.skipped, totals.shared) = (0, 0, 0);
        totals.of_other_users = 0;
        confirmed.next_part();
        Ok(confirmed)
    }

    /// Returns how many jobs the hub has confirmed as changed, or would change in a dry run.
    pub const fn applied(&self) -> u64 {
        self.totals.applied
    }

    /// Returns how many jobs the action could not change: they were already aborted or about to succeed, wait for a batch,
    /// are [shared](Self::shared), or the hub lacks the argument or the name for a retry.
    pub const fn skipped(&self) -> u64 {
        self.totals.skipped
    }

    /// Returns how many of the skipped jobs have left the query's batch instead of being deleted or aborted, because another batch
    /// has them too.
    pub const fn shared(&self) -> u64 {
        self.totals.shared
    }

    /// Returns how many of the [applied](Self::applied) jobs belong to other users, whose keys an operator's query matches too.
    pub const fn of_other_users(&self) -> u64 {
        self.totals.of_other_users
    }

    /// Returns how many jobs this app can see or count, but may not change.
    pub const fn denied(&self) -> u64 {
        self.totals.denied
    }

    /// Returns whether the query's name is not one of the hub's.
    pub const fn is_unknown_name(&self) -> bool {
        self.totals.is_unknown_name
    }

    /// Returns whether this app can see no job of the query's batch.
    pub const fn is_unknown_batch(&self) -> bool {
        self.totals.is_unknown_batch
    }

    /// Returns the argument of the next [`SELECT`](crate::wire::SELECT) request, or `None` after the last step.
    ///
    /// This is for a client without `nacp`, whose `NApp::apply_selection` makes these requests.
    pub fn next_request(&self) -> Option<Payload> {
        (!self.is_complete).then(|| encode(&self.request))
    }

    /// Counts the successful response to that request.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if the response cannot be decoded.
    pub fn handle_response(&mut self, response: &Payload) -> Result<(), PayloadReadError> {
        let (step, totals): (Selected, _) = (response.decode()?, &mut self.totals);
        totals.applied = totals.applied.saturating_add(step.applied);
        totals.skipped = totals.skipped.saturating_add(step.skipped);
        totals.denied = totals.denied.saturating_add(step.denied);
        totals.is_unknown_name |= step.is_unknown_name;
        totals.is_unknown_batch |= step.is_unknown_batch;
        totals.shared = totals.shared.saturating_add(step.shared);
        totals.of_other_users = totals.of_other_users.saturating_add(step.of_other_users);
        self.counted
            .extend(step.counted.filter(|_| self.total.is_none()));
        self.request.range = step.range;
        if step.range.is_none() {
            self.next_part();
        }
        Ok(())
    }

    /// Continues with the jobs that the next step of the confirmed dry run has counted, or completes the selection.
    fn next_part(&mut self) {
        self.request.counted = self.total.and_then(|_| self.counted.pop_front());
        self.is_complete = self.request.counted.is_none();
        if let Some(total) = self.total.filter(|_| self.is_complete) {
            let others = self.applied().saturating_add(self.denied());
            self.totals.skipped = total.saturating_sub(others);
        }
    }
}
