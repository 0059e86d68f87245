//! A hub's evicted keys (specification, 15.3.14).

use std::sync::Arc;

use nacp_proto::AppId;

use super::Ledger;
use crate::hub::catalog::{Job, Remnant};
use crate::hub::clock::millis;
use crate::hub::storage::format::Evicted;
use crate::ids::{JobId, JobKey};
use crate::io::Io;
use crate::owner::access;
use crate::owner::evicted::EvictedKey;
use crate::wire::history::{JobQuery, JobStage};

impl Ledger {
    pub(in crate::hub) const fn forgotten_keys(&self) -> u64 {
        self.evicted.forgotten()
    }

    /// Returns whether an app's key names an evicted success. `found` is the job that it names otherwise.
    pub(in crate::hub) fn is_evicted(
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

    pub(in crate::hub) fn restore_key(&mut self, io: &Io, job: JobId, stored: Evicted) {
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
        if let Some((_, displaced)) = self.evicted.insert(key, expiry, remnant) {
            self.store.delete_evicted(displaced.job);
        }
    }

    /// Deletes the oldest key if it has expired, and returns whether it has.
    pub(super) fn expire_key(&mut self, now: u64) -> bool {
        let due = self.evicted.oldest().filter(|(at, _)| *at <= now);
        due.map(|(_, key)| self.delete_key(&key)).is_some()
    }

    /// Returns the keys that match a query, and that an app may delete.
    pub(in crate::hub) fn deletable_keys(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
    ) -> impl Iterator<Item = (EvictedKey, &Remnant)> {
        let can_match = query.id.is_none() && query.stages.contains(&JobStage::Succeeded);
        let (name, key) = (query.name.as_deref(), query.key.as_deref());
        let keys = can_match.then(|| self.evicted.deletable(io, app, name, key));
        let (keys, now) = (keys.into_iter().flatten(), self.clock.date(io.now));
        keys.filter(move |(_, remnant)| remnant.matches(query, now))
    }

    pub(in crate::hub) fn delete_key(&mut self, key: &EvictedKey) {
        if let Some(remnant) = self.evicted.remove(key) {
            self.store.delete_evicted(remnant.job);
        }
    }
}
