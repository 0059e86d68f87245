//! Writes and restores the archive's segments, and reads its records back (specification, 16.1.7).

use std::collections::BTreeMap;

use nacp_proto::Payload;

use crate::hub::catalog::{Departure, Job, Segment};
use crate::hub::deferred::{Lane, Task};
use crate::hub::storage::keys::Location;
use crate::hub::{Hub, Read};
use crate::ids::JobId;
use crate::io::Io;

/// Reads complete in order, so the inputs of a job that starts wait for one such fetch at a time.
const MAX_FETCHED: usize = 512;

impl Hub {
    /// Adds the stored jobs in the order of their numbers, which is also that of their batches.
    pub(in crate::hub) fn restore_all(
        &mut self,
        io: &Io,
        whole: Vec<(JobId, Box<Job>)>,
        segments: &mut BTreeMap<u32, Segment>,
    ) {
        let (now, date) = (self.clock.now(io), self.clock.date(io.now));
        let mut orphans = Vec::new();
        for segment in segments.values_mut() {
            let expiry = |boot, at| {
                self.clock
                    .after(io, self.retention.remaining(boot, at, date))
            };
            let attempts = self.catalog.restore_outcomes(io, segment, expiry);
            for (worker, name) in attempts.successes {
                self.scheduler.await_return(&worker, &name, now, 0);
            }
            orphans.extend(attempts.orphans);
        }
        orphans.sort_by_key(|(job, ..)| *job);
        let mut members: Vec<_> = segments.values().flat_map(Segment::members).collect();
        members.sort_by_key(|it| it.stub().job);
        let (mut whole, mut orphans) =
            (whole.into_iter().peekable(), orphans.into_iter().peekable());
        for member in members {
            let next = member.stub().job;
            while let Some((id, job)) = whole.next_if(|(id, _)| *id < next) {
                self.restore(io, id, job);
            }
            self.catalog.restore_member(member);
            while let Some((job, worker, key)) = orphans.next_if(|(job, ..)| *job <= next.0) {
                if job == next.0 {
                    self.attempts
                        .workers
                        .add_orphan(worker, member.name().clone(), key);
                }
            }
        }
        whole.for_each(|(id, job)| self.restore(io, id, job));
    }

    /// Adds the changed records, losses and segments to the write that can begin now.
    pub(in crate::hub) fn prepare_write(&mut self, io: &mut Io) {
        self.store
            .encode_records(|id| Some(&self.catalog.get(id)?.record));
        while let Some((group, losses)) = self.catalog.batches_mut().poll_unsaved() {
            self.store.save_losses(&group, losses);
        }
        if !self.is_closed && self.store.error().is_none() {
            let attempt_key =
                |id, record: &_, number| self.store.meta.attempt_key(id, record, number);
            let is_in_use = |id| self.deferred.is_pinned(id);
            if let Some((number, stubs)) = self.catalog.seal(attempt_key, is_in_use) {
                self.store.save_segment(io, number, stubs);
            }
            if !self.deferred.is_busy(&Lane::Compaction)
                && let Some(jobs) = self.catalog.sparsest_segment()
                && self.catalog.require(jobs.iter().copied()).is_err()
            {
                self.defer(io, Lane::Compaction, Task::Unarchive(jobs.clone()), jobs);
            }
        }
        // In the same write as a job's change, or a restart would skip its record.
        while let Some((number, members)) = self.catalog.poll_segment() {
            self.store.save_members(number, members);
        }
    }

    /// Reads the first of those records that are not in memory, and then resumes a lane. Returns the number of the fetch.
    pub(in crate::hub) fn fetch(&mut self, mut jobs: Vec<JobId>, lane: Option<Lane>) -> u64 {
        jobs.retain(|id| self.catalog.unfetched(*id).is_some());
        jobs.truncate(MAX_FETCHED);
        let number = self.deferred.begin_fetch(&mut jobs);
        jobs.iter().for_each(|id| self.deferred.pin(*id));
        let locations = jobs
            .iter()
            .filter_map(|id| Location::find(&self.catalog, *id));
        self.store
            .read_records(locations.collect(), Read::Records(jobs, lane));
        number
    }

    pub(in crate::hub) fn handle_records(
        &mut self,
        io: &mut Io,
        jobs: Vec<JobId>,
        values: Vec<Option<Payload>>,
    ) {
        self.deferred.end_fetch(&jobs);
        for (id, value) in jobs.iter().zip(values) {
            self.handle_record(io, *id, value.as_ref());
            if self.deferred.reported.remove(id) {
                self.handle_reported(*id);
            }
        }
        self.unpin(jobs);
    }

    fn handle_record(&mut self, io: &mut Io, id: JobId, value: Option<&Payload>) {
        // The job may have been deleted meanwhile.
        let Some(&stub) = self.catalog.unfetched(id) else {
            return;
        };
        let job = value.and_then(|value| Job::decode(stub.position, value));
        let other = match job.map(|job| self.catalog.hold(id, job)) {
            Some(Ok(())) => return,
            _ if stub.is_fresh() => return self.store.handle_rewind(io),
            held => held.and_then(Result::err),
        };
        let departure = other
            .as_ref()
            .map_or(Departure::Lost, |_| Departure::Replaced);
        self.catalog.remove_archived(id, departure);
        if let Some(job) = other {
            tracing::error!(
                number = id.0,
                "a job's record contradicts its segment; using the record"
            );
            self.catalog.index_key(&job.record.job_key(), id);
            self.restore(io, id, job);
        } else {
            // A full store of release 0.2.3 also leads here: it deleted outcomes ahead of the write that removed their stubs.
            tracing::error!(
                number = id.0,
                "skipping a finished job whose record is missing or damaged"
            );
        }
    }

    pub(in crate::hub) fn unpin(&mut self, jobs: impl IntoIterator<Item = JobId>) {
        for id in jobs {
            if self.deferred.unpin(id) {
                self.catalog.release(id);
            }
        }
    }
}
