//! What remains of a success whose outcome is evicted (specification, 15.3.14).

use std::sync::Arc;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::evicted::EvictedKey;
use nacp_jobs::owner::hash::hash_job_key;
use nacp_jobs::{JobQuery, JobStage};
use nacp_proto::Text;

use super::Catalog;

/// What a deletion selects an evicted key by.
#[derive(Debug)]
pub(crate) struct Remnant {
    pub(crate) job: JobId,
    /// The date of its submission.
    pub(crate) since: u64,
    pub(crate) batches: Arc<[Text]>,
}

impl Remnant {
    /// Returns whether it matches a query at the date `now`, apart from the name and the key.
    pub(crate) fn matches(&self, query: &JobQuery, now: u64) -> bool {
        let is_in = |batch: &str| self.batches.iter().any(|own| own == batch);
        self.since >= query.max_age_ms.map_or(0, |age| now.saturating_sub(age))
            && query.batch.as_deref().is_none_or(is_in)
    }
}

impl Catalog {
    /// Returns the key, the expiry and the remnant of a job that has succeeded. It needs no read.
    pub(crate) fn remnant(&self, id: JobId) -> Option<(EvictedKey, u64, Remnant)> {
        let (outline, _) = self.outline(id).filter(|it| it.1 == JobStage::Succeeded)?;
        let (hash, expiry) = match self.jobs.get(&id) {
            Some(job) => (hash_job_key(&job.record.job_key()), job.deadline?),
            None => self.stub(id).map(|it| (it.key_hash, it.deadline))?,
        };
        let key = (outline.name.clone(), outline.scope.cloned(), hash).into();
        let remnant = Remnant {
            job: id,
            since: outline.since,
            batches: outline.batches.into(),
        };
        Some((key, expiry, remnant))
    }
}
