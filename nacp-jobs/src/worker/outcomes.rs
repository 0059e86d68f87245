//! The outcomes of keyed jobs, and how long they are retained, whatever the wall clock does and however often the worker
//! restarts (specification, 15.4.6).
//!
//! An unfinished job takes over the stored entries of its key. So a change to an outcome is saved only if the [`JobTable`] has no
//! such job.

mod keys;
mod retention;

use std::time::{Duration, Instant};

use nacp_link::{Answer, JobAction};
use nacp_proto::AppId;

use super::job::Job;
use super::store::Store;
use super::table::JobTable;
use crate::config::Config;
use crate::ids::{JobId, JobKey};
use crate::io::{Alarm, Io, Timer};
use crate::owner::access::{self, Subject};
use crate::owner::admission::Found;
use crate::owner::clock::WallClock;
use crate::owner::evicted::{EvictedKey, Evictions};
use crate::owner::keyed::Keyed;
use crate::owner::readers::Conclusion;
use crate::owner::record::{FORMAT, Finished, Lifetime, Record, Summary, Unfinished, Verdict};
use crate::owner::scope;
use crate::owner::uptime::{Boots, Uptime};
use crate::wire::history::JobQuery;
use crate::wire::{Holding, Mode, detached};
use keys::Keys;
use retention::{Retained, Retention};

#[derive(Debug)]
pub(super) struct Outcomes {
    retention: Retention,
    evicted: Keys,
    evictions: Evictions,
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
            evicted: Keys::new(config.max_evicted_keys, now),
            evictions: Evictions::default(),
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

    pub(super) const fn forgotten_keys(&self) -> u64 {
        self.evicted.all().forgotten()
    }

    // ---- requests

    pub(super) fn is_empty(&self) -> bool {
        self.retention.oldest().is_none() && self.evicted.all().is_empty()
    }

    pub(super) fn contains(&self, key: &JobKey) -> bool {
        self.retention.find(key).is_some() || self.is_evicted(key)
    }

    pub(super) fn is_evicted(&self, key: &JobKey) -> bool {
        self.evicted.all().find(key).is_some()
    }

    /// Returns whether an evicted key still stops unmarked requests, or `None` if there is none.
    fn is_evicted_fresh(&self, key: &JobKey, clock: &WallClock, now: Instant) -> Option<bool> {
        let lifetime = self.evicted.all().find(key)?;
        Some(lifetime.boot == self.uptime.boot || clock.micros(now) < lifetime.until)
    }

    /// Returns the app that started a finished job.
    pub(super) fn owner(&self, key: &JobKey) -> Option<&AppId> {
        self.retention.find(key)?.record.summary.from.as_ref()
    }

    /// Returns what a request finds under a key that has no unfinished job.
    pub(super) fn find(&self, keyed: &Keyed, clock: &WallClock, now: Instant) -> Found<JobId> {
        let has_run = self.retention.has_discarded(&keyed.submission);
        match self.retention.find(&keyed.key) {
            Some(outcome) => Found::Finished(outcome.id, outcome.as_previous(keyed, now, has_run)),
            None => match self.is_evicted_fresh(&keyed.key, clock, now) {
                Some(is_fresh) if is_fresh || keyed.mode.is_some() => Found::Evicted,
                Some(_) | None => Found::Nothing {
                    has_run,
                    retention: self.period,
                },
            },
        }
    }

    pub(super) fn ending(&self, id: JobId) -> Option<Conclusion> {
        self.retention.get(id).map(Retained::ending)
    }

    #[cfg(feature = "http")]
    pub(super) fn answer(&self, key: &JobKey) -> Option<Answer> {
        let answer = self.retention.find(key).map(Retained::answer);
        answer.or_else(|| self.is_evicted(key).then(crate::failure::evicted))
    }

    pub(super) fn locate(&self, key: &JobKey, clock: &WallClock, now: Instant) -> Holding {
        match self.retention.find(key) {
            Some(outcome)
                if outcome.record.summary.verdict == Verdict::Succeeded
                    && now < outcome.fresh_until =>
            {
                Holding::Succeeded
            }
            Some(_) => Holding::Ended,
            None => match self.is_evicted_fresh(key, clock, now) {
                Some(true) => Holding::Succeeded,
                Some(false) => Holding::Ended,
                None => Holding::Unknown,
            },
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
        if self.is_evicted(&key) {
            self.evicted.remove(&EvictedKey::of(&key), store);
        }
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
            self.evict(evicted, limit, jobs, store);
        }
        self.expire(io, jobs, store);
        id
    }

    fn evict(&mut self, id: JobId, limit: &str, jobs: &JobTable, store: &mut Store) {
        let Some(outcome) = self.forget(id, jobs, store) else {
            return;
        };
        self.evictions.note(limit, Some(&outcome.key));
        let Summary {
            verdict,
            until,
            boot,
            ..
        } = outcome.record.summary;
        if verdict == Verdict::Succeeded {
            let lifetime = Lifetime { until, boot };
            self.evicted
                .add(&outcome.key, outcome.expires, lifetime, store);
        }
    }

