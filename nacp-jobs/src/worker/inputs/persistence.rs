//! Restoring jobs, and what follows a write (specification, 15.4).

use std::time::Duration;

use nacp_link::Undelivered;

use crate::effect::Change;
use crate::failure::Failure;
use crate::ids::{JobId, JobKey};
use crate::io::Io;
use crate::owner::digest::Digest;
use crate::owner::journal::Waiter;
use crate::owner::record::{FORMAT, Lifetime, Record, Unfinished};
use crate::owner::{record, scope};
use crate::worker::Worker;
use crate::worker::job::Job;
use crate::worker::state::{Input, State};
use crate::worker::suspects::{MAX_STARTS, is_crashing, triage};

impl Worker {
    /// Takes over the contents of a store. Returns whether any job is unfinished.
    pub(crate) fn restore(&mut self, io: &mut Io, mut entries: Vec<(Vec<u8>, Vec<u8>)>) -> bool {
        self.store.open();
        let boots = record::take_boots(&mut entries);
        let until = self.clock.micros(io.after(self.outcomes.period()));
        let evicted = record::take_evicted(&mut entries, Lifetime { until, boot: 0 });
        self.has_earlier_scopes = evicted
            .iter()
            .any(|(key, _)| scope::is_earlier(key.scope()));
        let (has_boots, records) = (boots.is_some(), record::read(entries));
        let boots = boots.unwrap_or_default();
        self.outcomes
            .restore(io, boots, &records, evicted, &mut self.store);
        for (key, record) in records {
            self.has_earlier_scopes |= scope::is_earlier(key.scope.as_ref());
            match record {
                Record::Unfinished(record) => self.restore_job(io, key, record),
                Record::Finished(record) => {
                    let left = record
                        .summary
                        .until
                        .saturating_sub(self.clock.micros(io.now));
                    let fresh = Duration::from_micros(left);
                    self.outcomes
                        .retain(io, key, record, fresh, &self.jobs, &mut self.store);
                }
                Record::Unreadable(reason) => {
                    let job = Job::unreadable(io, key, self.clock.micros(io.now));
                    let id = self.jobs.insert(io, job);
                    self.quarantine(io, id, reason);
                }
            }
        }
        self.outcomes
            .count_uptime(io, has_boots, &self.jobs, &mut self.store);
        if let Some(last) = self.jobs.iter().map(|(id, _)| id).max() {
            self.readers.expect_callers(io, last);
        }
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
        let digest = Digest::of_any_language(&record.argument);
        let mut job = Job::keyed(key, Some(digest), record);
        job.charge = io.node.jobs().charge_stored(job.caller(), &job.argument);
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

    /// Only an accepted job replaces the previous outcome of its key.
    pub(super) fn accept(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        job.is_accepted = true;
        if let Some(key) = job.job_key() {
            self.outcomes
                .remove_replaced(io, &key, &self.jobs, &mut self.store);
        }
    }

    pub(crate) fn handle_committed(&mut self, io: &mut Io) {
        for (id, waiter) in self.store.handle_committed() {
            match (waiter, self.jobs.get_mut(id)) {
                (Waiter::Checkpoint(token), _) => {
                    io.settle(token, Ok(()));
                    self.clear_suspect(io, id);
                }
                (Waiter::Accept, _) => self.accept(io, id),
                (Waiter::Delete, _) => self.complete_deletion(io, id, Ok(())),
                (Waiter::Abort, Some(job)) => job.is_abort_committed = true,
                (Waiter::Advance(step), Some(job)) if job.step == step => {
                    if job.state == State::Starting {
                        self.store.note_start(io.now);
                    }
                    self.apply(io, id, Input::Committed)
                }
                (Waiter::Abort | Waiter::Advance(_), _) => {}
            }
            self.publish(id);
        }
    }

    pub(crate) fn handle_write_failed(&mut self, io: &mut Io, error: &str) {
        let waiters = self.store.handle_failed(io, error);
        for &(id, waiter) in &waiters {
            let job = self.jobs.get(id);
            let state = job.map(|job| job.state);
            match waiter {
                Waiter::Accept => {
                    let failure = Failure::of_store(format!("the job cannot be stored: {error}"));
                    self.discard(io, id, failure.failed());
                }
                Waiter::Delete => self.complete_deletion(io, id, Err(error)),
                // A handler that should stop is not held up by the store.
                Waiter::Checkpoint(token)
                    if !matches!(state, Some(State::Running | State::Paused)) =>
                {
                    io.settle(token, Err(Undelivered::SendFailed));
                }
                Waiter::Abort | Waiter::Advance(_) | Waiter::Checkpoint(_) => {
                    if let Some(job) = job {
                        self.store.wait(id, job, waiter);
                    }
                }
            }
        }
        for (id, _) in waiters {
            self.discard_oversized(io, id);
        }
        if self.shutdown.handle_write_failed() {
            // This leaves the store as a crash would have. Later changes would be incomplete without those that are dropped.
            self.store.close();
            self.jobs.abandon(io);
        }
    }

    /// Starts a write if one is due.
    pub(crate) fn flush(&mut self, io: &mut Io) {
        self.store.flush(io, self.shutdown.is_serving());
    }

    pub(crate) fn flush_early(&mut self) -> Option<Vec<Change>> {
        self.store.flush_early()
    }

    pub(crate) fn handle_store_retry(&mut self) {
        self.store.end_backoff();
    }
}
