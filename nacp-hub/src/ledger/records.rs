//! Changes a record and saves it.

use std::ops::{Deref, DerefMut};

use nacp_jobs::Failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::keyed::Keyed;
use nacp_jobs::owner::log::Log;
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::wire;
use nacp_link::Answer;
use nacp_proto::{AppId, Headers, Payload, Text};

use super::Ledger;
use crate::attempts::{Attempt, Draft};
use crate::catalog::Job;
use crate::job::blame::{Allowance, Cause, Next, Tally};
use crate::job::plan::Plan;
use crate::job::record::{Error, Field, Record, error_id, error_text};
use crate::job::state::State;
use crate::pending::{AfterCommit, Read};
use crate::storage::Store;
use crate::storage::keys::Location;

/// The values that only `max_value_bytes` bounds.
const LARGE: [Field; 3] = [Field::Argument, Field::Checkpoint, Field::Result];

/// A record that is being changed. It is saved when this is dropped.
pub(crate) struct Edit<'a> {
    id: JobId,
    record: &'a mut Record,
    store: &'a mut Store<AfterCommit, Read>,
}

impl Edit<'_> {
    /// Changes or deletes a value.
    pub(crate) fn set(&mut self, field: Field, value: Option<Payload>) {
        self.store.set(self.id, self.record, field, value);
    }

    /// Adds text to `log`, which is the job's stored one.
    pub(crate) fn append_log(&mut self, log: &mut Log, skipped: u64, text: String) {
        self.store
            .append_log(self.id, self.record, log, skipped, text);
    }

    /// Stores the log of an attempt that has ended as one value, with the text that its worker could not report.
    fn close_log(&mut self, log: &mut Log, Draft { mut text, redrawn }: Draft) {
        text.extend(redrawn.map(|line| line + "\n"));
        if !text.is_empty() || self.record.chunks.is_some() {
            log.append(0, &text);
            self.store.rewrite_log(self.id, self.record, log);
        }
    }
}

impl Deref for Edit<'_> {
    type Target = Record;

    fn deref(&self) -> &Record {
        self.record
    }
}

impl DerefMut for Edit<'_> {
    fn deref_mut(&mut self) -> &mut Record {
        self.record
    }
}

impl Drop for Edit<'_> {
    fn drop(&mut self) {
        self.store.save(self.id);
    }
}

