//! Storing and restoring jobs (specification, 15.4).

use std::time::Duration;

use nacp_link::Undelivered;
use nacp_proto::{Headers, MessageId, Payload};

use super::job::Job;
use super::state::{Input, State};
use super::suspects::{MAX_STARTS, is_crashing, triage};
use super::{Phase, Worker};
use crate::digest::Digest;
use crate::effect::{Change, Effect};
use crate::failure::Failure;
use crate::ids::{JobId, JobKey};
use crate::io::{Io, Timer};
use crate::journal::{Journal, Waiter};
use crate::record::{self, FORMAT, Field, Finished, Header, Record, Unfinished};
use crate::wire::encode;

impl Worker {
    /// Takes over the contents of a store. Returns whether any job is unfinished.
    pub(crate) fn restore(&mut self, io: &mut Io, mut entries: Vec<(Vec<u8>, Vec<u8>)>) -> bool {
        self.journal = Some(Journal::default());
        let ledger = record::take_ledger(&mut entries);
        let (has_ledger, records) = (ledger.is_some(), record::read(entries));
        self.restore_uptime(io, ledger.unwrap_or_default(), &records);
        for (key, record) in records {
            match record {
                Record::Unfinished(record) => self.restore_job(io, key, record),
                Record::Finished(record) => {
                    let left = record
                        .summary
                        .until
                        .saturating_sub(self.clock.micros(io.now));
                    self.retain(io, key, record, Duration::from_micros(left));
                }
                Record::Unreadable(reason) => {
                    let job = Job::keyed(key, None, self.placeholder(io));
                    let id = self.jobs.insert(io, job);
                    self.quarantine(io, id, reason);
                }
            }
        }
        self.count_uptime(io, has_ledger);
        self.resume_restored(io);
        for (_, job) in self
            .jobs
            .iter()
            .filter(|(_, job)| job.state == State::AwaitingHandler)
        {
            tracing::warn!(job = %job.name, key = job.key.as_deref(), "a stored job waits for a handler");
        }
        !self.jobs.is_empty()
    }

    fn restore_job(&mut self, io: &mut Io, key: JobKey, mut record: Unfinished) {
        record.header.format = FORMAT;
        let digest = Digest::of(&record.argument);
        let mut job = Job::keyed(key, Some(digest), record);
        let (is_aborted, is_crashing) = (job.is_aborted(), is_crashing(&job));
        (job.is_restored, job.is_abort_committed) = (true, is_aborted);
        let id = self.jobs.insert(io, job);
        if is_aborted {
            self.apply(io, id, Input::Abort);
        } else if is_crashing {
            self.quarantine(
                io,
                id,
                format!("started {MAX_STARTS} times without a new checkpoint"),
            );
        }
    }

    /// Stands in for an unreadable record, so that the job can be listed and aborted. It is never stored.
    fn placeholder(&self, io: &mut Io) -> Unfinished {
        let header = Header {
            format: FORMAT,
            from: io.node.app_id().clone(),
            id: MessageId::sequenced(io.next_id(), self.clock.micros(io.now)),
            since: self.clock.micros(io.now),
            starts: 0,
            headers: Headers::default(),
            parts: 0,
            submission: None,
        };
        Unfinished {
            header,
            argument: Payload::empty(),
            checkpoint: None,
            progress: None,
            is_paused: false,
        }
    }

    /// Queues the restored jobs that have a handler now.
    pub(super) fn resume_restored(&mut self, io: &mut Io) {
        let jobs = self.jobs.iter();
        let ready = jobs.filter(|(_, job)| {
            job.state == State::AwaitingHandler && self.slots.has_handler(&job.name)
        });
        for (id, input) in triage(&ready.collect::<Vec<_>>()) {
            self.apply(io, id, input);
        }
    }

    /// Runs `write` if the job is stored.
    pub(super) fn store(&mut self, id: JobId, write: impl FnOnce(&mut Journal, &JobKey, &mut Job)) {
        if let Some(journal) = &mut self.journal
            && let Some(job) = self.jobs.get_mut(id)
            && job.is_storable()
            && let Some(key) = job.job_key()
        {
            write(journal, &key, job);
        }
    }

    pub(super) fn store_header(&mut self, id: JobId) {
        self.store(id, |journal, key, job| {
            journal.set(key, Field::Header, Some(encode(&job.header)))
        });
    }

    pub(super) fn store_new(&mut self, io: &mut Io, id: JobId) {
        if self.journal.is_none() {
            return self.accept(io, id);
        }
        self.store(id, |journal, key, job| {
            job.is_accepted = false;
            journal.delete(key);
            journal.set(key, Field::Argument, Some(job.argument.clone()));
            if let Some(checkpoint) = job.checkpoint() {
                journal.set(key, Field::Checkpoint, Some(checkpoint.clone()));
            }
            journal.wait(id, Waiter::Accept);
        });
        self.store_header(id);
    }

