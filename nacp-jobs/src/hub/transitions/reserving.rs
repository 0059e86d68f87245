//! Commits the first attempts of the next jobs ahead, so that a free slot does not wait for the store (specification, 16.3.14).
//!
//! A reserved job stays in its queue, and the scheduler knows nothing of it. A wrong guess costs a commit, and changes no order.

use nacp_proto::{AppId, Payload, Text};

use super::starting::SMALL_INPUTS;
use crate::hub::attempts::{Attempt, Kind, Mark, PER_WORKER};
use crate::hub::job::blame::Cause;
use crate::hub::job::reservation::{Candidate, Reservation};
use crate::hub::{Commit, Hub, Read};
use crate::ids::JobId;
use crate::io::Io;

impl Hub {
    /// Decides by an attempt's end whether its worker is quick.
    pub(super) fn note_duration(&mut self, io: &Io, id: JobId, attempt: &Attempt, cause: Cause) {
        let Some(name) = self.catalog.get(id).map(|job| &job.record.name) else {
            return;
        };
        let (app, now) = (&attempt.worker, self.clock.now(io));
        let counts =
            cause == Cause::Succeeded && self.scheduler.slots(app, name) <= PER_WORKER as u64;
        let took = counts.then(|| now - attempt.since);
        self.attempts.reservations.note_end((app, name), took, now);
    }

    /// Reserves the jobs of a name that will probably start next, and no others.
    pub(in crate::hub) fn reserve(&mut self, io: &Io, name: &Text, quick: Vec<AppId>) {
        let workers: Vec<_> = quick
            .into_iter()
            .filter_map(|app| self.candidate(app))
            .collect();
        let key_of = |id| self.catalog.get(id)?.record.concurrency_key();
        let upcoming = self
            .scheduler
            .upcoming(name, workers.len() * PER_WORKER, key_of);
        let displaced = self
            .attempts
            .reservations
            .jobs_of(name)
            .filter(|id| !upcoming.contains(id));
        for id in displaced.collect::<Vec<_>>() {
            self.withdraw_reservation(id);
        }
        let reservation = Reservation {
            run: self.store.run,
            date: self.clock.date(io.now),
            workers,
        };
        for id in upcoming {
            self.reserve_job(io, name, id, &reservation);
        }
    }

    /// Only a worker that lists its attempts can show a later hub what it was sent.
    fn candidate(&self, app: AppId) -> Option<Candidate> {
        let worker = self.attempts.workers.get(&app)?;
        let via_gateway = worker.via_gateway;
        (worker.kind == Some(Kind::Leasing) && worker.is_reachable && worker.is_accepting)
            .then_some(Candidate { app, via_gateway })
    }

    fn reserve_job(&mut self, io: &Io, name: &Text, id: JobId, reservation: &Reservation) {
        let Some(job) = self.catalog.get_mut(id) else {
            return;
        };
        let record = &mut job.record;
        if record.reservation.is_some()
            || !record.attempts.is_empty()
            || record.input_bytes() > SMALL_INPUTS
        {
            return;
        }
        record.reservation = Some(Box::new(reservation.clone()));
        self.store.save(id, record);
        let mark = self.attempts.starts.next_mark();
        self.store.read_inputs(id, job, |moves| Read::Reserved {
            job: id,
            mark,
            moves,
        });
        self.store.after_commit(Commit::Start(mark));
        self.attempts
            .reservations
            .insert(name, id, mark, self.clock.now(io));
    }

    pub(in crate::hub) fn handle_reserved_inputs(
        &mut self,
        id: JobId,
        (mark, moves): (Mark, bool),
        values: Vec<Option<Payload>>,
    ) {
        if let Some(record) = self.catalog.record_mut(id)
            && let Some(reserved) = self.attempts.reservations.get_mut(&record.name, id)
            && reserved.mark == mark
            && record.missing_input(&values).is_none()
        {
            if moves {
                self.store.relocate(id, record, &values);
            }
            reserved.inputs = Some(values);
        }
    }

    pub(in crate::hub) fn withdraw_reservation(&mut self, id: JobId) {
        if let Some(record) = self.catalog.record_mut(id)
            && record.reservation.take().is_some()
        {
            self.attempts.reservations.remove(&record.name, id);
            self.store.save(id, record);
        }
    }
}
