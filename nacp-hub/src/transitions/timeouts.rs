//! Attempt timeouts, which an outage does not use up (specification, 16.3.11).

use std::time::Duration;

use nacp_jobs::failure::TIMEOUT_EXCEEDED;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_proto::AppId;

use crate::clock::millis;
use crate::hub::Hub;
use crate::job::blame::Cause;
use crate::job::state::{Input, State};
use crate::pending::AfterCommit;

impl Hub {
    /// Gives a running attempt its whole time again.
    pub(super) fn restart_timeout(&mut self, io: &mut Io, id: JobId) {
        self.extend_timeout(io, id, u64::MAX);
    }

    pub(crate) fn extend_timeouts(&mut self, io: &mut Io, outage: u64) {
        for id in self.placement.attempts().jobs() {
            self.extend_timeout(io, id, outage);
        }
    }

    /// Applies a reloaded timeout to an attempt that has had another. It counts from now, as after a resume.
    pub(crate) fn change_timeout(&mut self, io: &mut Io, id: JobId, before: Option<Duration>) {
        let (timeout, state) = (self.ledger.timeout_of(id), self.ledger.state(id));
        if timeout == before || self.placement.attempt(id).is_none() {
            return;
        }
        match (state, timeout) {
            (Some(State::Starting), _) | (Some(State::Stopping), Some(_)) => {}
            // Without a timeout, nothing would end the wait for it.
            (Some(State::Stopping), None) => {
                self.placement.expect_lingering(io, &self.ledger, id);
                self.give_up_overdue(io, id);
            }
            (_, Some(_)) => self.restart_timeout(io, id),
            (_, None) => {
                self.placement.set_due(id, None);
                if !self.apply(io, id, Input::Excuse) && state == Some(State::Running) {
                    self.ledger.enter(io, id, State::Running, None);
                }
            }
        }
    }

    /// Gives an attempt back so many milliseconds, as far as it has used them.
    pub(crate) fn extend_timeout(&mut self, io: &mut Io, id: JobId, outage: u64) {
        let state = self.ledger.state(id);
        let whole = match state {
            Some(State::Stopping) => Some(self.ledger.config().stop_timeout),
            _ => self.ledger.timeout_of(id),
        };
        let (Some(whole), Some(attempt)) = (whole, self.placement.attempt(id)) else {
            return;
        };
        let due = attempt.due.unwrap_or(0).saturating_add(outage);
        let due = due.min(self.ledger.clock().after(io, whole));
        self.placement.set_due(id, Some(due));
        if state == Some(State::Running) {
            self.ledger.enter(io, id, State::Running, Some(due));
        } else if due > self.ledger.now(io) {
            self.apply(io, id, Input::Excuse);
        }
    }

    /// Call it before timers fire. While the hub was frozen, it could neither hear a result nor store a checkpoint.
    pub(crate) fn excuse_stall(&mut self, io: &mut Io) {
        if let Some(stall) = self.timers.take_stall(self.ledger.now(io)) {
            self.extend_timeouts(io, stall);
        }
    }

    /// Acts on a worker's response to `NApp.lease`, which follows all that it had sent. It was unheard for `outage`.
    pub(super) fn review_timeouts(&mut self, io: &mut Io, app: &AppId, outage: u64) {
        let jobs = &self.ledger.config().jobs;
        if jobs.iter().all(|job| job.attempt_timeout.is_none()) {
            return;
        }
        for id in self.placement.attempts_of(app) {
            let (Some(timeout), Some(attempt)) =
                (self.ledger.timeout_of(id), self.placement.attempt(id))
            else {
                continue;
            };
            // A handler that blocks its process causes outages of its own, so there must be an end to them.
            let limit = millis(timeout.max(self.ledger.config().lease));
            let number = attempt.number;
            let outage = self.placement.excuse(id, outage, limit);
            if outage > 0 {
                self.extend_timeout(io, id, outage);
            }
            let due = self.placement.attempt(id).and_then(|attempt| attempt.due);
            match self.ledger.state(id) {
                // Its checkpoints may be waiting for the store, and are committed first.
                Some(State::Overdue) if self.ledger.store().error().is_none() => {
                    self.ledger.after_commit(AfterCommit::Overdue(id, number))
                }
                Some(State::Stopping) if due.is_some_and(|due| due <= self.ledger.now(io)) => {
                    tracing::warn!(worker = %app, "an attempt that timed out has not stopped within `stop_timeout`");
                    self.placement.add_lingering(id, app, 0);
                    self.give_up_overdue(io, id);
                }
                _ => {}
            }
        }
    }

    /// Stops an attempt that is still overdue.
    pub(crate) fn time_out(&mut self, io: &mut Io, id: JobId, number: u32) {
        let is_overdue = self.ledger.state(id) == Some(State::Overdue);
        let attempt = self.placement.attempt(id);
        if !is_overdue || attempt.is_none_or(|it| it.number != number) {
            return;
        }
        if self.placement.request_stop(id) {
            self.apply(io, id, Input::Stop);
            self.restart_timeout(io, id);
        } else {
            self.placement.expect_lingering(io, &self.ledger, id);
            self.give_up_overdue(io, id);
        }
    }

    fn give_up_overdue(&mut self, io: &mut Io, id: JobId) {
        self.give_up(io, id, Cause::TimedOut, TIMEOUT_EXCEEDED);
    }

    /// Stores how long the attempts have run, so that the next hub does not count the time in which there was none.
    pub(crate) fn save_run_time(&mut self, io: &Io) {
        let attempts = self.placement.attempts();
        if attempts.iter().any(|(_, attempt)| attempt.due.is_some()) {
            self.ledger.save_seen(io);
        }
    }
}
