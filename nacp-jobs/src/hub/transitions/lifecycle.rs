//! What happens when a hub's job leaves one state and enters the next (specification, 16.1 and 16.3).

use std::time::Duration;

use nacp_link::Answer;
use nacp_proto::{AppId, Text};

use crate::failure::Failure;
use crate::hub::catalog::Job;
use crate::hub::job::blame::{self, Tally};
use crate::hub::job::record::{Error, Field};
use crate::hub::job::state::{Input, State};
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::{HubPurpose, Io, Purpose};
use crate::owner::readers::Ending;
use crate::record::Verdict;
use crate::wire::Status;

/// The deadlines handled before other work gets a turn.
pub(in crate::hub) const DEADLINE_BATCH: usize = 1024;
const MAX_ERROR_BYTES: usize = 512;

pub(in crate::hub) fn ending(id: JobId, answer: Answer, parts: u64) -> Ending {
    let reports = answer
        .result()
        .is_none()
        .then_some(Purpose::Hub(HubPurpose::Reported(id)));
    Ending {
        answer,
        parts,
        reports,
    }
}

/// Returns the start of an error message, for lists.
pub(super) fn error_text(answer: &Answer) -> Option<String> {
    let why = answer.why()?;
    let error = Failure::read(answer.payload()).error;
    let text = if error.is_empty() { why } else { &error };
    Some(text[..text.floor_char_boundary(MAX_ERROR_BYTES)].to_owned())
}

impl Hub {
    /// Adds a stored job. The wall clock may have stepped, or the options changed, since its record was written.
    pub(in crate::hub) fn restore(&mut self, io: &Io, id: JobId, mut job: Box<Job>) {
        let (record, policy) = (&job.record, self.catalog.policy(&job.record.name));
        let since = |date: u64| {
            record
                .at
                .map(|at| Duration::from_millis(at.saturating_sub(date)))
        };
        let now = self.clock.date(io.now);
        let left = match job.state() {
            State::Finished(_) => Some(self.retention.remaining(
                record.boot,
                record.at.unwrap_or(0),
                now,
            )),
            State::Delayed => {
                let delay = policy.map(|policy| policy.delay_before(record.failures));
                let longest = blame::jittered(delay.unwrap_or_default(), u16::MAX);
                Some(since(now).unwrap_or_default().min(longest))
            }
            State::Running | State::Unconfirmed => policy
                .and_then(|policy| policy.attempt_timeout)
                .map(|whole| {
                    let left = self.store.meta.seen.and_then(since).unwrap_or(whole);
                    // The attempt may have finished in time while no hub was running, so its worker gets a lease to return.
                    left.min(whole).max(self.config.lease)
                }),
            State::Queued
            | State::Blocked
            | State::Scheduled
            | State::Waiting
            | State::Held
            | State::Starting
            | State::Paused
            | State::Overdue
            | State::Stopping
            | State::Committing(..) => None,
        };
        let deadline = left.map(|left| self.clock.after(io, left));
        if let Some(due) = deadline.filter(|_| job.state() == State::Running) {
            job.record.at = Some(self.clock.date_of(due));
            self.store.save(id, &job.record);
        }
        self.restore_attempt(io, id, &job.record, deadline);
        let deadline = deadline.filter(|_| job.state() != State::Unconfirmed);
        self.insert(io, id, job, deadline);
    }

    pub(in crate::hub) fn insert(
        &mut self,
        io: &Io,
        id: JobId,
        job: Box<Job>,
        deadline: Option<u64>,
    ) {
        if job.state() == State::Queued {
            self.scheduler.push(
                &job.record.name,
                job.record.ticket(id),
                job.record.needs(self.config.max_losses),
            );
        }
        self.catalog.insert(io, id, job, deadline);
    }

    /// Applies an input. Returns whether it has had an effect.
    pub(super) fn apply(&mut self, io: &mut Io, id: JobId, input: Input) -> bool {
        self.apply_until(io, id, input, None)
    }

