//! A hub's jobs in memory and in the store, with the limits and the clock under which they are kept.
//!
//! Others get only shared references to the catalog and the store. Each operation that changes a record also saves it, except for
//! those in [`unsaved`]. Other parts own the cursors of schedules and the paces of rates, and hand them over to be saved.

mod batches;
mod deleting;
mod evicted;
mod lanes;
mod reading;
mod records;
mod restoring;
mod unsaved;
mod writing;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_jobs::failure::{self, Failure};
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::admission;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::owner::evicted::{EvictedKey, EvictedKeys, Evictions};
use nacp_jobs::service;
use nacp_link::Answer;
use nacp_proto::{AppId, Text};

use crate::catalog::{Catalog, Job, Remnant};
use crate::clock::Clock;
use crate::config::HubConfig;
use crate::deferred::Deferred;
use crate::job::record::Record;
use crate::job::state::State;
use crate::pending::{AfterCommit, Read};
use crate::recurrence::HubSchedule;
use crate::retention::Retention;
use crate::storage::Store;

/// The deadlines handled before other work gets a turn.
pub(crate) const DEADLINE_BATCH: usize = 1024;

/// Services add no name beyond so many.
const MAX_NAMES: usize = 65_536;

/// So many users of services can together use up `max_job_bytes`.
const USER_SHARES: u64 = 16;

#[derive(Debug)]
pub(crate) struct Ledger {
    config: HubConfig,
    clock: Clock,
    catalog: Catalog,
    store: Store<AfterCommit, Read>,
    deferred: Deferred,
    retention: Retention,
    evictions: Evictions,
    evicted: EvictedKeys<Remnant>,
    /// The same keys in the order in which a deletion takes them.
    evicted_by_job: BTreeMap<JobId, EvictedKey>,
    /// Those of the newest evicted key, which the next usually shares.
    last_batches: Arc<[Text]>,
    is_closed: bool,
}

/// What a job takes over from the one that it replaces. The key stays in its batches, whose results would otherwise lack it.
#[derive(Debug, Default)]
pub(crate) struct Inherited {
    pub(crate) batches: Box<[Text]>,
    pub(crate) order: Option<NonZeroU64>,
}

impl Ledger {
    pub(crate) const fn config(&self) -> &HubConfig {
        &self.config
    }

    pub(crate) const fn clock(&self) -> &Clock {
        &self.clock
    }

    pub(crate) const fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    pub(crate) const fn store(&self) -> &Store<AfterCommit, Read> {
        &self.store
    }

