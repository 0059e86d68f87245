//! Adds stored jobs: at the start, and when a record contradicts its segment (specification, 16.1.7).

use std::collections::BTreeMap;

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_proto::Payload;

use crate::catalog::{Job, Segment};
use crate::hub::Hub;
use crate::job::state::State;

impl Hub {
    /// Adds the stored jobs in the order of their numbers, which is also that of their batches.
    pub(crate) fn restore_jobs(
        &mut self,
        io: &Io,
        whole: Vec<(JobId, Box<Job>)>,
        segments: &mut BTreeMap<u32, Segment>,
    ) {
        let now = self.ledger.now(io);
        let mut orphans = Vec::new();
        for segment in segments.values_mut() {
            let attempts = self.ledger.restore_outcomes(io, segment);
            for (worker, name) in attempts.successes {
                self.placement.await_return(&worker, &name, now);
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
                self.restore_job(io, id, job);
            }
            self.ledger.restore_member(member);
            while let Some((job, worker, key)) = orphans.next_if(|(job, ..)| *job <= next.0) {
                if job == next.0 {
                    self.placement
                        .add_orphan(worker, member.name().clone(), key);
                }
            }
        }
        whole.for_each(|(id, job)| self.restore_job(io, id, job));
    }

    fn restore_job(&mut self, io: &Io, id: JobId, job: Box<Job>) {
        let deadline = self.ledger.restored_deadline(io, &job);
        self.placement
            .restore_attempt(io, &self.ledger, id, &job.record, deadline);
        if job.state() == State::Queued {
            self.placement.enqueue(&self.ledger, id, &job.record);
        }
        self.ledger.restore(id, job, deadline);
    }

    pub(crate) fn handle_records(
        &mut self,
        io: &mut Io,
        jobs: Vec<JobId>,
        values: Vec<Option<Payload>>,
    ) {
        self.ledger.end_fetch(&jobs);
        for (id, value) in jobs.iter().zip(values) {
            if let Some(job) = self.ledger.handle_record(io, *id, value.as_ref()) {
                self.restore_job(io, *id, job);
            }
            self.ledger.apply_reported(*id);
        }
        self.ledger.unpin(jobs);
    }
}
