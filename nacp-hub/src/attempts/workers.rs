//! A hub's workers, and the state of their leases.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use nacp_jobs::ids::{IdSet, JobId};
use nacp_jobs::io::{Io, Outstanding};
use nacp_jobs::wire::RESEND_DELAY;
use nacp_proto::{AppId, Text};

use crate::awaited::HubTimer;
use crate::clock::STALL;
use crate::scheduler::{Presence, Scheduler};

/// The most superseded attempts remembered for plain workers, which cannot list theirs.
const MAX_ORPHANS: usize = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It serves `NApp.lease` and `NApp.attempt`.
    Leasing,
    /// It knows no attempts, and receives a request under the job's own name.
    Plain,
}

#[derive(Debug, Default)]
pub(crate) struct Worker {
    /// As of its last response to `NApp.lease`.
    pub(crate) kind: Option<Kind>,
    pub(crate) is_reachable: bool,
    pub(crate) via_gateway: bool,
    /// Whether it has listed its attempts since anything happened that can leave one behind.
    pub(crate) is_synced: bool,
    pub(crate) is_accepting: bool,
    /// Whether it has been logged that it denies this hub its attempts.
    pub(crate) has_refused: bool,
    pub(crate) silent_ticks: u32,
    /// Its link's activity at the last tick.
    pub(crate) activity: Option<u64>,
    /// When it last responded to `NApp.lease`, when it was first asked since, and whether it has been unreachable since.
    heard_at: u64,
    pub(crate) asked_at: Option<u64>,
    pub(crate) was_unreachable: bool,
    /// Whether the hub has been without a gateway since that response.
    pub(crate) was_cut_off: bool,
    pub(crate) lease: Option<Outstanding>,
    pub(crate) wants_list: bool,
    /// Whether a timer will make the hub list its attempts again.
    pub(super) is_delayed: bool,
    pub(crate) release: Vec<Text>,
    /// The keys in its last list that were not current.
    pub(crate) stale: BTreeSet<Text>,
    pub(crate) attempts: IdSet<JobId>,
    /// The attempts with a request or a signal to send.
    pub(crate) ready: IdSet<JobId>,
}

impl Worker {
    /// Returns whether it is connected and has missed no tick.
    pub(super) const fn is_responsive(&self) -> bool {
        self.is_reachable && self.silent_ticks < 2
    }

    const fn presence(&self) -> Presence {
        match self.is_responsive() && self.is_accepting {
            false => Presence::Absent,
            true if self.is_synced => Presence::Ready,
            true => Presence::Syncing,
        }
    }

    /// Notes a response to `NApp.lease`. Returns for how long the worker was out of contact, if it was.
    pub(crate) fn note_response(&mut self, now: u64) -> u64 {
        self.was_cut_off = false;
        let is_late = self.asked_at.take().is_some_and(|at| now - at > STALL);
        let heard_at = std::mem::replace(&mut self.heard_at, now);
        self.silent_ticks = 0;
        match std::mem::take(&mut self.was_unreachable) || is_late {
            true => now - heard_at,
            false => 0,
        }
    }

    /// Sends the worker nothing else until it has listed its attempts again.
    pub(crate) fn resync(&mut self, io: &mut Io, app: &AppId) {
        if let Some(request) = self.lease.take() {
            io.abandon(app, &request);
        }
        (self.is_synced, self.wants_list) = (false, true);
        self.stale.clear();
    }

    /// Resynchronizes after a delay, so that a failing route is not retried in a loop.
    pub(crate) fn back_off(&mut self, io: &mut Io, app: &AppId) {
        self.resync(io, app);
        self.wants_list = false;
        self.list_later(io, app);
    }

    pub(crate) fn list_later(&mut self, io: &mut Io, app: &AppId) {
        if !std::mem::replace(&mut self.is_delayed, true) {
            io.wake_after(RESEND_DELAY, HubTimer::Worker(app.clone()).into());
        }
    }

    pub(crate) const fn end_delay(&mut self) {
        (self.is_delayed, self.wants_list) = (false, true);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Workers {
    all: BTreeMap<AppId, Worker>,
    changed: BTreeSet<AppId>,
    /// Worker, job name and attempt key.
    orphans: VecDeque<(AppId, Text, Text)>,
}

impl Workers {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn apps(&self) -> Vec<AppId> {
        self.all.keys().cloned().collect()
    }

    pub(crate) fn get(&self, app: &AppId) -> Option<&Worker> {
        self.all.get(app)
    }

    pub(crate) fn is_unreachable(&self, app: &AppId) -> bool {
        !self.all.get(app).is_some_and(Worker::is_responsive)
    }

    /// Returns a worker to change. [`poll_changed`](Self::poll_changed) will return it.
    pub(crate) fn change(&mut self, app: &AppId) -> Option<&mut Worker> {
        let worker = self.all.get_mut(app)?;
        self.changed.insert(app.clone());
        Some(worker)
    }

    pub(crate) fn change_or_insert(&mut self, app: &AppId) -> &mut Worker {
        self.changed.insert(app.clone());
        self.all.entry(app.clone()).or_default()
    }

    pub(crate) fn poll_changed(&mut self) -> Option<AppId> {
        self.changed.pop_first()
    }

    pub(crate) fn attempts_of(&self, app: &AppId) -> IdSet<JobId> {
        let worker = self.all.get(app);
        worker
            .map(|worker| worker.attempts.clone())
            .unwrap_or_default()
    }

    /// Passes a worker's changes on to the scheduler, and forgets a worker that has left.
    pub(crate) fn update(&mut self, app: &AppId, scheduler: &mut Scheduler, now: u64) {
        self.changed.remove(app);
        match self.all.get(app) {
            Some(worker) if worker.is_reachable || !worker.attempts.is_empty() => {
                scheduler.set_presence(app, worker.presence(), now);
            }
            Some(_) | None => {
                self.all.remove(app);
                scheduler.forget(app, now);
            }
        }
    }

    pub(crate) fn release(&mut self, app: AppId, key: Text, running: Option<Text>) {
        match (self.change(&app), running) {
            (Some(worker), _) if worker.kind == Some(Kind::Leasing) => worker.release.push(key),
            (worker, Some(name)) => {
                if let Some(worker) = worker {
                    worker.wants_list = true;
                }
                self.add_orphan(app, name, key);
            }
            (_, None) => {}
        }
    }

    /// Remembers an attempt that may still be running, in case its worker is a plain one.
    pub(crate) fn add_orphan(&mut self, app: AppId, name: Text, key: Text) {
        if self.orphans.len() == MAX_ORPHANS {
            self.orphans.pop_front();
        }
        self.orphans.push_back((app, name, key));
    }

    /// Forgets those of a plain worker's superseded attempts that `stop` has dealt with, given the name and the key.
    pub(crate) fn stop_orphans(&mut self, app: &AppId, mut stop: impl FnMut(&Text, &Text) -> bool) {
        self.orphans
            .retain(|(worker, name, key)| worker != app || !stop(name, key));
    }
}
