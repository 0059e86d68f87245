//! A hub's workers and their slots.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use nacp_proto::{AppId, Text};

use crate::history::WorkerInfo;
use crate::ids::JobId;
use crate::io::{HubTimer, Io, Outstanding, Timer};
use crate::wire::RESEND_DELAY;

/// The most superseded attempts remembered for plain workers, which cannot list theirs.
const MAX_ORPHANS: usize = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It serves `NApp.lease` and `NApp.attempt`.
    Leasing,
    Plain,
}

#[derive(Debug, Default)]
pub(super) struct Slots {
    pub(super) limit: u64,
    pub(super) used: u64,
    /// Superseded attempts that are still running.
    pub(super) stale: u64,
    /// Whether the worker has refused an attempt since the last tick.
    pub(super) has_refused: bool,
    /// The load under which the worker is listed as free.
    listed: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Worker {
    /// As of its last response to `NApp.lease`.
    pub(super) kind: Option<Kind>,
    pub(super) is_reachable: bool,
    pub(super) via_gateway: bool,
    /// Whether it has listed its attempts since anything happened that can leave one behind.
    pub(super) is_synced: bool,
    pub(super) is_accepting: bool,
    pub(super) silent_ticks: u32,
    pub(super) lease: Option<Outstanding>,
    pub(super) wants_list: bool,
    /// Whether a timer will make the hub list its attempts again.
    pub(super) is_delayed: bool,
    pub(super) release: Vec<Text>,
    /// The keys in its last list that were not current.
    pub(super) stale: BTreeSet<Text>,
    pub(super) slots: BTreeMap<Text, Slots>,
    pub(super) attempts: BTreeSet<JobId>,
    /// The attempts with a request or a signal to send.
    pub(super) ready: BTreeSet<JobId>,
}

impl Worker {
    const fn takes_work(&self) -> bool {
        self.is_reachable && self.is_accepting && self.silent_ticks < 2
    }

    /// Sends the worker nothing else until it has listed its attempts again.
    pub(super) fn resync(&mut self, io: &mut Io, app: &AppId) {
        if let Some(request) = self.lease.take() {
            io.abandon(app, &request);
        }
        (self.is_synced, self.wants_list) = (false, true);
        self.stale.clear();
    }

    /// Resynchronizes after a delay, so that a failing route is not retried in a loop.
    pub(super) fn back_off(&mut self, io: &mut Io, app: &AppId) {
        self.resync(io, app);
        self.wants_list = false;
        self.list_later(io, app);
    }

    pub(super) fn list_later(&mut self, io: &mut Io, app: &AppId) {
        if !std::mem::replace(&mut self.is_delayed, true) {
            io.wake_after(RESEND_DELAY, Timer::Hub(HubTimer::Worker(app.clone())));
        }
    }

    pub(super) const fn end_delay(&mut self) {
        (self.is_delayed, self.wants_list) = (false, true);
    }
}

#[derive(Debug, Default)]
pub(super) struct Workers {
    all: BTreeMap<AppId, Worker>,
    changed: BTreeSet<AppId>,
    /// For each name, the workers with a free slot, by load.
    free: BTreeMap<Text, BTreeSet<(u64, AppId)>>,
    /// Worker, job name and attempt key.
    orphans: VecDeque<(AppId, Text, Text)>,
}

impl Workers {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn apps(&self) -> Vec<AppId> {
        self.all.keys().cloned().collect()
    }

    pub(super) fn get(&self, app: &AppId) -> Option<&Worker> {
        self.all.get(app)
    }

    /// Returns a worker to change. [`poll_changed`](Self::poll_changed) will return it.
    pub(super) fn change(&mut self, app: &AppId) -> Option<&mut Worker> {
        let worker = self.all.get_mut(app)?;
        self.changed.insert(app.clone());
        Some(worker)
    }

    pub(super) fn change_or_insert(&mut self, app: &AppId) -> &mut Worker {
        self.changed.insert(app.clone());
        self.all.entry(app.clone()).or_default()
    }

    pub(super) fn poll_changed(&mut self) -> Option<AppId> {
        self.changed.pop_first()
    }

    pub(super) fn least_loaded(&self, name: &str) -> Option<AppId> {
        Some(self.free.get(name)?.first()?.1.clone())
    }

    /// Takes a worker's changes into account, and adds the names for which it has a free slot to `names`.
    pub(super) fn update(&mut self, app: &AppId, names: &mut BTreeSet<Text>) {
        self.changed.remove(app);
        let Some(worker) = self.all.get_mut(app) else {
            return;
        };
        let is_usable = worker.takes_work() && worker.is_synced;
        for (name, slots) in &mut worker.slots {
            let load = Some(slots.used + slots.stale)
                .filter(|load| is_usable && !slots.has_refused && *load < slots.limit);
            if load == slots.listed {
                continue;
            }
            let free = self.free.entry(name.clone()).or_default();
            if let Some(before) = std::mem::replace(&mut slots.listed, load) {
                free.remove(&(before, app.clone()));
            }
            if let Some(load) = load {
                free.insert((load, app.clone()));
                names.insert(name.clone());
            }
        }
        if !worker.is_reachable && worker.attempts.is_empty() {
            self.all.remove(app);
        }
    }

    pub(super) fn release(&mut self, app: AppId, key: Text, running: Option<Text>) {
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
    pub(super) fn add_orphan(&mut self, app: AppId, name: Text, key: Text) {
        if self.orphans.len() == MAX_ORPHANS {
            self.orphans.pop_front();
        }
        self.orphans.push_back((app, name, key));
    }

    /// Forgets those of a plain worker's superseded attempts that `stop` has dealt with, given the name and the key.
    pub(super) fn stop_orphans(&mut self, app: &AppId, mut stop: impl FnMut(&Text, &Text) -> bool) {
        self.orphans
            .retain(|(worker, name, key)| worker != app || !stop(name, key));
    }

    pub(super) fn describe(&self, name: &str) -> Vec<WorkerInfo> {
        let workers = self.all.iter().filter_map(|(app, worker)| {
            let slots = worker.slots.get(name)?;
            Some(WorkerInfo {
                app: app.clone(),
                running: slots.used + slots.stale,
                slots: if worker.takes_work() { slots.limit } else { 0 },
            })
        });
        workers
            .filter(|worker| worker.running + worker.slots > 0)
            .collect()
    }
}