    /// The only place where a job's state changes. `deadline` ends a wait or a retention period.
    fn apply_until(&mut self, io: &mut Io, id: JobId, input: Input, deadline: Option<u64>) -> bool {
        let Some((job, to)) = self
            .catalog
            .get(id)
            .and_then(|job| Some((job, job.state().on(input)?)))
        else {
            return false;
        };
        let (from, record) = (job.state(), &job.record);
        tracing::trace!(job = %record.name, key = record.key.as_str(), ?from, ?input, ?to, "job transition");
        if from == State::Queued {
            self.scheduler.remove(&record.name, record.ticket(id));
            if record.reservation.is_some() {
                self.withdraw_reservation(id);
            }
        } else if to == State::Queued {
            self.scheduler.push(
                &record.name,
                record.ticket(id),
                record.needs(self.config.max_losses),
            );
        }
        let due = || self.attempts.get(id).filter(|_| to == State::Running)?.due;
        self.enter(io, id, to, deadline.or_else(due));
        self.publish(id);
        self.complete_controls(io, id);
        true
    }

    /// Indexes a job under a state and its deadline, and stores the record if that shows them.
    pub(super) fn enter(&mut self, io: &Io, id: JobId, to: State, deadline: Option<u64>) {
        let Some(job) = self.catalog.get_mut(id) else {
            return;
        };
        let (from, record) = (job.state(), &mut job.record);
        let stored = match to {
            State::Committing(verdict, _) => (verdict.stage(), Some(self.clock.date(io.now))),
            State::Finished(_) | State::Unconfirmed | State::Overdue | State::Stopping => {
                (record.stage, record.at)
            }
            State::Scheduled => (to.stage(), record.start_at()),
            State::Running | State::Delayed => {
                (to.stage(), deadline.map(|at| self.clock.date_of(at)))
            }
            State::Queued
            | State::Blocked
            | State::Waiting
            | State::Held
            | State::Starting
            | State::Paused => (to.stage(), None),
        };
        let is_changed =
            (record.stage, record.at) != stored || from.has_attempt() != to.has_attempt();
        if is_changed || matches!(to, State::Committing(..)) {
            (record.stage, record.at) = stored;
            self.store.save(id, record);
        }
        self.catalog.set_state(io, id, to, deadline);
    }

    /// Lets a job that has no attempt wait for the next one.
    pub(in crate::hub) fn requeue(&mut self, io: &mut Io, id: JobId, delay: Option<Duration>) {
        let Some(Job { record, .. }) = self.catalog.get(id) else {
            return;
        };
        let (is_paused, awaits_batch) =
            (record.pause == Some(true), record.awaited_batch().is_some());
        let blocked_until = self.attempts.lingering.until(id, self.clock.now(io));
        let early = self.early_plan(io, id).map(|plan| plan.due());
        let (input, deadline) = match (delay.filter(|delay| !delay.is_zero()), blocked_until) {
            _ if is_paused => (Input::Hold, None),
            _ if awaits_batch => (Input::Wait, None),
            _ if early.is_some() => (Input::Schedule, early.flatten()),
            (Some(delay), _) => (Input::Delay, Some(self.clock.after(io, delay))),
            (None, Some(until)) => (Input::Block, Some(until)),
            (None, None) => (Input::Queue, None),
        };
        self.apply_until(io, id, input, deadline);
    }

    /// Stores the outcome of a job that has no attempt.
    pub(in crate::hub) fn finish(
        &mut self,
        io: &mut Io,
        id: JobId,
        verdict: Verdict,
        answer: Answer,
    ) {
        let Some(record) = self.catalog.record_mut(id) else {
            return;
        };
        record.boot = self.retention.boot();
        record.error = answer.why().zip(error_text(&answer)).map(|(why, text)| {
            Box::new(Error {
                why: Text::new(why),
                text,
                is_reported: false,
            })
        });
        if verdict == Verdict::Succeeded {
            for field in Field::INPUTS {
                if field != Field::Argument || !record.keeps_argument() {
                    self.store.set(id, record, field, None);
                }
            }
        } else if verdict == Verdict::Failed {
            tracing::warn!(job = %record.name, key = record.key.as_str(), error = error_text(&answer), "job failed");
        }
        self.store
            .set(id, record, Field::Result, Some(answer.payload().clone()));
        self.apply(io, id, Input::Finish(verdict));
        self.store.after_commit(Commit::Finish(id, verdict, answer));
        self.mailboxes.remove(&id);
    }

