//! Reads the values of jobs, and the archive's records (specification, 16.1.7).

use nacp_jobs::ids::{JobId, ReaderId};
use nacp_jobs::io::Io;
use nacp_proto::Payload;

use super::Ledger;
use crate::catalog::{Departure, Job};
use crate::deferred::Lane;
use crate::job::record::Field;
use crate::pending::{PageReader, Read};
use crate::storage::keys::Location;

/// Reads complete in order, so the inputs of a job that starts wait for one such fetch at a time.
const MAX_FETCHED: usize = 512;

impl Ledger {
    /// As [`Store::read_inputs`](crate::storage::Store::read_inputs), unless they are `known` already.
    pub(crate) fn read_inputs(
        &mut self,
        id: JobId,
        known: Option<Vec<Option<Payload>>>,
        read: &dyn Fn(bool) -> Read,
    ) {
        if let Some(inputs) = known {
            self.store.read_known(inputs, read(false));
        } else if let Some(job) = self.catalog.get(id) {
            self.store.read_inputs(id, job, read);
        }
    }

    pub(crate) fn read_outcome(&mut self, id: JobId, reader: ReaderId) {
        let Some(job) = self.catalog.get(id) else {
            return;
        };
        // A change of permissions during the read needs the record.
        self.deferred.pin(id);
        let why = job.record.error.as_ref().map(|error| error.why.clone());
        self.store.read(
            id,
            &job.record,
            &[Field::Result],
            Read::Outcome {
                reader,
                job: id,
                why,
                parts: job.record.total_parts,
            },
        );
    }

    pub(crate) fn read_log(&mut self, id: JobId, read: Read) {
        if let Some(job) = self.catalog.get(id) {
            self.store.read_log(id, &job.record, read);
        }
    }

    /// Reads values of jobs whose records are in memory. Without a field, the value is `None`.
    pub(crate) fn read_page(&mut self, values: &[(JobId, Option<Field>)], reader: PageReader) {
        let with_record = |&(id, field)| Some((id, &self.catalog.get(id)?.record, field));
        let values = values.iter().filter_map(with_record);
        self.store.read_many(values, Read::Page(Box::new(reader)));
    }

    pub(crate) fn handle_read(
        &mut self,
        io: &mut Io,
        result: Result<Vec<Option<Vec<u8>>>, String>,
    ) {
        self.store.handle_read(io, result);
        self.refuse_exports(io);
    }

    /// Refuses the pages and logs that wait for a store which can be neither read nor written, and so is not merely full.
    fn refuse_exports(&mut self, io: &mut Io) {
        if !self.is_closed && self.store.is_read_failing() && self.store.is_write_failing() {
            let operators = self.store.reads_mut().filter_map(Read::take_operator);
            for operator in operators.collect::<Vec<_>>() {
                self.refuse_unread(io, operator);
            }
        }
    }

    pub(crate) const fn retry_read(&mut self) {
        self.store.retry_read();
    }

    pub(crate) fn poll_read(&mut self) -> Option<(Read, Vec<Option<Payload>>)> {
        self.store.poll_read()
    }

    pub(crate) fn can_fetch(&self) -> bool {
        !(self.store.is_read_failing() || self.is_closed && self.store.is_write_failing())
    }

    /// Reads the first of those records that are not in memory, and then resumes a lane. Returns the number of the fetch.
    pub(super) fn fetch(&mut self, mut jobs: Vec<JobId>, lane: Option<Lane>) -> u64 {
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

    pub(crate) fn end_fetch(&mut self, jobs: &[JobId]) {
        self.deferred.end_fetch(jobs);
    }

    /// Takes a fetched record. Returns it if it contradicts its stub, and must be [restored](Self::restore) in its place.
    pub(crate) fn handle_record(
        &mut self,
        io: &mut Io,
        id: JobId,
        value: Option<&Payload>,
    ) -> Option<Box<Job>> {
        // The job may have been deleted meanwhile.
        let stub = *self.catalog.unfetched(id)?;
        let job = value.and_then(|value| Job::decode(stub.position, value));
        let other = match job.map(|job| self.catalog.hold(id, job)) {
            Some(Ok(())) => return None,
            _ if stub.is_fresh() => {
                self.store.handle_rewind(io);
                return None;
            }
            held => held.and_then(Result::err),
        };
        let departure = other
            .as_ref()
            .map_or(Departure::Lost, |_| Departure::Replaced);
        self.catalog.remove_archived(id, departure);
        if let Some(job) = &other {
            tracing::error!(
                number = id.0,
                "a job's record contradicts its segment; using the record"
            );
            self.catalog.index_key(&job.record.job_key(), id);
        } else {
            // A full store of release 0.2.3 also leads here: it deleted outcomes ahead of the write that removed their stubs.
            tracing::error!(
                number = id.0,
                "skipping a finished job whose record is missing or damaged"
            );
        }
        other
    }

    /// Marks a failure that was reported while its record was not in memory.
    pub(crate) fn apply_reported(&mut self, id: JobId) {
        if self.deferred.reported.remove(&id) {
            self.handle_reported(id);
        }
    }

    pub(crate) fn unpin(&mut self, jobs: impl IntoIterator<Item = JobId>) {
        for id in jobs {
            if self.deferred.unpin(id) {
                self.catalog.release(id);
            }
        }
    }

    /// Takes a job out of the archive if its record is in memory. Any change of the record does that too.
    pub(crate) fn unarchive(&mut self, id: JobId) {
        self.catalog.unarchive(id);
    }
}
