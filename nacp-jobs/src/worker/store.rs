//! What each change to a job writes, and what waits for the commit (specification, 15.4).

use std::time::Instant;

use nacp_link::{Token, Undelivered};
use nacp_proto::Payload;

use super::job::Job;
use super::state::Input;
use crate::effect::{Change, Effect};
use crate::ids::{JobId, JobKey};
use crate::io::{Io, Timer};
use crate::owner::evicted::EvictedKey;
use crate::owner::journal::{Journal, Waiter};
use crate::owner::record::{
    ABORTED, Field, Finished, Lifetime, Summary, UPTIME, entry_key, evicted_entry,
};
use crate::owner::uptime::Boots;
use crate::wire::encode;

/// Writes nothing while it is closed, and nothing for a job that it does not [hold](Self::holds).
#[derive(Debug, Default)]
pub(super) struct Store {
    journal: Option<Journal>,
}

impl Store {
    pub(super) fn open(&mut self) {
        self.journal = Some(Journal::default());
    }

    /// Drops the changes that are not committed.
    pub(super) fn close(&mut self) {
        self.journal = None;
    }

    pub(super) const fn is_open(&self) -> bool {
        self.journal.is_some()
    }

    pub(super) fn holds(&self, job: &Job) -> bool {
        self.is_open() && job.is_storable()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.journal.as_ref().is_none_or(Journal::is_idle)
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.journal.as_ref()?.error()
    }

    // ---- unfinished jobs

    #[inline]
    fn entry(&mut self, job: &Job) -> Option<(&mut Journal, JobKey)> {
        let journal = self.journal.as_mut().filter(|_| job.is_storable())?;
        Some((journal, job.job_key()?))
    }

    /// Saves a job, which is accepted only when that is committed.
    pub(super) fn save_new(&mut self, id: JobId, job: &mut Job) {
        if let Some((journal, key)) = self.entry(job) {
            job.is_accepted = false;
            journal.delete(&key);
            journal.set(&key, Field::Argument, Some(job.argument.clone()));
            if let Some(checkpoint) = job.checkpoint() {
                journal.set(&key, Field::Checkpoint, Some(checkpoint.clone()));
            }
            journal.wait(id, Waiter::Accept);
        }
        self.save_header(job);
    }

    pub(super) fn save_header(&mut self, job: &Job) {
        if let Some((journal, key)) = self.entry(job) {
            journal.set(&key, Field::Header, Some(encode(&job.header)));
        }
    }

    /// Clears a job's crash counter.
    pub(super) fn reset_starts(&mut self, job: &mut Job) {
        job.set_starts(0);
        self.save_header(job);
    }

    pub(super) fn set_aborted(&mut self, id: JobId, job: &mut Job) {
        job.header.starts = ABORTED;
        self.save_header(job);
        self.wait(id, job, Waiter::Abort);
    }

    pub(super) fn set_paused(&mut self, job: &mut Job, wants_pause: bool) {
        if std::mem::replace(&mut job.wants_pause, wants_pause) != wants_pause
            && let Some((journal, key)) = self.entry(job)
        {
            journal.set(&key, Field::Paused, wants_pause.then(Payload::empty));
        }
    }

    /// Saves a job's checkpoint. `token` settles at once if there is nothing to commit.
    pub(super) fn save_checkpoint(&mut self, io: &mut Io, id: JobId, job: &Job, token: Token) {
        self.save_header(job);
        let Some((journal, key)) = self.entry(job) else {
            return io.settle(token, Ok(()));
        };
        journal.set(&key, Field::Checkpoint, job.checkpoint().cloned());
        journal.set(&key, Field::Progress, job.progress().cloned());
        journal.wait(id, Waiter::Checkpoint(token));
    }

    /// Returns whether writes keep failing, and the size of this value may be the cause.
    pub(super) fn is_blocked_by(&self, job: &Job, field: Field) -> bool {
        let journal = self.journal.as_ref().filter(|_| job.is_storable());
        journal
            .zip(job.job_key())
            .is_some_and(|(journal, key)| journal.is_blocked_by(&entry_key(&key, field as u8)))
    }

