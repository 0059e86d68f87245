//! Adds stored jobs: at the start, and when a record contradicts its segment (specification, 16.1.7).

use std::collections::BTreeMap;

use nacp_proto::Payload;

use crate::hub::catalog::{Job, Segment};
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::Io;

/// Adds the stored jobs in the order of their numbers, which is also that of their batches.
pub(in crate::hub) fn restore_all(
    io: &Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    whole: Vec<(JobId, Box<Job>)>,
    segments: &mut BTreeMap<u32, Segment>,
) {
    let now = ledger.now(io);
    let mut orphans = Vec::new();
    for segment in segments.values_mut() {
        let attempts = ledger.restore_outcomes(io, segment);
        for (worker, name) in attempts.successes {
            placement.await_return(&worker, &name, now);
        }
        orphans.extend(attempts.orphans);
    }
    orphans.sort_by_key(|(job, ..)| *job);
    let mut members: Vec<_> = segments.values().flat_map(Segment::members).collect();
    members.sort_by_key(|it| it.stub().job);
    let (mut whole, mut orphans) = (whole.into_iter().peekable(), orphans.into_iter().peekable());
    for member in members {
        let next = member.stub().job;
        while let Some((id, job)) = whole.next_if(|(id, _)| *id < next) {
            restore(io, ledger, placement, id, job);
        }
        ledger.restore_member(member);
        while let Some((job, worker, key)) = orphans.next_if(|(job, ..)| *job <= next.0) {
            if job == next.0 {
                placement.add_orphan(worker, member.name().clone(), key);
            }
        }
    }
    whole.for_each(|(id, job)| restore(io, ledger, placement, id, job));
}

fn restore(io: &Io, ledger: &mut Ledger, placement: &mut Placement, id: JobId, job: Box<Job>) {
    let deadline = ledger.restored_deadline(io, &job);
    placement.restore_attempt(io, ledger, id, &job.record, deadline);
    if job.state() == State::Queued {
        placement.enqueue(ledger, id, &job.record);
    }
    ledger.restore(io, id, job, deadline);
}

pub(in crate::hub) fn handle_records(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    jobs: Vec<JobId>,
    values: Vec<Option<Payload>>,
) {
    ledger.end_fetch(&jobs);
    for (id, value) in jobs.iter().zip(values) {
        if let Some(job) = ledger.handle_record(io, *id, value.as_ref()) {
            restore(io, ledger, placement, *id, job);
        }
        ledger.apply_reported(*id);
    }
    ledger.unpin(jobs);
}