impl Ledger {
    /// Returns a record to change. Use [`change_plan`](Self::change_plan) and [`enter`](Self::enter) for what it is indexed by.
    pub(crate) fn edit(&mut self, id: JobId) -> Option<Edit<'_>> {
        let (record, store) = (self.catalog.record_mut(id)?, &mut self.store);
        Some(Edit { id, record, store })
    }

    /// Has the next write store a record as it is then.
    pub(crate) fn save(&mut self, id: JobId) {
        if self.catalog.get(id).is_some() {
            self.store.save(id);
        }
    }

    /// Adds a new job, which is accepted once it is committed. `due` ends its delay.
    pub(crate) fn insert(
        &mut self,
        mut record: Record,
        keyed: &Keyed,
        headers: Option<&Headers>,
        due: Option<u64>,
    ) -> JobId {
        let id = self.store.next_job();
        let headers = headers.filter(|headers| !headers.is_empty());
        self.store.set(
            id,
            &mut record,
            Field::Argument,
            Some(keyed.argument.clone()),
        );
        self.store
            .set(id, &mut record, Field::Headers, headers.map(wire::encode));
        self.store.save(id);
        self.store.after_commit(AfterCommit::Accept(id));
        let mut job = Job::new(record);
        job.is_accepted = false;
        self.catalog.index_key(&keyed.key, id);
        self.catalog.insert(id, job, due);
        id
    }

    pub(crate) fn change_plan(&mut self, id: JobId, change: &dyn Fn(&mut Plan)) {
        self.catalog
            .reindex(id, |record| change(record.plan.get_or_insert_default()));
        self.save(id);
    }

    /// Indexes a job under a state and its deadline, and stores the record if that shows them.
    pub(crate) fn enter(&mut self, io: &Io, id: JobId, to: State, deadline: Option<u64>) {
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
            self.store.save(id);
        }
        self.catalog.set_state(id, to, deadline);
    }

    /// Moves a job that starts, and its inputs, if the store still gains by that.
    pub(crate) fn relocate(&mut self, id: JobId, inputs: &[Option<Payload>]) {
        if let Some(record) = self.catalog.record_mut(id) {
            self.store.relocate(id, record, inputs);
        }
    }

    /// Charges a job for the end of its attempt, and returns what becomes of it.
    pub(crate) fn end_attempt(
        &mut self,
        io: &Io,
        id: JobId,
        attempt: &mut Attempt,
        cause: Cause,
        answer: &Answer,
    ) -> Option<Next> {
        let (record, date) = (self.record(id)?, self.clock.date(io.now));
        let allowance = Allowance {
            policy: self.catalog.policy(&record.name),
            max_losses: self.config.max_losses,
            is_aborted: record.is_aborted,
        };
        let (tally, next) = cause.charge(record.tally(), allowance);
        let mut record = self.edit(id)?;
        if let Some(log) = &mut attempt.log {
            record.close_log(log, std::mem::take(&mut attempt.draft));
        }
        record.set_tally(tally);
        record.reservation = None;
        record.total_parts = attempt.next_part.max(record.parts);
        if let Some(last) = record.attempts.last_mut() {
            last.ended_at = Some(date);
            (last.end, last.error) = (Some(cause.end()), error_text(answer));
            last.error_id = error_id(answer);
        }
        Some(next)
    }

    /// Stores an outcome, and deletes the inputs that it makes unnecessary. Returns whether the job exists.
    pub(crate) fn set_outcome(&mut self, id: JobId, verdict: Verdict, answer: &Answer) -> bool {
        let boot = self.retention.boot();
        let Some(mut record) = self.edit(id) else {
            return false;
        };
        record.boot = boot;
        record.error = answer.why().zip(error_text(answer)).map(|(why, text)| {
            Box::new(Error {
                why: Text::new(why),
                text,
                id: error_id(answer),
                is_reported: false,
            })
        });
        if verdict == Verdict::Succeeded {
            for field in Field::INPUTS {
                if field != Field::Argument || !record.keeps_argument() {
                    record.set(field, None);
                }
            }
        } else if verdict == Verdict::Failed {
            tracing::warn!(job = %record.name, key = record.key.as_str(), error = error_text(answer).as_deref().map(Failure::redact), "job failed");
        }
        record.set(Field::Result, Some(answer.payload().clone()));
        true
    }

    /// Prepares a failed or aborted job for a retry. Returns whether it exists.
    pub(crate) fn clear_outcome(&mut self, id: JobId, by: &AppId, from_start: bool) -> bool {
        self.renew_age(id);
        let Some(job) = self.catalog.get_mut(id) else {
            return false;
        };
        (job.is_accepted, job.is_abort_committed) = (false, false);
        let (record, store) = (&mut job.record, &mut self.store);
        let mut record = Edit { id, record, store };
        record.operators.get_or_insert_default().retried_by = Some(by.clone());
        record.set_tally(Tally::default());
        (record.is_aborted, record.pause, record.error) = (false, None, None);
        record.set(Field::Result, None);
        if from_start {
            record.set(Field::Checkpoint, None);
            (record.parts, record.progress) = (0, None);
        }
        true
    }

    pub(crate) fn handle_reported(&mut self, id: JobId) {
        if self.catalog.state(id) != Some(State::Finished(Verdict::Failed)) {
            return;
        }
        let Some(job) = self.catalog.get(id) else {
            self.deferred.reported.insert(id);
            self.fetch(vec![id], None);
            return;
        };
        if job.record.error.as_ref().is_some_and(|it| !it.is_reported)
            && let Some(mut record) = self.edit(id)
            && let Some(error) = &mut record.error
        {
            error.is_reported = true;
        }
    }

    /// Returns whether aborting a job may let the store recover.
    pub(crate) fn has_oversized(&self, id: JobId) -> bool {
        let job = self.catalog.get(id).filter(|_| !self.is_closed);
        job.is_some_and(|job| {
            let location = Location::of(id, &job.record);
            LARGE
                .iter()
                .any(|field| self.store.is_blocked_by(location, *field))
        })
    }

    /// Deletes an aborted job's values that a failing store may have no room for. Returns whether its result must be replaced.
    pub(crate) fn discard_oversized(&mut self, id: JobId) -> bool {
        for field in LARGE {
            let Some(record) = self
                .catalog
                .record_mut(id)
                .filter(|record| record.is_aborted)
            else {
                return false;
            };
            if !self.store.is_blocked_by(Location::of(id, record), field) {
                continue;
            }
            tracing::warn!(job = %record.name, key = record.key.as_str(), value = ?field, "discarding a value of an aborted job, which cannot be stored");
            let store = &mut self.store;
            let mut record = Edit { id, record, store };
            if field == Field::Result {
                // The job has done its work, and its checkpoint is gone, so it must not be retried.
                record.set(Field::Argument, None);
                return true;
            }
            // A retry starts from the beginning.
            record.parts = 0;
            record.set(field, None);
        }
        false
    }
}
