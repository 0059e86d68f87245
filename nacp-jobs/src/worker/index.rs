//! Finds an unfinished job by its key. The job holds the only copy of the key, which keeps a queued job small.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use super::job::Job;
use crate::ids::{JobId, JobKey};

#[derive(Debug, Default)]
pub(super) struct KeyIndex {
    /// Each job with the hash of its key, so that growing reads no job.
    table: HashTable<(u64, JobId)>,
    hasher: DefaultHashBuilder,
}

impl KeyIndex {
    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn find(&self, jobs: &BTreeMap<JobId, Box<Job>>, key: &JobKey) -> Option<JobId> {
        let hash = self.hasher.hash_one(key);
        let has_key = |id: &JobId| jobs.get(id).and_then(|job| job.job_key()).as_ref() == Some(key);
        self.table
            .find(hash, |(found, id)| *found == hash && has_key(id))
            .map(|(_, id)| *id)
    }

    /// Adds a job whose key no other job has.
    pub(super) fn insert(&mut self, key: &JobKey, id: JobId) {
        let hash = self.hasher.hash_one(key);
        self.table
            .insert_unique(hash, (hash, id), |(hash, _)| *hash);
    }

    pub(super) fn remove(&mut self, key: &JobKey, id: JobId) {
        if let Ok(entry) = self
            .table
            .find_entry(self.hasher.hash_one(key), |(_, found)| *found == id)
        {
            entry.remove();
        }
    }
}
