//! Attempt timeouts, which an outage does not use up (specification, 16.3.11).

use std::time::Duration;

use nacp_proto::AppId;

use crate::failure::TIMEOUT_EXCEEDED;
use crate::hub::clock::millis;
use crate::hub::job::blame::Cause;
use crate::hub::job::state::{Input, State};
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::Io;

impl Hub {
    pub(in crate::hub) fn timeout_of(&self, id: JobId) -> Option<Duration> {
        let name = &self.catalog.get(id)?.record.name;
        self.catalog.policy(name)?.attempt_timeout
    }

    /// Gives a running attempt its whole time again.
    pub(in crate::hub) fn restart_timeout(&mut self, io: &mut Io, id: JobId) {
        self.extend_timeout(io, id, u64::MAX);
    }

    /// Call it after each read and write. While either fails, no attempt can checkpoint, so that time does not count.
    pub(in crate::hub) fn excuse_store_failure(&mut self, io: &mut Io) {
        let is_failing = self.store.error().is_some();
        if let Some(outage) = self
            .timers
            .take_store_outage(self.clock.now(io), is_failing)
        {
            self.extend_timeouts(io, outage);
        }
    }

    fn extend_timeouts(&mut self, io: &mut Io, outage: u64) {
        for id in self.attempts.jobs() {
            self.extend_timeout(io, id, outage);
        }
    }

    /// Applies a reloaded timeout to an attempt that has had another. It counts from now, as after a resume.
    pub(in crate::hub) fn change_timeout(
        &mut self,
        io: &mut Io,
        id: JobId,
        before: Option<Duration>,
    ) {
        let (timeout, state) = (self.timeout_of(id), self.catalog.state(id));
        let Some(attempt) = self.attempts.get_mut(id).filter(|_| timeout != before) else {
            return;
        };
        match (state, timeout) {
            (Some(State::Starting), _) | (Some(State::Stopping), Some(_)) => {}
            // Without a timeout, nothing would end the wait for it.
            (Some(State::Stopping), None) => {
                self.expect_lingering(io, id);
                self.give_up(io, id, Cause::TimedOut, TIMEOUT_EXCEEDED);
            }
            (_, Some(_)) => self.restart_timeout(io, id),
            (_, None) => {
                attempt.due = None;
                if !self.apply(io, id, Input::Excuse) && state == Some(State::Running) {
                    self.enter(io, id, State::Running, None);
                }
            }
        }
    }

    /// Gives an attempt back so many milliseconds, as far as it has used them.
    pub(in crate::hub) fn extend_timeout(&mut self, io: &mut Io, id: JobId, outage: u64) {
        let state = self.catalog.state(id);
        let whole = match state {
            Some(State::Stopping) => Some(self.config.stop_timeout),
            _ => self.timeout_of(id),
        };
        let (Some(whole), Some(attempt)) = (whole, self.attempts.get_mut(id)) else {
            return;
        };
        let due = attempt.due.unwrap_or(0).saturating_add(outage);
        let due = due.min(self.clock.after(io, whole));
        attempt.due = Some(due);
        if state == Some(State::Running) {
            self.enter(io, id, State::Running, Some(due));
        } else if due > self.clock.now(io) {
            self.apply(io, id, Input::Excuse);
        }
    }

    /// Call it before timers fire. While the hub was frozen, it could neither hear a result nor store a checkpoint.
    pub(in crate::hub) fn excuse_stall(&mut self, io: &mut Io) {
        if let Some(stall) = self.timers.take_stall(self.clock.now(io)) {
            self.extend_timeouts(io, stall);
        }
    }

    /// Acts on a worker's response to `NApp.lease`, which follows all that it had sent. It was unheard for `outage`.
    pub(super) fn review_timeouts(&mut self, io: &mut Io, app: &AppId, outage: u64) {
        if self
            .config
            .jobs
            .iter()
            .all(|job| job.attempt_timeout.is_none())
        {
            return;
        }
        for id in self.attempts.workers.attempts_of(app) {
            let (Some(timeout), Some(attempt)) = (self.timeout_of(id), self.attempts.get_mut(id))
            else {
                continue;
            };
            // A handler that blocks its process causes outages of its own, so there must be an end to them.
            let allowed = millis(timeout.max(self.config.lease)).saturating_sub(attempt.excused);
            let (outage, number) = (outage.min(allowed), attempt.number);
            attempt.excused += outage;
            if outage > 0 {
                self.extend_timeout(io, id, outage);
            }
            let due = self.attempts.get(id).and_then(|attempt| attempt.due);
            match self.catalog.state(id) {
                // Its checkpoints may be waiting for the store, and are committed first.
                Some(State::Overdue) if self.store.error().is_none() => {
                    self.store.after_commit(Commit::Overdue(id, number))
                }
                Some(State::Stopping) if due.is_some_and(|due| due <= self.clock.now(io)) => {
                    tracing::warn!(worker = %app, "an attempt that timed out has not stopped within `stop_timeout`");
                    self.attempts.lingering.insert(id, app, 0);
                    self.give_up(io, id, Cause::TimedOut, TIMEOUT_EXCEEDED);
                }
                _ => {}
            }
        }
    }

    /// Stops an attempt that is still overdue.
    pub(in crate::hub) fn time_out(&mut self, io: &mut Io, id: JobId, number: u32) {
        let is_overdue = self.catalog.state(id) == Some(State::Overdue);
        let Some(attempt) = self.attempts.numbered(id, number).filter(|_| is_overdue) else {
            return;
        };
        let app = attempt.worker.clone();
        match self
            .attempts
            .workers
            .change(&app)
            .filter(|worker| worker.can_stop)
        {
            Some(worker) => {
                worker.wants_list = true;
                self.apply(io, id, Input::Stop);
                self.restart_timeout(io, id);
            }
            None => {
                self.expect_lingering(io, id);
                self.give_up(io, id, Cause::TimedOut, TIMEOUT_EXCEEDED);
            }
        }
    }

    /// Stores how long the attempts have run, so that the next hub does not count the time in which there was none.
    pub(in crate::hub) fn save_run_time(&mut self, io: &Io) {
        if self
            .attempts
            .iter()
            .any(|(_, attempt)| attempt.due.is_some())
        {
            self.store.meta.seen = Some(self.clock.date(io.now));
            self.store.save_meta();
        }
    }
}
