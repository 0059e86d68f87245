//! The attempts that a hub has given up, and that may still be running.

use std::collections::BTreeMap;

use nacp_jobs::ids::JobId;
use nacp_proto::AppId;

/// Each has the time until which its job waits.
#[derive(Debug, Default)]
pub(crate) struct Lingering(BTreeMap<JobId, BTreeMap<AppId, u64>>);

impl Lingering {
    pub(crate) fn insert(&mut self, id: JobId, worker: &AppId, until: u64) {
        let workers = self.0.entry(id).or_default();
        workers.entry(worker.clone()).or_insert(until);
    }

    pub(crate) fn until(&self, id: JobId, now: u64) -> Option<u64> {
        let until = self.0.get(&id)?.values().max().copied();
        until.filter(|until| *until > now)
    }

    /// Removes those of a worker's entries that have stopped, and returns their jobs.
    pub(crate) fn remove(
        &mut self,
        worker: &AppId,
        has_stopped: impl Fn(JobId) -> bool,
    ) -> Vec<JobId> {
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
