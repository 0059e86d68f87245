//! Builds the ledger from a store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::evicted::{EvictedKeys, Evictions, MAX_PER_SHARE};

use super::Ledger;
use crate::catalog::{Catalog, Group, Job, Losses, Member, PastAttempts, Segment, Tuning};
use crate::clock::Clock;
use crate::config::HubConfig;
use crate::deferred::Deferred;
use crate::job::blame;
use crate::job::state::State;
use crate::retention::Retention;
use crate::storage::Store;
use crate::storage::load::HubIndex;

impl Ledger {
    /// Takes what describes the store from `index`. The `jobs` must then be [restored](Self::restore).
    pub(crate) fn new(
        io: &Io,
        unix: Duration,
        config: HubConfig,
        index: &mut HubIndex,
        jobs: &[(JobId, Box<Job>)],
    ) -> Self {
        let finished = jobs.iter().filter(|(_, job)| job.stage().is_finished());
        let finished = finished.map(|(_, job)| (job.record.boot, job.record.at.unwrap_or(0)));
        let archived = index.archived.segments.values().flat_map(Segment::outcomes);
        let relocation = std::mem::take(&mut index.relocation);
        let mut store = Store::new(index.meta.take(), io.node.instance(), relocation);
        let uptime = store.meta.uptime.clone().unwrap_or_default();
        store.raise_format();
        if index.owner.is_some() && index.owner != store.meta.owner {
            store.meta.owner = index.owner.take();
            store.save_meta();
        }
        if let segments @ 1.. = index.archived.damaged().count() {
            tracing::warn!(
                segments,
                "rebuilding incomplete or damaged segments from their jobs' records"
            );
        }
        for number in index.archived.damaged() {
            store.save_members(number, None);
        }
        Self {
            retention: Retention::new(io, config.keep_results, uptime, finished.chain(archived)),
            clock: Clock::new(io.now, unix),
            catalog: Catalog::new(&config.jobs, jobs),
            deferred: Deferred::default(),
            evictions: Evictions::default(),
            evicted: EvictedKeys::new(MAX_PER_SHARE),
            evicted_by_job: BTreeMap::new(),
            last_batches: Arc::default(),
            is_closed: false,
            store,
            config,
        }
    }

    /// Returns a stored job's deadline. The wall clock may have stepped, or the options changed, since its record was written.
    pub(crate) fn restored_deadline(&self, io: &Io, job: &Job) -> Option<u64> {
        let (record, policy) = (&job.record, self.catalog.policy(&job.record.name));
        let since = |date: u64| {
            record
                .at
                .map(|at| Duration::from_millis(at.saturating_sub(date)))
        };
        let now = self.clock.date(io.now);
        let left = match job.state() {
            State::Finished(_) => Some(self.retention.remaining(
                record.boot,
                record.at.unwrap_or(0),
                now,
            )),
            State::Delayed => {
                let delay = policy.map(|policy| policy.delay_before(record.failures));
                let longest = blame::jittered(delay.unwrap_or_default(), u16::MAX);
                Some(since(now).unwrap_or_default().min(longest))
            }
            State::Running | State::Unconfirmed => policy
                .and_then(|policy| policy.attempt_timeout)
                .map(|whole| {
                    let left = self.store.meta.seen.and_then(since).unwrap_or(whole);
                    // The attempt may have finished in time while no hub was running, so its worker gets a lease to return.
                    left.min(whole).max(self.config.lease)
                }),
            State::Queued
            | State::Blocked
            | State::Scheduled
            | State::Waiting
            | State::Held
            | State::Starting
            | State::Paused
            | State::Overdue
            | State::Stopping
            | State::Committing(..) => None,
        };
        left.map(|left| self.clock.after(io, left))
    }

    /// Adds a stored job, with its [deadline](Self::restored_deadline).
    pub(crate) fn restore(&mut self, id: JobId, mut job: Box<Job>, deadline: Option<u64>) {
        if let Some(due) = deadline.filter(|_| job.state() == State::Running) {
            job.record.at = Some(self.clock.date_of(due));
            self.store.save(id);
        }
        let deadline = deadline.filter(|_| job.state() != State::Unconfirmed);
        self.catalog.insert(id, job, deadline);
    }

    /// Counts the outcomes of a stored segment.
    pub(crate) fn restore_outcomes(&mut self, io: &Io, segment: &mut Segment) -> PastAttempts {
        let date = self.clock.date(io.now);
        let expiry = |boot, at| {
            self.clock
                .after(io, self.retention.remaining(boot, at, date))
        };
        self.catalog.restore_outcomes(segment, expiry)
    }

    pub(crate) fn restore_member(&mut self, member: Member<'_>) {
        self.catalog.restore_member(member);
    }

    pub(crate) fn restore_archive(&mut self, tuning: Tuning, segments: BTreeMap<u32, Segment>) {
        self.catalog.restore_archive(tuning, segments);
    }

    /// Adds what a batch has stored. Call it once all jobs are restored.
    pub(crate) fn restore_losses(&mut self, io: &Io, group: Group, losses: Losses) {
        let (boot, date) = (self.retention.boot(), self.clock.date(io.now));
        let left = losses
            .empty
            .as_ref()
            .map(|it| self.retention.remaining(boot, it.since, date));
        let expiry = left.map(|left| self.clock.after(io, left));
        for id in self
            .catalog
            .batches_mut()
            .restore_losses(group, losses, expiry)
        {
            self.catalog.regain(id);
        }
    }
}
