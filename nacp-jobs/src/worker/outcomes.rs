//! The outcomes of keyed jobs, and how long they are retained, whatever the wall clock does and however often the worker
//! restarts (specification, 15.4.6).
//!
//! An unfinished job takes over the stored entries of its key. So a change to an outcome is saved only if the [`JobTable`] has no
//! such job.

mod retention;

use std::time::{Duration, Instant};

use nacp_link::Answer;
use nacp_proto::AppId;

use super::job::Job;
use super::store::Store;
use super::table::JobTable;
use crate::config::Config;
use crate::ids::{JobId, JobKey};
use crate::io::{Alarm, Io, Timer};
use crate::owner::admission::Found;
use crate::owner::clock::WallClock;
use crate::owner::keyed::Keyed;
use crate::owner::readers::Conclusion;
use crate::owner::record::{FORMAT, Finished, Record, Summary, Unfinished, Verdict};
use crate::owner::uptime::{Boots, Uptime};
use crate::wire::{Holding, Mode, detached};
use retention::{Retained, Retention};

#[derive(Debug)]
pub(super) struct Outcomes {
    retention: Retention,
    retention_alarm: Alarm,
    uptime: Uptime,
    uptime_alarm: Alarm,
    /// Whether the store may hold the boots.
    has_boots: bool,
    period: Duration,
    max_count: usize,
    max_bytes: usize,
}

