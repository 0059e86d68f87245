//! The jobs that a part of a batch has lost, and their return (specification, 16.8.9).
//!
//! What is stored errs towards a loss: a job counts as soon as it leaves, and stops counting only once it is committed as a
//! member again. So a full store can be given these counts ahead of all other changes.

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::JobStage;
use nacp_jobs::owner::record::is_default;
use serde::{Deserialize, Serialize};

/// The most keys remembered of lost successes, and of other lost jobs. Each commit that changes them stores them all.
const MAX_KEYS: usize = 4096;

/// A job as its batches know it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standing {
    /// The hash of its key.
    pub(super) key: u64,
    pub(super) order: u64,
    pub(super) stage: JobStage,
}

/// Each kind of keys is remembered completely or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Losses {
    jobs: u64,
    unsuccessful: u64,
    /// The lowest [order](crate::job::record::Record::order) of those.
    first_unsuccessful: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    successes: BTreeSet<u64>,
    /// Each with its order. One stays until its key has succeeded, since an older job does not wait for the one that returns.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failures: BTreeMap<u64, u64>,
    /// The failures whose keys are in the batch again.
    #[serde(skip)]
    returned: BTreeSet<u64>,
    /// Set if it was submitted without jobs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) empty: Option<Empty>,
}

/// A submission without jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Empty {
    /// Its date.
    pub(crate) since: u64,
}

impl Losses {
    /// Stands in for a damaged entry, which may have counted a failure.
    pub(crate) fn damaged() -> Self {
        Self {
            jobs: 1,
            unsuccessful: 1,
            first_unsuccessful: Some(0),
            ..Self::default()
        }
    }

    /// Returns the counts without the keys, which take at most 64 bytes when encoded.
    pub(crate) fn counts(&self) -> Self {
        Self {
            jobs: self.jobs,
            unsuccessful: self.unsuccessful,
            first_unsuccessful: self.first_unsuccessful,
            ..Self::default()
        }
    }

    /// Returns how many jobs are missing, and how many of those had not succeeded.
    pub(crate) fn missing(&self) -> [u64; 2] {
        [self.jobs, self.unsuccessful].map(|it| it.saturating_sub(self.returned.len() as u64))
    }

    /// Returns whether there is nothing to store.
    pub(super) const fn is_blank(&self) -> bool {
        self.jobs == 0 && self.empty.is_none()
    }

    pub(super) fn has_failure_before(&self, order: u64) -> bool {
        self.first_unsuccessful.is_some_and(|first| first < order)
    }

    pub(super) fn contains(&self, key: u64) -> bool {
        self.successes.contains(&key) || self.failures.contains_key(&key)
    }

    /// Returns how many keys it remembers.
    pub(super) fn keys(&self) -> usize {
        self.successes.len() + self.failures.len()
    }

    /// Counts a job that leaves. Without `has_room`, it remembers no further key.
    pub(super) fn add(&mut self, job: Standing, has_room: bool) {
        let earlier = self.remove(job.key);
        let fits = |keys: usize, count| has_room && keys < MAX_KEYS && keys as u64 == count;
        if job.stage != JobStage::Succeeded {
            let order = earlier.map_or(job.order, |it| it.min(job.order));
            if fits(self.failures.len(), self.unsuccessful) {
                self.failures.insert(job.key, order);
            } else {
                self.failures.clear();
                self.returned.clear();
            }
            self.unsuccessful = self.unsuccessful.saturating_add(1);
            self.first_unsuccessful = self.first_unsuccessful.into_iter().chain([order]).min();
        } else if fits(
            self.successes.len(),
            self.jobs.saturating_sub(self.unsuccessful),
        ) {
            self.successes.insert(job.key);
        } else {
            self.successes.clear();
        }
        self.jobs = self.jobs.saturating_add(1);
    }

    /// Notes that a job is committed as a member.
    pub(super) fn regain(&mut self, job: Standing) {
        if job.stage != JobStage::Succeeded && self.failures.contains_key(&job.key) {
            self.returned.insert(job.key);
        } else {
            self.remove(job.key);
        }
    }

    /// Stops counting a key. Returns its order if it had not succeeded.
    pub(super) fn remove(&mut self, key: u64) -> Option<u64> {
        let order = self.failures.remove(&key);
        if order.is_some() || self.successes.remove(&key) {
            self.jobs = self.jobs.saturating_sub(1);
        }
        if order.is_some() {
            self.returned.remove(&key);
            self.unsuccessful = self.unsuccessful.saturating_sub(1);
            if order == self.first_unsuccessful {
                self.first_unsuccessful = self.failures.values().min().copied();
            }
        }
        order
    }
}
