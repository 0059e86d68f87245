//! Jobs that leave their batches, and return to them (specification, 16.8.9).

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::hash::hash_job_key;
use nacp_proto::Text;

use super::losses::Standing;
use super::{Catalog, Departure, Group, Outline, groups_of, outline};

impl Catalog {
    /// Replaces a job's batches. Returns those that it leaves, which have lost it.
    pub(crate) fn set_batches(&mut self, id: JobId, batches: Box<[Text]>) -> Vec<Group> {
        let left = self.leave(id, &batches, Departure::Lost);
        self.reindex(id, |record| {
            record.plan.get_or_insert_default().batches = batches
        });
        left
    }

    /// Takes a job out of all its batches but the `kept` ones. That is no loss to them.
    pub(crate) fn withdraw(&mut self, id: JobId, kept: Box<[Text]>) {
        self.leave(id, &kept, Departure::Withdrawn);
        self.reindex(id, |record| {
            record.plan.get_or_insert_default().batches = kept
        });
    }

    /// Call it before a job leaves all of its batches but the `kept` ones. Returns the others.
    pub(super) fn leave(&mut self, id: JobId, kept: &[Text], departure: Departure) -> Vec<Group> {
        let groups = self
            .outline(id)
            .into_iter()
            .flat_map(|(job, _)| groups_of(job));
        let left: Vec<_> = groups.filter(|it| !kept.contains(&it.batch)).collect();
        if !left.is_empty()
            && let Some(standing) = self.standing(id)
        {
            for group in &left {
                self.batches.leave(id, group.clone(), standing, departure);
            }
        }
        left
    }

    /// Returns whether a job may make up for one that its batches have lost.
    pub(crate) fn may_regain(&self, id: JobId) -> bool {
        self.batches.remembers_keys()
            && self
                .outline(id)
                .is_some_and(|(job, _)| self.batches.may_regain(job))
    }

    /// Call it once a job's membership or its success is committed.
    pub(crate) fn regain(&mut self, id: JobId) {
        if self.may_regain(id)
            && let Some((job, _)) = outline(&self.jobs, &self.archive, id)
            && let Some(standing) = self.standing(id)
        {
            self.batches.regain(id, job, standing);
        }
    }

    fn standing(&self, id: JobId) -> Option<Standing> {
        let (Outline { order, .. }, stage) = self.outline(id)?;
        let [high, low] = match self.stub(id) {
            Some(stub) => stub.key_hash,
            None => hash_job_key(&self.get(id)?.record.job_key()),
        };
        let key = u64::from(high) << 32 | u64::from(low);
        Some(Standing { key, order, stage })
    }
}
