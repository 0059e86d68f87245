//! Moves finished jobs into the [archive](super::archive) and out of it. They stay in the indexes of stages, batches and shares.

use std::collections::BTreeMap;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::hash::hash_job_key;
use nacp_proto::{Payload, Text};

use super::archive::{Archive, Tuning};
use super::segment::{CAPACITY, Member, PastAttempts, Segment};
use super::stub::{Outline, Stub, hash_id};
use super::{Catalog, Departure, Job};
use crate::job::record::Record;
use crate::job::state::State;

impl Catalog {
    /// Counts the outcomes of a stored segment. `expiry` gets the boot and the date at which one finished.
    pub(crate) fn restore_outcomes(
        &mut self,
        segment: &mut Segment,
        expiry: impl Fn(u32, u64) -> u64,
    ) -> PastAttempts {
        let attempts = segment.activate_stored(expiry);
        let mut members: Vec<_> = segment.members().collect();
        members.sort_by_key(|it| it.stub().class);
        for run in members.chunk_by(|a, b| a.stub().class == b.stub().class) {
            let stubs = run.iter().map(|it| it.stub());
            let outcomes = stubs.map(|stub| ((stub.deadline, stub.job), stub.bytes));
            self.outcomes.extend(run[0].outline().scope, outcomes);
        }
        attempts
    }

    /// As [`insert`](Self::insert), for a member of a stored segment.
    pub(crate) fn restore_member(&mut self, member: Member<'_>) {
        let (id, outline) = (member.stub().job, member.outline());
        let stage = member.class().verdict.stage();
        self.dates.insert(id, outline.since);
        self.queues.entry(outline.name.clone()).or_default().stages[stage as usize].insert(id);
        self.batches.shift(id, outline, None, Some(stage));
    }

    /// Takes the stored segments, once their outcomes and members are restored.
    pub(crate) fn restore_archive(&mut self, tuning: Tuning, stored: BTreeMap<u32, Segment>) {
        self.archive = Archive::new(tuning, stored);
    }

    /// Archives the oldest whole outcomes if there are enough, and returns the number and the stubs of their segment.
    pub(crate) fn seal(
        &mut self,
        attempt_key: impl Fn(JobId, &Record, u32) -> Text,
        is_in_use: impl Fn(JobId) -> bool,
    ) -> Option<(u32, Payload)> {
        let Tuning {
            recent_jobs,
            segment_jobs,
            ..
        } = self.archive.tuning;
        if self.recent.len() < recent_jobs + segment_jobs {
            return None;
        }
        let number = self.archive.free_number()?;
        let oldest = std::iter::from_fn(|| self.recent.pop_first());
        let oldest = oldest.take(segment_jobs.min(CAPACITY));
        let jobs: Vec<_> = oldest
            .filter_map(|(_, id)| self.jobs.remove_entry(&id))
            .collect();
        let records = jobs.iter();
        let records =
            records.filter_map(|(id, job)| Some((*id, &job.record, job.state.verdict()?)));
        let mut segment = Segment::new(&records.collect::<Vec<_>>(), attempt_key);
        let stubs = segment.encode_stubs();
        segment.activate(jobs.iter().map(|(id, job)| job.age(*id).0));
        self.archive.push(number, segment);
        for (id, job) in jobs {
            self.by_key.remove(&job.record.job_key(), id);
            self.by_id.remove(&job.record.id, id);
            if is_in_use(id) {
                self.fetched.insert(id, job);
            }
        }
        Some((number, stubs))
    }

    pub(crate) fn stub(&self, id: JobId) -> Option<&Stub> {
        Some(self.archive.get(id)?.stub())
    }

    /// Returns the stub of a job whose record is not in memory.
    pub(crate) fn unfetched(&self, id: JobId) -> Option<&Stub> {
        self.stub(id).filter(|_| !self.fetched.contains_key(&id))
    }

    /// Holds an archived job's record until it is [released](Self::release). Gives it back if it contradicts the stub.
    pub(crate) fn hold(&mut self, id: JobId, mut job: Box<Job>) -> Result<(), Box<Job>> {
        let record = &job.record;
        let Some(member) = self.archive.get(id).filter(|it| {
            job.state == State::Finished(it.class().verdict)
                && it.outline() == Outline::of(id, record)
                && it.stub().key_hash == hash_job_key(&record.job_key())
                && it.stub().id_hash == hash_id(&record.id)
        }) else {
            return Err(job);
        };
        let stub = member.stub();
        job.record.is_fresh = std::array::from_fn(|field| stub.fresh_fields & 1 << field != 0);
        (job.deadline, job.bytes) = (Some(stub.deadline), stub.bytes);
        self.fetched.insert(id, job);
        Ok(())
    }

    pub(crate) fn release(&mut self, id: JobId) {
        self.fetched.remove(&id);
    }

    /// Takes a fetched job out of the archive, so that it can change.
    pub(crate) fn unarchive(&mut self, id: JobId) {
        if !self.fetched.is_empty()
            && let Some(job) = self.fetched.remove(&id)
        {
            self.archive.remove(id);
            self.by_key.insert(&job.record.job_key(), id);
            self.by_id.insert(&job.record.id, id);
            self.recent.insert(job.age(id));
            self.jobs.insert(id, job);
        }
    }

    /// As [`remove`](Self::remove), for an archived job.
    pub(crate) fn remove_archived(&mut self, id: JobId, departure: Departure) -> Option<Stub> {
        self.stub(id)?;
        self.leave(id, &[], departure);
        let member = self.archive.get(id)?;
        let (stub, outline, stage) = (
            member.stub(),
            member.outline(),
            member.class().verdict.stage(),
        );
        self.outcomes
            .remove(outline.scope, (stub.deadline, id), stub.bytes);
        self.batches.shift(id, outline, Some(stage), None);
        self.dates.remove(id, outline.since);
        if let Some(queue) = self.queues.get_mut(outline.name) {
            queue.stages[stage as usize].remove(id);
        }
        self.release(id);
        self.archive.remove(id)
    }

    /// As [`Archive::sparsest`].
    pub(crate) fn sparsest_segment(&self) -> Option<Vec<JobId>> {
        self.archive.sparsest()
    }

    /// As [`Archive::poll_changed`].
    pub(crate) fn poll_segment(&mut self) -> Option<(u32, Option<Payload>)> {
        self.archive.poll_changed()
    }
}
