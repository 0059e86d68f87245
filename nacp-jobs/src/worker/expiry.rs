//! How long outcomes are retained, whatever the wall clock does and however often the worker restarts (specification, 15.4.6).

use std::time::Duration;

use super::Worker;
use super::retention::Retained;
use crate::clock::WallClock;
use crate::ids::{JobId, JobKey};
use crate::io::{Io, Timer};
use crate::journal::Journal;
use crate::owner::access;
use crate::record::{Field, Finished, Record, UPTIME};
use crate::uptime::{Ledger, Uptime};
use crate::wire::encode;

/// A larger step of the wall clock, in microseconds, is corrected in the stored outcomes.
const MAX_CLOCK_STEP: u64 = 10_000_000;

impl Worker {
    /// Retains an outcome, which answers unmarked requests for the time `fresh`.
    pub(super) fn retain(
        &mut self,
        io: &mut Io,
        key: JobKey,
        record: Finished,
        fresh: Duration,
    ) -> JobId {
        let remaining = self.uptime.remaining(record.summary.boot);
        let (id, expires) = (JobId(io.next_id()), io.after(remaining));
        let fresh_until = io.after(fresh).min(expires);
        let from = record.summary.from.as_ref();
        self.retention.insert(Retained {
            share: from.and_then(|app| access::principal(io, app)),
            id,
            key,
            record,
            fresh_until,
            expires,
        });
        while let Some((evicted, limit)) = self.retention.excess(&self.config) {
            if let Some(JobKey { name, key, .. }) = self.forget(evicted) {
                tracing::warn!(job = %name, key = key.as_str(), limit, "evicted a retained outcome early");
            }
        }
        self.expire(io);
        id
    }

    pub(crate) fn expire(&mut self, io: &mut Io) {
        while let Some(oldest) = self
            .retention
            .oldest()
            .filter(|oldest| oldest.expires <= io.now)
        {
            self.forget(oldest.id);
        }
        let next = self.retention.oldest().map(|oldest| oldest.expires);
        io.set(&mut self.retention_alarm, Timer::Retention, next);
        if !self.has_restored_outcomes() {
            self.stop_counting_uptime(io);
        }
    }

    fn forget(&mut self, id: JobId) -> Option<JobKey> {
        let key = self.retention.remove(id)?.key;
        if self.jobs.find(&key).is_none() {
            self.store_discarded(&key);
        }
        Some(key)
    }

    /// Notes that a caller has acknowledged a failure.
    pub(crate) fn handle_reported(&mut self, id: JobId) {
        if let Some(outcome) = self.retention.get_mut(id)
            && !std::mem::replace(&mut outcome.record.summary.is_reported, true)
            && self.jobs.find(&outcome.key).is_none()
            && let Some(journal) = &mut self.journal
        {
            write_summary(journal, outcome);
        }
    }

    pub(crate) fn set_wall_clock(&mut self, io: &Io, unix: Duration) {
        let clock = WallClock::new(io.now, unix);
        if clock.micros(io.now).abs_diff(self.clock.micros(io.now)) <= MAX_CLOCK_STEP {
            return;
        }
        self.clock = clock;
        for outcome in self.retention.iter_mut() {
            outcome.record.summary.until = clock.micros(outcome.fresh_until);
            if let Some(journal) = self
                .journal
                .as_mut()
                .filter(|_| self.jobs.find(&outcome.key).is_none())
            {
                write_summary(journal, outcome);
            }
        }
    }

    pub(super) fn restore_uptime(&mut self, io: &Io, ledger: Ledger, records: &[(JobKey, Record)]) {
        let outcomes = records.iter().filter_map(|(_, record)| match record {
            Record::Finished(job) => Some((job.summary.boot, job.summary.until)),
            Record::Unfinished(_) | Record::Unreadable(_) => None,
        });
        self.uptime = Uptime::new(io.now, self.config.keep_results, ledger, outcomes);
    }

    /// Begins to count, once all outcomes have been restored.
    pub(super) fn count_uptime(&mut self, io: &mut Io, has_ledger: bool) {
        self.has_ledger = has_ledger;
        let next = self.uptime.next_save(io.now);
        io.set(&mut self.uptime_alarm, Timer::Uptime, next);
        self.expire(io);
    }

    pub(crate) fn save_uptime(&mut self, io: &mut Io) {
        if self.has_restored_outcomes()
            && let Some(journal) = &mut self.journal
        {
            journal.put(UPTIME.to_vec(), Some(encode(&self.uptime.ledger(io.now))));
            self.has_ledger = true;
            let next = self.uptime.next_save(io.now);
            io.set(&mut self.uptime_alarm, Timer::Uptime, next);
        }
    }

    fn has_restored_outcomes(&self) -> bool {
        let oldest = self.retention.oldest();
        oldest.is_some_and(|oldest| oldest.record.summary.boot != self.uptime.boot)
    }

    fn stop_counting_uptime(&mut self, io: &mut Io) {
        io.set(&mut self.uptime_alarm, Timer::Uptime, None);
        if std::mem::take(&mut self.has_ledger)
            && let Some(journal) = &mut self.journal
        {
            journal.put(UPTIME.to_vec(), None);
        }
    }
}

fn write_summary(journal: &mut Journal, outcome: &Retained) {
    journal.set(
        &outcome.key,
        Field::Summary,
        Some(encode(&outcome.record.summary)),
    );
    // The format 1 entry would take precedence.
    journal.set(&outcome.key, Field::Until, None);
}
