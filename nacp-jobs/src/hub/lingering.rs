//! Holds a job back while a reachable worker is still stopping an attempt of it (specification, 16.3.12).

use std::collections::{BTreeMap, BTreeSet};

use nacp_proto::AppId;

use super::Hub;
use super::state::State;
use crate::ids::JobId;
use crate::io::Io;

/// The attempts that were given up and may be running, each with the time until which its job waits.
#[derive(Debug, Default)]
pub(super) struct Lingering(BTreeMap<JobId, BTreeMap<AppId, u64>>);

impl Lingering {
    pub(super) fn insert(&mut self, id: JobId, worker: &AppId, until: u64) {
        let workers = self.0.entry(id).or_default();
        workers.entry(worker.clone()).or_insert(until);
    }

    pub(super) fn until(&self, id: JobId, now: u64) -> Option<u64> {
        let until = self.0.get(&id)?.values().max().copied();
        until.filter(|until| *until > now)
    }

    /// Removes those of a worker's entries that have stopped, and returns their jobs.
    fn remove(&mut self, worker: &AppId, has_stopped: impl Fn(JobId) -> bool) -> Vec<JobId> {
        let mut removed = Vec::new();
        self.0.retain(|id, workers| {
            if has_stopped(*id) && workers.remove(worker).is_some() {
                removed.push(*id);
            }
            !workers.is_empty()
        });
        removed
    }
}

impl Hub {
    /// Call it before giving up an attempt whose worker can say when that has stopped.
    pub(super) fn expect_lingering(&mut self, io: &Io, id: JobId) {
        if let Some(attempt) = self.attempts.get(&id)
            && self.catalog.state(id) != Some(State::Starting)
            && io.is_online(&attempt.worker)
            && io.wire(&attempt.worker) > 0
        {
            let until = self.clock.after(io, self.config.stop_timeout);
            self.lingering.insert(id, &attempt.worker, until);
        }
    }

    /// Replaces the jobs of which a worker runs a superseded attempt.
    pub(super) fn set_lingering(&mut self, io: &mut Io, worker: &AppId, jobs: &BTreeSet<JobId>) {
        self.end_lingering(io, worker, |id| !jobs.contains(&id));
        let until = self.clock.after(io, self.config.stop_timeout);
        for id in jobs {
            self.lingering.insert(*id, worker, until);
            if self.catalog.state(*id) == Some(State::Queued) {
                self.requeue(io, *id, None);
            }
        }
    }

    pub(super) fn end_lingering(
        &mut self,
        io: &mut Io,
        worker: &AppId,
        has_stopped: impl Fn(JobId) -> bool,
    ) {
        for id in self.lingering.remove(worker, has_stopped) {
            if self.catalog.state(id) == Some(State::Blocked) {
                self.requeue(io, id, None);
            }
        }
    }
}