    /// Deletes a job's checkpoint, and fails the calls that wait for it.
    pub(super) fn discard_checkpoint(&mut self, io: &mut Io, id: JobId, job: &Job) {
        if let Some((journal, key)) = self.entry(job) {
            journal.set(&key, Field::Checkpoint, None);
            journal.set(&key, Field::Progress, None);
            for token in journal.take_checkpoints(id) {
                io.settle(token, Err(Undelivered::SendFailed));
            }
        }
    }

    // ---- outcomes

    pub(super) fn save_outcome(&mut self, job: &mut Job) {
        if let Some((journal, key)) = self.entry(job) {
            if job.is_unreadable() {
                journal.delete_unknown(&key);
            }
            if let Some(outcome) = &job.detail().outcome {
                self.replace(&key, Some(outcome));
            }
        }
    }

    /// Replaces all entries of a key with an outcome, or with nothing.
    pub(super) fn replace(&mut self, key: &JobKey, outcome: Option<&Finished>) {
        let Some(journal) = &mut self.journal else {
            return;
        };
        journal.delete(key);
        if let Some(outcome) = outcome {
            journal.set(key, Field::Summary, Some(encode(&outcome.summary)));
            journal.set(key, Field::Result, Some(outcome.payload.clone()));
            journal.set(key, Field::Checkpoint, outcome.checkpoint.clone());
        }
    }

    pub(super) fn save_summary(&mut self, key: &JobKey, summary: &Summary) {
        if let Some(journal) = &mut self.journal {
            journal.set(key, Field::Summary, Some(encode(summary)));
            // The format 1 entry would take precedence.
            journal.set(key, Field::Until, None);
        }
    }

    pub(super) fn save_evicted(&mut self, key: &EvictedKey, lifetime: Option<&Lifetime>) {
        if let Some(journal) = &mut self.journal {
            journal.put(evicted_entry(key), lifetime.map(encode));
        }
    }

    pub(super) fn save_boots(&mut self, boots: Option<&Boots>) {
        if let Some(journal) = &mut self.journal {
            journal.put(UPTIME.to_vec(), boots.map(encode));
        }
    }

    // ---- commits

    /// Waits for the changes made so far.
    pub(super) fn wait(&mut self, id: JobId, job: &Job, waiter: Waiter) {
        if let Some(journal) = self.journal.as_mut().filter(|_| job.is_storable()) {
            journal.wait(id, waiter);
        }
    }

    /// Has a deletion wait for the changes made so far.
    pub(super) fn await_deletion(&mut self, id: JobId) {
        if let Some(journal) = &mut self.journal {
            journal.wait(id, Waiter::Delete);
        }
    }

    /// Holds a job in its state until the next commit. Returns the input that follows at once if it needs none.
    pub(super) fn await_commit(&mut self, id: JobId, job: &Job) -> Option<Input> {
        self.wait(id, job, Waiter::Advance(job.step));
        (!self.holds(job)).then_some(Input::Committed)
    }

    /// Lets the next write linger for the result of a job that starts now.
    pub(super) const fn note_start(&mut self, now: Instant) {
        if let Some(journal) = &mut self.journal {
            journal.note_start(now);
        }
    }

    /// Starts a write if one is due.
    #[inline]
    pub(super) fn flush(&mut self, io: &mut Io, may_linger: bool) {
        let Some(journal) = &mut self.journal else {
            return;
        };
        let only_accepts = |waiters: &[_]| !waiters.is_empty() && !journal.is_urgent();
        let lingers = may_linger && journal.lingers(io, only_accepts);
        if !lingers && let Some(changes) = journal.flush() {
            io.emit(Effect::Write(changes));
        }
    }

    pub(super) fn flush_early(&mut self) -> Option<Vec<Change>> {
        self.journal
            .as_mut()
            .filter(|journal| journal.is_urgent())?
            .flush_early()
    }

    /// Returns what has waited for the write.
    pub(super) fn handle_committed(&mut self) -> Vec<(JobId, Waiter)> {
        self.journal
            .as_mut()
            .map_or_else(Vec::new, Journal::committed)
    }

    /// Schedules a retry, and returns all waiters. Those that keep waiting must [`wait`](Self::wait) again.
    pub(super) fn handle_failed(&mut self, io: &mut Io, error: &str) -> Vec<(JobId, Waiter)> {
        match &mut self.journal {
            Some(journal) => journal.failed(io, error, Some(Timer::StoreRetry)),
            None => Vec::new(),
        }
    }

    pub(super) fn end_backoff(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.end_backoff();
        }
    }
}