    pub(crate) const fn deferred(&self) -> &Deferred {
        &self.deferred
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// As [`Clock::now`].
    pub(crate) fn now(&self, io: &Io) -> u64 {
        self.clock.now(io)
    }

    /// As [`Catalog::get`].
    pub(crate) fn job(&self, id: JobId) -> Option<&Job> {
        self.catalog.get(id)
    }

    pub(crate) fn record(&self, id: JobId) -> Option<&Record> {
        Some(&self.catalog.get(id)?.record)
    }

    pub(crate) fn state(&self, id: JobId) -> Option<State> {
        self.catalog.state(id)
    }

    pub(crate) fn timeout_of(&self, id: JobId) -> Option<Duration> {
        let name = &self.catalog.get(id)?.record.name;
        self.catalog.policy(name)?.attempt_timeout
    }

    pub(crate) fn set_wall_clock(&mut self, now: Instant, unix: Duration) {
        self.clock.set_wall(now, unix);
    }

    pub(crate) fn set_config(&mut self, config: HubConfig) {
        self.config = config;
        self.catalog.set_policies(&self.config.jobs);
    }

    pub(crate) fn set_schedules(&mut self, schedules: Vec<HubSchedule>) {
        self.config.schedules = schedules;
    }

    /// Refuses all further requests. Returns whether it was open.
    pub(crate) const fn close(&mut self) -> bool {
        !std::mem::replace(&mut self.is_closed, true)
    }

    /// As [`Catalog::pop_due`].
    pub(crate) fn pop_due(&mut self, now: u64, date: u64) -> Option<JobId> {
        self.catalog.pop_due(now, date)
    }

    /// As [`Catalog::refresh_positions`].
    pub(crate) fn refresh_positions(&mut self, io: &mut Io) -> Option<Vec<JobId>> {
        self.catalog.refresh_positions(io)
    }

    pub(crate) fn unthrottle(&mut self, name: Text) {
        self.catalog.unthrottle(name);
    }

    pub(crate) fn check_name(&self, name: &str) -> Result<(), Answer> {
        let is_service = || {
            service::split(name).is_some_and(|(_, own)| own.len() <= AppId::MAX_BYTES)
                && (self.catalog.has_name(name) || self.catalog.names().count() < MAX_NAMES)
        };
        let is_accepted = self.catalog.policy(name).is_some() || is_service();
        is_accepted
            .then_some(())
            .ok_or_else(|| failure::unknown_job(name))
    }

    /// Refuses a job by which one of a service's users would take more than its share (specification, 16.9.3).
    pub(crate) fn check_share(
        &self,
        user: &AppId,
        max_jobs: u64,
        bytes: usize,
    ) -> Result<(), Answer> {
        let (config, used) = (&self.config, self.catalog.usage(user));
        let max_bytes = (config.max_job_bytes / USER_SHARES).max(config.max_value_bytes as u64);
        // The hub's own limit refuses a larger argument for good.
        let bytes = used.bytes_of_caller + bytes.min(config.max_value_bytes) as u64;
        let jobs = ("max_jobs_per_caller", used.of_caller + 1, max_jobs);
        admission::check_limits("too many unfinished jobs: the server's", [jobs])?;
        admission::check_limits(
            "this user's share of",
            [("max_job_bytes", bytes, max_bytes)],
        )
    }

    pub(crate) fn check_capacity(
        &self,
        caller: &AppId,
        name: &str,
        bytes: usize,
    ) -> Result<(), Answer> {
        self.check_name(name)?;
        self.config
            .check_size("argument", bytes)
            .map_err(|error| Failure::new(error).answer("limit-reached"))?;
        self.check_store()?;
        let (config, used) = (&self.config, self.catalog.usage(caller));
        admission::check_limits(
            "the queue is full: the hub's",
            [
                ("max_jobs", used.jobs + 1, config.max_jobs as u64),
                (
                    "max_jobs_per_caller",
                    used.of_caller + 1,
                    config.max_jobs_per_caller as u64,
                ),
                (
                    "max_job_bytes",
                    used.bytes + bytes as u64,
                    config.max_job_bytes,
                ),
            ],
        )
    }

    /// Refuses work that would pile up in memory behind a failing store.
    pub(crate) fn check_store(&self) -> Result<(), Answer> {
        let failure = match self.store.error() {
            _ if self.is_closed => Failure::new("the hub is shutting down").unavailable(),
            Some(error) => Failure::of_store(format!("the job store is failing: {error}")),
            None => return Ok(()),
        };
        Err(failure.rejected())
    }

    /// As [`check_store`](Self::check_store), for a request that only reads. An operator exports from a full store before deleting.
    pub(crate) fn check_reads(&self) -> Result<(), Answer> {
        match self.is_closed || self.store.is_read_failing() {
            true => self.check_store(),
            false => Ok(()),
        }
    }

    /// A hub that has been fenced and does not know it yet must not claim that a job is missing or different, so a final
    /// refusal waits for a write.
    pub(crate) fn refuse(&mut self, io: &mut Io, operator: Operator, refusal: Answer) {
        if matches!(refusal.why(), Some("forbidden" | "limit-reached")) {
            return operator.respond(io, refusal);
        }
        match self.check_store() {
            Ok(()) => self
                .store
                .after_commit(AfterCommit::Respond(operator, refusal)),
            Err(unavailable) => operator.respond(io, unavailable),
        }
    }

    /// Refuses a request that needs records which the failing store cannot give.
    pub(crate) fn refuse_unread(&self, io: &mut Io, operator: Operator) {
        if let Err(unavailable) = self.check_store() {
            operator.respond(io, unavailable);
        }
    }
}