impl Outcomes {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        Self {
            retention: Retention::default(),
            retention_alarm: Alarm::default(),
            uptime: Uptime::new(now, config.keep_results, Boots::default(), []),
            uptime_alarm: Alarm::default(),
            has_boots: false,
            period: config.keep_results,
            max_count: config.max_results,
            max_bytes: config.max_result_bytes,
        }
    }

    /// Returns how long a new outcome is retained.
    pub(super) const fn period(&self) -> Duration {
        self.period
    }

    // ---- requests

    pub(super) fn is_empty(&self) -> bool {
        self.retention.oldest().is_none()
    }

    pub(super) fn contains(&self, key: &JobKey) -> bool {
        self.retention.find(key).is_some()
    }

    /// Returns the app that started a finished job.
    pub(super) fn owner(&self, key: &JobKey) -> Option<&AppId> {
        self.retention.find(key)?.record.summary.from.as_ref()
    }

    /// Returns what a request finds under a key that has no unfinished job.
    pub(super) fn find(&self, keyed: &Keyed, now: Instant) -> Found<JobId> {
        let has_run = self.retention.has_discarded(&keyed.submission);
        match self.retention.find(&keyed.key) {
            Some(outcome) => Found::Finished(outcome.id, outcome.as_previous(keyed, now, has_run)),
            None => Found::Nothing { has_run },
        }
    }

    pub(super) fn ending(&self, id: JobId) -> Option<Conclusion> {
        self.retention.get(id).map(Retained::ending)
    }

    #[cfg(feature = "http")]
    pub(super) fn answer(&self, key: &JobKey) -> Option<Answer> {
        self.retention.find(key).map(Retained::answer)
    }

    pub(super) fn locate(&self, key: &JobKey, now: Instant) -> Holding {
        match self.retention.find(key) {
            Some(outcome)
                if outcome.record.summary.verdict == Verdict::Succeeded
                    && now < outcome.fresh_until =>
            {
                Holding::Succeeded
            }
            Some(_) => Holding::Ended,
            None => Holding::Unknown,
        }
    }

    /// Gives a new job the checkpoint of the failed one that its request resumes.
    pub(super) fn resume(&self, keyed: &Keyed, record: &mut Unfinished) {
        if let Some(failed) = self.retention.find(&keyed.key)
            && keyed.mode == Some(Mode::Resume)
            && !keyed.differs_from(failed.record.summary.digest)
        {
            record.checkpoint.clone_from(&failed.record.checkpoint);
            record.header.parts = failed.record.summary.checkpoint_parts;
        }
    }

    // ---- retention

    /// Returns the outcome of a job that ends now. A failure takes the job's checkpoint.
    pub(super) fn record(
        &self,
        io: &Io,
        clock: &WallClock,
        job: &mut Job,
        answer: &Answer,
    ) -> Finished {
        let verdict = job.verdict(answer);
        let marked = job.header.submission.as_deref().cloned();
        Finished {
            summary: Summary {
                format: FORMAT,
                verdict,
                why: answer.why().map(Into::into),
                digest: job.digest,
                from: Some(job.header.from.clone()),
                submission: marked.or_else(|| Some((job.header.id.clone(), 0))),
                until: clock.micros(io.after(self.period)),
                is_reported: verdict == Verdict::Aborted,
                parts: job.detail().next_part,
                checkpoint_parts: job.header.parts,
                boot: self.uptime.boot,
            },
            payload: detached(answer.payload()),
            checkpoint: job
                .detail()
                .checkpoint
                .take()
                .filter(|_| verdict == Verdict::Failed),
        }
    }

    /// Retains an outcome, which answers unmarked requests for the time `fresh`.
    pub(super) fn retain(
        &mut self,
        io: &mut Io,
        key: JobKey,
        record: Finished,
        fresh: Duration,
        jobs: &JobTable,
        store: &mut Store,
    ) -> JobId {
        let remaining = self.uptime.remaining(record.summary.boot);
        let (id, expires) = (JobId(io.next_id()), io.after(remaining));
        let fresh_until = io.after(fresh).min(expires);
        self.retention.insert(Retained {
            id,
            key,
            record,
            fresh_until,
            expires,
        });
        while let Some((evicted, limit)) = self.retention.excess(self.max_count, self.max_bytes) {
            if let Some(JobKey { name, key, .. }) = self.forget(evicted, jobs, store) {
                tracing::warn!(job = %name, key = key.as_str(), limit, "evicted a retained outcome early");
            }
        }
        self.expire(io, jobs, store);
        id
    }

    pub(super) fn expire(&mut self, io: &mut Io, jobs: &JobTable, store: &mut Store) {
        while let Some(oldest) = self
            .retention
            .oldest()
            .filter(|oldest| oldest.expires <= io.now)
        {
            self.forget(oldest.id, jobs, store);
        }
        let next = self.retention.oldest().map(|oldest| oldest.expires);
        io.set(&mut self.retention_alarm, Timer::Retention, next);
        if !self.has_restored_outcomes() {
            io.set(&mut self.uptime_alarm, Timer::Uptime, None);
            if std::mem::take(&mut self.has_boots) {
                store.save_boots(None);
            }
        }
    }

    fn forget(&mut self, id: JobId, jobs: &JobTable, store: &mut Store) -> Option<JobKey> {
        let key = self.retention.remove(id)?.key;
        if jobs.find(&key).is_none() {
            self.revert(&key, store);
        }
        Some(key)
    }

    /// Removes the previous outcome of a key whose new job has been accepted.
    pub(super) fn remove_replaced(
        &mut self,
        io: &mut Io,
        key: &JobKey,
        jobs: &JobTable,
        store: &mut Store,
    ) {
        if let Some(replaced) = self.retention.find(key) {
            self.retention.remove(replaced.id);
            self.expire(io, jobs, store);
        }
    }

    /// Deletes a key's entries from the store, and puts back any outcome that a discarded job would have replaced.
    pub(super) fn revert(&self, key: &JobKey, store: &mut Store) {
        store.replace(key, self.retention.find(key).map(|it| &it.record));
    }

    /// Notes that a caller has acknowledged a failure.
    pub(super) fn handle_reported(&mut self, id: JobId, jobs: &JobTable, store: &mut Store) {
        if let Some(outcome) = self.retention.get_mut(id)
            && !std::mem::replace(&mut outcome.record.summary.is_reported, true)
            && jobs.find(&outcome.key).is_none()
        {
            store.save_summary(&outcome.key, &outcome.record.summary);
        }
    }

    /// Corrects the stored times after a step of the wall clock.
    pub(super) fn handle_clock_step(
        &mut self,
        clock: &WallClock,
        jobs: &JobTable,
        store: &mut Store,
    ) {
        for outcome in self.retention.iter_mut() {
            outcome.record.summary.until = clock.micros(outcome.fresh_until);
            if store.is_open() && jobs.find(&outcome.key).is_none() {
                store.save_summary(&outcome.key, &outcome.record.summary);
            }
        }
    }

    // ---- uptime

    pub(super) fn restore_uptime(&mut self, io: &Io, boots: Boots, records: &[(JobKey, Record)]) {
        let outcomes = records.iter().filter_map(|(_, record)| match record {
            Record::Finished(job) => Some((job.summary.boot, job.summary.until)),
            Record::Unfinished(_) | Record::Unreadable(_) => None,
        });
        self.uptime = Uptime::new(io.now, self.period, boots, outcomes);
    }

    /// Begins to count, once all outcomes have been restored.
    pub(super) fn count_uptime(
        &mut self,
        io: &mut Io,
        has_boots: bool,
        jobs: &JobTable,
        store: &mut Store,
    ) {
        self.has_boots = has_boots;
        let next = self.uptime.next_save(io.now);
        io.set(&mut self.uptime_alarm, Timer::Uptime, next);
        self.expire(io, jobs, store);
    }

    pub(super) fn save_uptime(&mut self, io: &mut Io, store: &mut Store) {
        if self.has_restored_outcomes() && store.is_open() {
            store.save_boots(Some(&self.uptime.boots(io.now)));
            self.has_boots = true;
            let next = self.uptime.next_save(io.now);
            io.set(&mut self.uptime_alarm, Timer::Uptime, next);
        }
    }

    fn has_restored_outcomes(&self) -> bool {
        let oldest = self.retention.oldest();
        oldest.is_some_and(|oldest| oldest.record.summary.boot != self.uptime.boot)
    }
}