    /// Only an accepted job replaces the previous outcome of its key.
    fn accept(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        job.is_accepted = true;
        if let Some(replaced) = job.job_key().and_then(|key| self.retention.find(&key)) {
            self.retention.remove(replaced.id);
            self.expire(io);
        }
    }

    pub(super) fn store_outcome(&mut self, id: JobId) {
        self.store(id, |journal, key, job| {
            if job.is_unreadable() {
                journal.delete_unknown(key);
            }
            if let Some(outcome) = &job.detail().outcome {
                write_outcome(journal, key, outcome);
            }
        });
    }

    /// Deletes a discarded job, and puts back the outcome that it would have replaced.
    pub(super) fn store_discarded(&mut self, key: &JobKey) {
        match (&mut self.journal, self.retention.find(key)) {
            (Some(journal), Some(outcome)) => write_outcome(journal, key, &outcome.record),
            (Some(journal), None) => journal.delete(key),
            (None, _) => {}
        }
    }

    /// Starts a write if one is due.
    pub(crate) fn flush(&mut self, io: &mut Io) {
        let Some(journal) = &mut self.journal else {
            return;
        };
        let only_accepts = |waiters: &[_]| !waiters.is_empty() && !journal.is_urgent();
        let lingers = self.phase == Phase::Serving && journal.lingers(io, only_accepts);
        if !lingers && let Some(changes) = journal.flush() {
            io.emit(Effect::Write(changes));
        }
    }

    pub(crate) fn flush_early(&mut self) -> Option<Vec<Change>> {
        self.journal
            .as_mut()
            .filter(|journal| journal.is_urgent())?
            .flush_early()
    }

    pub(crate) fn handle_committed(&mut self, io: &mut Io) {
        for (id, waiter) in self
            .journal
            .as_mut()
            .map(Journal::committed)
            .unwrap_or_default()
        {
            match (waiter, self.jobs.get_mut(id)) {
                (Waiter::Checkpoint(token), _) => {
                    io.settle(token, Ok(()));
                    self.clear_suspect(io, id);
                }
                (Waiter::Accept, _) => self.accept(io, id),
                (Waiter::Abort, Some(job)) => job.is_abort_committed = true,
                (Waiter::Advance(step), Some(job)) if job.step == step => {
                    if job.state == State::Starting
                        && let Some(journal) = &mut self.journal
                    {
                        journal.note_start(io.now);
                    }
                    self.apply(io, id, Input::Committed)
                }
                (Waiter::Abort | Waiter::Advance(_), _) => {}
            }
            self.publish(id);
        }
    }

    pub(crate) fn handle_write_failed(&mut self, io: &mut Io, error: &str) {
        let waiters = self
            .journal
            .as_mut()
            .map(|journal| journal.failed(io, error, Some(Timer::StoreRetry)));
        let waiters = waiters.unwrap_or_default();
        for &(id, waiter) in &waiters {
            let state = self.jobs.get(id).map(|job| job.state);
            match waiter {
                Waiter::Accept => {
                    let failure = Failure::new(format!("the job cannot be stored: {error}"));
                    self.discard(io, id, failure.unavailable().failed());
                }
                // A handler that should stop is not held up by the store.
                Waiter::Checkpoint(token)
                    if !matches!(state, Some(State::Running | State::Paused)) =>
                {
                    io.settle(token, Err(Undelivered::SendFailed));
                }
                Waiter::Abort | Waiter::Advance(_) | Waiter::Checkpoint(_) => {
                    self.store(id, |journal, _, _| journal.wait(id, waiter));
                }
            }
        }
        for (id, _) in waiters {
            self.discard_oversized(io, id);
        }
        if self.phase == Phase::Terminated {
            self.abandon_store(io);
        }
    }

    /// Leaves the store as a crash would have. Later changes would be incomplete without those that are dropped.
    fn abandon_store(&mut self, io: &mut Io) {
        self.journal = None;
        self.jobs.abandon(io);
        self.phase = Phase::Abandoned;
    }

    pub(crate) fn handle_store_retry(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.end_backoff();
        }
    }
}

fn write_outcome(journal: &mut Journal, key: &JobKey, outcome: &Finished) {
    journal.delete(key);
    journal.set(key, Field::Summary, Some(encode(&outcome.summary)));
    journal.set(key, Field::Result, Some(outcome.payload.clone()));
    journal.set(key, Field::Checkpoint, outcome.checkpoint.clone());
}
