//! Deletes outcomes: when they expire, when a limit evicts them, and for operators (specification, 16.1.7).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;

use super::{DEADLINE_BATCH, Ledger};
use crate::catalog::{Departure, groups_of};
use crate::storage::keys::Location;

impl Ledger {
    pub(crate) fn save_uptime(&mut self, io: &mut Io) {
        self.store.meta.uptime = Some(self.retention.boots(io));
        self.store.save_meta();
        self.retention.schedule_save(io);
    }

    pub(crate) fn schedule_uptime(&self, io: &mut Io) {
        self.retention.schedule_save(io);
    }

    pub(super) fn delete(&mut self, id: JobId, departure: Departure) {
        // A replaced outcome must not leave the store before its replacement is there.
        if departure != Departure::Replaced
            && let Some(location) = Location::find(&self.catalog, id)
        {
            let lost = self
                .catalog
                .outline(id)
                .filter(|_| departure == Departure::Lost);
            let groups = lost.into_iter().flat_map(|(job, _)| groups_of(job));
            self.store.purge(location, groups.collect());
        }
        if let Some(stub) = self.catalog.remove_archived(id, departure) {
            self.store.delete_archived(&stub);
        } else if let Some(mut job) = self.catalog.remove(id, departure) {
            self.store.delete(id, &mut job.record);
        }
    }

    /// Deletes an outcome for an operator. That is a loss to its batches only while a job waits for one.
    pub(crate) fn discard(&mut self, id: JobId) {
        let all = self.catalog.batches();
        let is_awaited = self.record(id).is_some_and(|record| {
            let mut batches = record.batches().iter();
            batches.any(|batch| all.is_awaited_in_store(batch, record.scope.as_ref()))
        });
        match is_awaited {
            true => self.delete(id, Departure::Lost),
            false => self.delete(id, Departure::Withdrawn),
        }
    }

    /// Evicts one outcome if a limit is exceeded, and returns whether it has.
    pub(crate) fn evict(&mut self) -> bool {
        let Some((id, limit)) = self.catalog.excess(&self.config) else {
            return false;
        };
        self.evictions.note(limit, None);
        self.keep_key(id);
        self.delete(id, Departure::Lost);
        true
    }

    /// Deletes expired and excess outcomes, as many as one write takes. All jobs wait for that write.
    pub(crate) fn trim(&mut self, io: &Io) {
        let now = self.clock.now(io);
        for _ in 0..DEADLINE_BATCH {
            if !self.store.takes_deletions() {
                return;
            }
            if let Some((_, id)) = self.catalog.next_expiry().filter(|(at, _)| *at <= now) {
                self.delete(id, Departure::Lost);
            } else if !self.evict()
                && !self.expire_key(now)
                && !self.catalog.batches_mut().expire(now)
            {
                return;
            }
        }
    }

    /// Returns when to [trim](Self::trim) next. While the next write is full, that is decided once it has begun.
    pub(crate) fn next_trim(&self) -> Option<u64> {
        let times = [
            self.catalog.excess(&self.config).map(|_| 0),
            self.catalog.next_expiry().map(|(at, _)| at),
            self.evicted.oldest().map(|(at, _)| at),
            self.catalog.batches().next_expiry(),
        ];
        let first = times.into_iter().flatten().min();
        first.filter(|_| self.store.takes_deletions())
    }
}
