//! Finds a job by its key. The job holds the only copy of the key, which keeps a queued job small.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hash};

use hashbrown::DefaultHashBuilder;

use crate::ids::{JobId, JobKey};

#[derive(Debug, Default)]
pub struct KeyIndex {
    /// The hash of the idempotency key comes first, so that it can be found without the name and the scope.
    entries: BTreeSet<(u32, u32, JobId)>,
    hasher: DefaultHashBuilder,
}

impl KeyIndex {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// `key_of` returns the key of an indexed job.
    pub fn find(&self, key: &JobKey, key_of: impl Fn(JobId) -> Option<JobKey>) -> Option<JobId> {
        let range = self.entry(key, JobId(0))..=self.entry(key, JobId(u64::MAX));
        let mut candidates = self.entries.range(range).map(|(.., id)| *id);
        candidates.find(|id| key_of(*id).as_ref() == Some(key))
    }

    /// Returns the jobs of any name and scope that have this idempotency key, and rarely others.
    pub fn candidates(&self, key: &str) -> impl Iterator<Item = JobId> {
        let hash = self.hash(key);
        let range = (hash, 0, JobId(0))..=(hash, u32::MAX, JobId(u64::MAX));
        self.entries.range(range).map(|(.., id)| *id)
    }

    pub fn insert(&mut self, key: &JobKey, id: JobId) {
        self.entries.insert(self.entry(key, id));
    }

    /// Indexes many jobs, much faster than one by one.
    pub fn of(jobs: impl Iterator<Item = (JobKey, JobId)>) -> Self {
        let mut index = Self::default();
        index.entries = jobs.map(|(key, id)| index.entry(&key, id)).collect();
        index
    }

    pub fn remove(&mut self, key: &JobKey, id: JobId) {
        self.entries.remove(&self.entry(key, id));
    }

    fn entry(&self, key: &JobKey, id: JobId) -> (u32, u32, JobId) {
        let rest = self.hash((&key.name, &key.scope));
        (self.hash(key.key.as_str()), rest, id)
    }

    fn hash(&self, value: impl Hash) -> u32 {
        (self.hasher.hash_one(value) >> 32) as u32
    }
}