    /// Returns the outcomes and the evicted keys that match a query with a key, and that an app may delete.
    pub(super) fn deletable(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
    ) -> (Vec<JobId>, Vec<EvictedKey>) {
        let (name, key) = (query.name.as_deref(), query.key.as_deref());
        let is_wanted =
            |verdict: Verdict| query.stages.is_empty() || query.stages.contains(&verdict.stage());
        let outcomes = key.into_iter().flat_map(|key| self.retention.with_key(key));
        let outcomes = outcomes.filter(|outcome| {
            let summary = &outcome.record.summary;
            let job = Subject {
                name: &outcome.key.name,
                key,
                scope: outcome.key.scope.as_ref(),
                from: summary.from.as_ref().unwrap_or_else(|| io.node.app_id()),
            };
            name.is_none_or(|name| name == job.name)
                && is_wanted(summary.verdict)
                && access::allows(io, app, JobAction::Control, job, false)
        });
        let keys = key
            .into_iter()
            .flat_map(|key| self.evicted.all().with_key(key));
        let keys = keys.map(|(key, _)| key);
        let keys =
            keys.filter(|key| is_wanted(Verdict::Succeeded) && key.is_deletable(io, app, query));
        (outcomes.map(|it| it.id).collect(), keys.collect())
    }

    /// Returns how many of these outcomes and evicted keys are not of an app's user.
    pub(super) fn count_of_others(
        &self,
        io: &Io,
        app: &AppId,
        (outcomes, keys): &(Vec<JobId>, Vec<EvictedKey>),
    ) -> usize {
        let outcomes = outcomes.iter().filter_map(|id| self.retention.get(*id));
        let scopes = outcomes.map(|it| it.key.scope.as_ref());
        let scopes = scopes.chain(keys.iter().map(EvictedKey::scope));
        scopes.filter(|it| !scope::is_reached(io, app, *it)).count()
    }

    pub(super) fn delete(
        &mut self,
        io: &mut Io,
        (outcomes, keys): (Vec<JobId>, Vec<EvictedKey>),
        jobs: &JobTable,
        store: &mut Store,
    ) {
        for id in outcomes {
            self.forget(id, jobs, store);
        }
        for key in keys {
            self.evicted.remove(&key, store);
        }
        self.expire(io, jobs, store);
    }

    pub(super) fn expire(&mut self, io: &mut Io, jobs: &JobTable, store: &mut Store) {
        while let Some(oldest) = self
            .retention
            .oldest()
            .filter(|oldest| oldest.expires <= io.now)
        {
            self.forget(oldest.id, jobs, store);
        }
        while let Some((_, key)) = self.evicted.oldest().filter(|(at, _)| *at <= io.now) {
            self.evicted.remove(&key, store);
        }
        let outcome = self.retention.oldest().map(|oldest| oldest.expires);
        let key = self.evicted.oldest().map(|(at, _)| at);
        let next = outcome.into_iter().chain(key).min();
        io.set(&mut self.retention_alarm, Timer::Retention, next);
        if !self.has_restored_outcomes() {
            io.set(&mut self.uptime_alarm, Timer::Uptime, None);
            if std::mem::take(&mut self.has_boots) {
                store.save_boots(None);
            }
        }
    }

    fn forget(&mut self, id: JobId, jobs: &JobTable, store: &mut Store) -> Option<Box<Retained>> {
        let outcome = self.retention.remove(id)?;
        if jobs.find(&outcome.key).is_none() {
            self.revert(&outcome.key, store);
        }
        Some(outcome)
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
        [old, clock]: [&WallClock; 2],
        now: Instant,
        jobs: &JobTable,
        store: &mut Store,
    ) {
        self.evicted.handle_clock_step([old, clock], now, store);
        for outcome in self.retention.iter_mut() {
            outcome.record.summary.until = clock.micros(outcome.fresh_until);
            if store.is_open() && jobs.find(&outcome.key).is_none() {
                store.save_summary(&outcome.key, &outcome.record.summary);
            }
        }
    }

    // ---- uptime

    /// Takes over a store's running time and evicted keys. Its outcomes must then be [retained](Self::retain).
    pub(super) fn restore(
        &mut self,
        io: &Io,
        boots: Boots,
        records: &[(JobKey, Record)],
        mut evicted: Vec<(EvictedKey, Lifetime)>,
        store: &mut Store,
    ) {
        let outcomes = records.iter().filter_map(|(_, record)| match record {
            Record::Finished(job) => Some((job.summary.boot, job.summary.until)),
            Record::Unfinished(_) | Record::Unreadable(_) => None,
        });
        let keys = evicted.iter().map(|(_, it)| (it.boot, it.until));
        self.uptime = Uptime::new(io.now, self.period, boots, outcomes.chain(keys));
        // The keys of one boot expire together. A microsecond between them keeps the order in which they are displaced.
        evicted.sort_by_key(|(_, it)| std::cmp::Reverse((it.boot, it.until)));
        for (newer, (key, lifetime)) in (1..).zip(evicted) {
            let remaining = self.uptime.remaining(lifetime.boot);
            let expires = io.after(remaining.saturating_sub(Duration::from_micros(newer)));
            self.evicted.restore(key, expires, lifetime, store);
        }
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
        let outcome = self.retention.oldest().map(|it| it.record.summary.boot);
        let key = self.evicted.oldest();
        let key = key.and_then(|(_, key)| Some(self.evicted.all().get(&key)?.boot));
        outcome
            .into_iter()
            .chain(key)
            .any(|boot| boot != self.uptime.boot)
    }
}
