//! Finds a job by its public id. The job holds the only copy of the id, which keeps a queued job small.

use std::hash::BuildHasher as _;

use hashbrown::{DefaultHashBuilder, HashTable};
use nacp_jobs::ids::JobId;
use nacp_proto::MessageId;

#[derive(Debug, Default)]
pub(super) struct IdIndex {
    /// Each with its hash, so that growing reads no job.
    entries: HashTable<(u64, JobId)>,
    hasher: DefaultHashBuilder,
}

impl IdIndex {
    pub(super) fn with_capacity(capacity: usize) -> Self {
        Self {
            entries: HashTable::with_capacity(capacity),
            ..Self::default()
        }
    }

    /// `has_id` says whether an indexed job has this id.
    pub(super) fn find(&self, id: &MessageId, has_id: impl Fn(JobId) -> bool) -> Option<JobId> {
        let hash = self.hasher.hash_one(id);
        let entry = self.entries.find(hash, |it| it.0 == hash && has_id(it.1));
        entry.map(|(_, job)| *job)
    }

    pub(super) fn insert(&mut self, id: &MessageId, job: JobId) {
        let hash = self.hasher.hash_one(id);
        self.entries.insert_unique(hash, (hash, job), |it| it.0);
    }

    pub(super) fn remove(&mut self, id: &MessageId, job: JobId) {
        let hash = self.hasher.hash_one(id);
        if let Ok(entry) = self.entries.find_entry(hash, |it| it.1 == job) {
            entry.remove();
        }
    }
}
