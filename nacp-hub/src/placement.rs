//! Which job runs where: the queues, the attempts, and the workers with their leases.
//!
//! It talks to workers, but only reads the [`Ledger`]. What must change in a record or wait for a commit, it returns.

mod leases;
mod reserving;
mod running;
mod sending;
mod starting;
mod stopping;

use hashbrown::HashMap;
use nacp_jobs::Mailbox;
use nacp_jobs::WorkerInfo;
use nacp_jobs::ids::{IdSet, JobId};
use nacp_jobs::io::Io;
use nacp_jobs::wire::Held;
use nacp_proto::{AppId, Text};

use crate::attempts::{Attempt, Attempts};
use crate::catalog::Job;
use crate::config::HubJob;
use crate::job::record::Record;
use crate::job::state::State;
use crate::ledger::Ledger;
use crate::scheduler::{Limiter, Scheduler};

/// Inputs of at most so many bytes do not wait for memory. The slots bound them.
pub(crate) const SMALL_INPUTS: u64 = 16 << 10;

#[derive(Debug, Default)]
pub(crate) struct Placement {
    scheduler: Scheduler,
    attempts: Attempts,
    /// The signals that wait for each job's worker.
    mailboxes: HashMap<JobId, Mailbox>,
}

/// The request that has been sent for an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sent {
    Start,
    Join,
}

/// What a response to `NApp.lease` says about the worker's attempts.
#[derive(Debug)]
pub(crate) enum Listing {
    Omitted,
    Complete(Vec<Held>),
    /// A plain worker cannot list them.
    Unsupported,
}

impl Placement {
    pub(crate) const fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    pub(crate) const fn attempts(&self) -> &Attempts {
        &self.attempts
    }

    pub(crate) fn attempt(&self, id: JobId) -> Option<&Attempt> {
        self.attempts.get(id)
    }

    pub(crate) fn attempts_of(&self, app: &AppId) -> IdSet<JobId> {
        self.attempts.workers.attempts_of(app)
    }

    pub(crate) fn set_policies(&mut self, policies: &[HubJob]) {
        self.scheduler.set_policies(policies);
    }

    pub(crate) fn set_paused(&mut self, name: &Text, is_paused: bool) {
        self.scheduler.set_paused(name, is_paused);
    }

    pub(crate) fn enqueue(&mut self, ledger: &Ledger, id: JobId, record: &Record) {
        let needs = record.needs(ledger.config().max_losses);
        self.scheduler.push(&record.name, record.ticket(id), needs);
    }

    pub(crate) fn dequeue(&mut self, id: JobId, record: &Record) {
        self.scheduler.remove(&record.name, record.ticket(id));
    }

    /// Returns a name for which a job may be able to [start](Self::next_start).
    pub(crate) fn poll_name(&mut self) -> Option<Text> {
        let name = self.scheduler.poll_changed()?;
        self.attempts.reservations.note_change(&name);
        Some(name)
    }

    pub(crate) fn restore_pace(&mut self, limiter: &Limiter, age: u64, now: u64) {
        self.scheduler.restore_pace(limiter, age, now);
    }

    pub(crate) fn confirm_pace(&mut self, limiter: &Limiter, started: u64, now: u64) {
        self.scheduler.confirm_start(limiter, started, now);
    }

    /// As [`Scheduler::poll_pace`].
    pub(crate) fn poll_pace(&mut self, now: u64) -> Option<(Limiter, Option<u64>)> {
        self.scheduler.poll_pace(now)
    }

    pub(crate) fn handle_timeout(&mut self, now: u64) {
        self.scheduler.expire_paces(now);
        self.attempts.reservations.handle_timeout(now);
    }

    pub(crate) fn workers_of(&self, ledger: &Ledger, name: &str) -> Vec<WorkerInfo> {
        let mut workers = self
            .scheduler
            .describe(name, |app| self.attempts.workers.is_unreachable(app));
        // These take slots, but count as queued.
        let unconfirmed = self
            .attempts
            .unconfirmed
            .iter()
            .filter_map(|id| ledger.job(id));
        let own = unconfirmed.filter(|job| job.record.name == name);
        for attempt in own.filter_map(|job| job.record.current_attempt()) {
            for worker in workers.iter_mut().filter(|it| it.app == attempt.worker) {
                worker.running = worker.running.saturating_sub(1);
            }
        }
        workers
    }

    /// Returns why an unfinished job makes no progress (specification, 16.4.8).
    pub(crate) fn wait_reason(
        &self,
        io: &Io,
        ledger: &Ledger,
        id: JobId,
        job: &Job,
    ) -> Option<&'static str> {
        let record = &job.record;
        match job.state() {
            State::Queued => {
                let (key, now) = (record.concurrency_key(), ledger.now(io));
                // The response to a retry is made before the job is given to a free worker.
                let next = self.scheduler.next(&record.name, now);
                let waits = next.is_none_or(|(next, _)| next != id);
                waits.then(|| self.scheduler.wait_reason(&record.name, &key, now))
            }
            State::Blocked => Some("previous-attempt"),
            State::Delayed | State::Scheduled => Some("delay"),
            State::Waiting => Some("dependency"),
            State::Starting
            | State::Unconfirmed
            | State::Running
            | State::Paused
            | State::Overdue
            | State::Stopping => {
                let is_unreachable = self
                    .attempts
                    .workers
                    .is_unreachable(&self.attempts.get(id)?.worker);
                is_unreachable.then_some("unreachable-worker")
            }
            State::Held | State::Committing(..) | State::Finished(_) => None,
        }
    }
}