    pub(in crate::hub) fn handle_finish_committed(
        &mut self,
        io: &mut Io,
        id: JobId,
        verdict: Verdict,
        answer: &Answer,
    ) {
        let expiry = self.clock.after(io, self.config.keep_results);
        if self.apply_until(io, id, Input::Committed(verdict), Some(expiry))
            && let Some(job) = self.catalog.get(id)
        {
            for reader in self.readers.ids(id) {
                self.readers
                    .end(reader, ending(id, answer.clone(), job.record.total_parts));
            }
            self.catalog.regain(id);
            // One goes in any case, so that evictions keep up with a write that finishes many jobs.
            if self.evict(io) {
                self.trim(io);
            }
        }
    }

    pub(in crate::hub) fn handle_reported(&mut self, id: JobId) {
        if self.catalog.state(id) != Some(State::Finished(Verdict::Failed)) {
            return;
        }
        let Some(job) = self.catalog.get(id) else {
            self.deferred.reported.insert(id);
            self.fetch(vec![id], None);
            return;
        };
        if job.record.error.as_ref().is_some_and(|it| !it.is_reported)
            && let Some(record) = self.catalog.record_mut(id)
            && let Some(error) = &mut record.error
        {
            error.is_reported = true;
            self.store.save(id, record);
        }
    }

    /// As [`revive`](Self::revive), and logs it.
    pub(in crate::hub) fn retry_one(
        &mut self,
        io: &mut Io,
        id: JobId,
        by: &AppId,
        from_start: bool,
    ) {
        if let Some(Job { record, .. }) = self.catalog.get(id) {
            tracing::info!(job = %record.name, key = record.key.as_str(), %by, "retrying a job");
        }
        self.revive(io, id, by, from_start);
    }

    /// Queues a failed or aborted job again.
    pub(in crate::hub) fn revive(&mut self, io: &mut Io, id: JobId, by: &AppId, from_start: bool) {
        self.renew_age(io, id);
        let Some(job) = self.catalog.get_mut(id) else {
            return;
        };
        (job.is_accepted, job.is_abort_committed) = (false, false);
        let record = &mut job.record;
        record.operators.get_or_insert_default().retried_by = Some(by.clone());
        record.set_tally(Tally::default());
        (record.is_aborted, record.pause, record.error) = (false, None, None);
        self.store.set(id, record, Field::Result, None);
        if from_start {
            self.store.set(id, record, Field::Checkpoint, None);
            (record.parts, record.progress) = (0, None);
        }
        self.requeue(io, id, None);
        self.store.after_commit(Commit::Accept(id));
    }

    pub(in crate::hub) fn handle_deadlines(&mut self, io: &mut Io) {
        self.handle_ticks(io);
        self.scheduler.expire_paces(self.clock.now(io));
        self.attempts
            .reservations
            .handle_timeout(self.clock.now(io));
        self.trim(io);
        let (now, date) = (self.clock.now(io), self.clock.certain_date(io.now));
        for _ in 0..DEADLINE_BATCH {
            let Some(id) = self.catalog.pop_due(now, date) else {
                return;
            };
            match self.attempts.with_worker(id) {
                Some((_, worker)) => {
                    worker.wants_list = true;
                    self.apply(io, id, Input::Expire);
                }
                None => self.requeue(io, id, None),
            }
        }
    }

    /// Notes what a commit has confirmed, and informs the callers.
    pub(in crate::hub) fn confirm(&mut self, id: JobId, note: impl FnOnce(&mut Job)) {
        if let Some(job) = self.catalog.get_mut(id) {
            note(job);
        }
        self.publish(id);
    }

    /// Sends a job's status to the callers that do not have it.
    pub(in crate::hub) fn publish(&mut self, id: JobId) {
        if let Some(job) = self
            .catalog
            .get(id)
            .filter(|job| job.is_accepted && !job.stage().is_finished())
        {
            for reader in self.readers.ids(id) {
                let status = Status {
                    probe_ms: self.config.probe_interval(),
                    ..job.status()
                };
                self.readers.set_status(reader, status);
            }
        }
    }
}
