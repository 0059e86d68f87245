//! What happens when a hub's job leaves one state and enters the next (specification, 16.1 and 16.3).

use std::time::Duration;

use nacp_jobs::failure::{self, Failure};
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::record::Verdict;
use nacp_link::Answer;
use nacp_proto::AppId;
use sha2::{Digest as _, Sha256};

use crate::catalog::Job;
use crate::hub::Hub;
use crate::job::blame::{self, Cause, Next};
use crate::job::record::error_text;
use crate::job::state::{Input, State};
use crate::ledger::DEADLINE_BATCH;
use crate::pending::AfterCommit;

impl Hub {
    /// Applies an input. Returns whether it has had an effect.
    pub(super) fn apply(&mut self, io: &mut Io, id: JobId, input: Input) -> bool {
        self.apply_until(io, id, input, None)
    }

    /// The only place where a job's state changes. `deadline` ends a wait or a retention period.
    fn apply_until(&mut self, io: &mut Io, id: JobId, input: Input, deadline: Option<u64>) -> bool {
        let job = self.ledger.job(id);
        let Some((job, to)) = job.and_then(|job| Some((job, job.state().on(input)?))) else {
            return false;
        };
        let (from, record) = (job.state(), &job.record);
        tracing::trace!(job = %record.name, key = record.key.as_str(), ?from, ?input, ?to, "job transition");
        if from == State::Queued {
            self.placement.dequeue(id, record);
            if record.reservation.is_some() {
                self.withdraw_reservation(id);
            }
        } else if to == State::Queued {
            self.placement.enqueue(&self.ledger, id, record);
        }
        let attempt = || self.placement.attempt(id);
        let due = || attempt().filter(|_| to == State::Running)?.due;
        self.ledger.enter(io, id, to, deadline.or_else(due));
        self.callers.publish(&self.ledger, id);
        self.callers.complete_controls(io, &self.ledger, id);
        true
    }

    /// Lets a job that has no attempt wait for the next one.
    pub(crate) fn requeue(&mut self, io: &mut Io, id: JobId, delay: Option<Duration>) {
        let Some(Job { record, .. }) = self.ledger.job(id) else {
            return;
        };
        let is_paused = record.pause == Some(true);
        let awaits_batch = record.awaited_batch().is_some();
        let now = self.ledger.now(io);
        let blocked_until = self.placement.attempts().lingering.until(id, now);
        let early = self.ledger.early_plan(io, id).map(|plan| plan.due());
        let (input, deadline) = match (delay.filter(|delay| !delay.is_zero()), blocked_until) {
            _ if is_paused => (Input::Hold, None),
            _ if awaits_batch => (Input::Wait, None),
            _ if early.is_some() => (Input::Schedule, early.flatten()),
            (Some(delay), _) => (Input::Delay, Some(self.ledger.clock().after(io, delay))),
            (None, Some(until)) => (Input::Block, Some(until)),
            (None, None) => (Input::Queue, None),
        };
        self.apply_until(io, id, input, deadline);
    }

    /// The only place where an attempt stops being current. `answer` is the job's outcome if nothing follows.
    pub(crate) fn end_attempt(&mut self, io: &mut Io, id: JobId, cause: Cause, answer: Answer) {
        let Some(mut attempt) = self.placement.end_attempt(io, &self.ledger, id, cause) else {
            return;
        };
        let Some(next) = self
            .ledger
            .end_attempt(io, id, &mut attempt, cause, &answer)
        else {
            return;
        };
        match next {
            Next::Finish(Verdict::Aborted) if cause != Cause::Aborted => {
                self.finish_aborted(io, id)
            }
            Next::Finish(Verdict::Failed) if matches!(cause, Cause::Lost(_)) => {
                let (max, last) = (self.ledger.config().max_losses, error_text(&answer));
                let error = format!(
                    "the job has lost its worker too often (`max_losses` is {max}); the last time, {}",
                    last.unwrap_or_default()
                );
                let answer = Failure::new(&error).of_kind(Failure::WORKER_LOST).failed();
                self.finish(io, id, Verdict::Failed, answer)
            }
            Next::Finish(verdict) => self.finish(io, id, verdict, answer),
            Next::Requeue => self.requeue(io, id, attempt.delay_after),
            Next::Retry(delay) => {
                let delay = blame::jittered(delay, random(&attempt.key));
                self.requeue(io, id, Some(delay));
            }
        }
        self.ledger
            .after_commit(AfterCommit::Release(attempt.worker, attempt.key, None));
    }

    /// Stores the outcome of a job that has no attempt.
    pub(super) fn finish(&mut self, io: &mut Io, id: JobId, verdict: Verdict, answer: Answer) {
        if !self.ledger.set_outcome(id, verdict, &answer) {
            return;
        }
        self.apply(io, id, Input::Finish(verdict));
        self.ledger
            .after_commit(AfterCommit::Finish(id, verdict, answer));
        self.placement.drop_signals(id);
    }

    pub(crate) fn finish_aborted(&mut self, io: &mut Io, id: JobId) {
        self.finish(io, id, Verdict::Aborted, failure::aborted());
    }

    /// Call it when a job has been aborted and when a write has failed, since either may come first (specification, 16.1.9).
    pub(crate) fn discard_oversized(&mut self, io: &mut Io, id: JobId) {
        if self.ledger.discard_oversized(id) {
            self.finish_aborted(io, id);
        }
    }

    pub(crate) fn handle_finish_committed(
        &mut self,
        io: &mut Io,
        id: JobId,
        verdict: Verdict,
        answer: &Answer,
    ) {
        let keep_results = self.ledger.config().keep_results;
        let expiry = self.ledger.clock().after(io, keep_results);
        if self.apply_until(io, id, Input::Committed(verdict), Some(expiry))
            && let Some(job) = self.ledger.job(id)
        {
            self.callers.end_all(id, answer, job.record.total_parts);
            self.ledger.regain(id);
            // One goes in any case, so that evictions keep up with a write that finishes many jobs.
            if self.ledger.evict() {
                self.ledger.trim(io);
            }
        }
    }

    /// As [`Self::revive`], and logs it.
    pub(crate) fn retry_one(&mut self, io: &mut Io, id: JobId, by: &AppId, from_start: bool) {
        if let Some(Job { record, .. }) = self.ledger.job(id) {
            tracing::info!(job = %record.name, key = record.key.as_str(), %by, "retrying a job");
        }
        self.revive(io, id, by, from_start);
    }

    /// Queues a failed or aborted job again.
    pub(crate) fn revive(&mut self, io: &mut Io, id: JobId, by: &AppId, from_start: bool) {
        if !self.ledger.clear_outcome(id, by, from_start) {
            return;
        }
        self.requeue(io, id, None);
        self.ledger.after_commit(AfterCommit::Accept(id));
    }

    pub(crate) fn handle_deadlines(&mut self, io: &mut Io) {
        self.placement.handle_timeout(self.ledger.now(io));
        self.ledger.trim(io);
        let now = self.ledger.now(io);
        let date = self.ledger.clock().certain_date(io.now);
        for _ in 0..DEADLINE_BATCH {
            let Some(id) = self.ledger.pop_due(now, date) else {
                return;
            };
            if self.placement.request_list(id) {
                self.apply(io, id, Input::Expire);
            } else {
                self.requeue(io, id, None);
            }
        }
    }
}

/// Derives a random number from an attempt key, which has a random part.
fn random(key: &str) -> u16 {
    let hash = Sha256::digest(key);
    u16::from_be_bytes([hash[0], hash[1]])
}
