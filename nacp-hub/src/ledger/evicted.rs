//! A hub's evicted keys (specification, 15.3.14).

use std::ops::Range;
use std::sync::Arc;

use nacp_jobs::JobQuery;
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_jobs::owner::evicted::EvictedKey;
use nacp_proto::AppId;

use super::Ledger;
use crate::catalog::{Job, MAX_SCANNED, Remnant};
use crate::clock::millis;
use crate::storage::format::Evicted;

impl Ledger {
    pub(crate) const fn forgotten_keys(&self) -> u64 {
        self.evicted.forgotten()
    }

    /// Returns whether an app's key names an evicted success. `found` is the job that it names otherwise.
    pub(crate) fn is_evicted(
        &self,
        io: &Io,
        app: &AppId,
        own: &JobKey,
        found: Option<&Job>,
    ) -> bool {
        let is_evicted = |key: &JobKey| self.evicted.find(key).is_some();
        match found {
            _ if self.evicted.is_empty() => false,
            Some(job) => job.record.scope != own.scope && is_evicted(own),
            None => is_evicted(own) || access::earlier_keys(io, app, own).any(|it| is_evicted(&it)),
        }
    }

    /// Keeps the key of an outcome that is about to be evicted, if it is a success.
    pub(super) fn keep_key(&mut self, id: JobId) {
        if let Some((key, expiry, remnant)) = self.catalog.remnant(id) {
            let until = self.clock.date_of(expiry);
            let at = until.saturating_sub(millis(self.config.keep_results));
            let stored = Evicted(key.clone(), remnant.since, at, remnant.batches.to_vec());
            self.store.save_evicted(id, &stored);
            self.insert_key(key, expiry, remnant);
        }
    }

    pub(crate) fn restore_key(&mut self, io: &Io, job: JobId, stored: Evicted) {
        let (Evicted(key, since, at, batches), date) = (stored, self.clock.date(io.now));
        let left = self.retention.remaining(self.retention.boot(), at, date);
        let batches = batches.into();
        let remnant = Remnant {
            job,
            since,
            batches,
        };
        self.insert_key(key, self.clock.after(io, left), remnant);
    }

    fn insert_key(&mut self, key: EvictedKey, expiry: u64, mut remnant: Remnant) {
        if remnant.batches != self.last_batches {
            self.last_batches = remnant.batches;
        }
        remnant.batches = Arc::clone(&self.last_batches);
        if let Some(replaced) = self.evicted.get(&key) {
            self.evicted_by_job.remove(&replaced.job);
        }
        let key = self.evicted.intern(key);
        self.evicted_by_job.insert(remnant.job, key.clone());
        if let Some((_, displaced)) = self.evicted.insert(key, expiry, remnant) {
            self.evicted_by_job.remove(&displaced.job);
            self.store.delete_evicted(displaced.job);
        }
    }

    /// Deletes the oldest key if it has expired, and returns whether it has.
    pub(super) fn expire_key(&mut self, now: u64) -> bool {
        let due = self.evicted.oldest().filter(|(at, _)| *at <= now);
        due.map(|(_, key)| self.delete_key(&key)).is_some()
    }

    /// Returns the jobs in a range whose evicted keys one step looks at, and one more if it cannot be the last.
    pub(crate) fn evicted_jobs(&self, query: &JobQuery, range: Range<JobId>) -> Vec<JobId> {
        let Some(key) = &query.key else {
            let jobs = self.evicted_by_job.range(range).map(|(job, _)| *job);
            return jobs.take(MAX_SCANNED + 1).collect();
        };
        let jobs = self.evicted.with_key(key).map(|(_, remnant)| remnant.job);
        let mut jobs = Vec::from_iter(jobs.filter(|job| range.contains(job)));
        jobs.sort_unstable();
        jobs
    }

    /// Returns a job's evicted key if that matches a query, and an app may delete it.
    pub(crate) fn deletable_key(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
        job: JobId,
    ) -> Option<EvictedKey> {
        let key = self.evicted_by_job.get(&job)?;
        let remnant = self.evicted.get(key)?;
        let is_match = remnant.matches(query, self.clock.date(io.now));
        (is_match && key.is_deletable(io, app, query)).then(|| key.clone())
    }

    pub(crate) fn delete_key(&mut self, key: &EvictedKey) {
        if let Some(remnant) = self.evicted.remove(key) {
            self.evicted_by_job.remove(&remnant.job);
            self.store.delete_evicted(remnant.job);
        }
    }
}
