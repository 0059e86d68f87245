//! Chooses the jobs and the workers of reservations (specification, 16.3.14).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_proto::{AppId, Payload, Text};

use super::Placement;
use crate::attempts::{Attempt, Kind, Mark, PER_WORKER};
use crate::job::blame::Cause;
use crate::job::reservation::{Candidate, Reservation};
use crate::ledger::Ledger;

impl Placement {
    /// Decides by an attempt's end whether its worker is quick.
    pub(super) fn note_duration(&mut self, name: &Text, attempt: &Attempt, cause: Cause, now: u64) {
        let app = &attempt.worker;
        let counts =
            cause == Cause::Succeeded && self.scheduler.slots(app, name) <= PER_WORKER as u64;
        let took = counts.then(|| now - attempt.since);
        self.attempts.reservations.note_end((app, name), took, now);
    }

    /// Returns a name whose reservations may be out of date, and its quick workers.
    pub(crate) fn poll_reservations(&mut self, now: u64) -> Option<(Text, Vec<AppId>)> {
        self.attempts.reservations.poll_changed(now)
    }

    /// Returns the jobs to reserve, and those of the quick workers that may get them.
    pub(crate) fn upcoming(
        &self,
        ledger: &Ledger,
        name: &Text,
        quick: Vec<AppId>,
    ) -> (Vec<JobId>, Vec<Candidate>) {
        let workers: Vec<_> = quick
            .into_iter()
            .filter_map(|app| self.candidate(app))
            .collect();
        let ticket_of = |id| Some(ledger.job(id)?.record.ticket(id));
        let upcoming = self
            .scheduler
            .upcoming(name, workers.len() * PER_WORKER, ticket_of);
        (upcoming, workers)
    }

    /// Only a worker that lists its attempts can show a later hub what it was sent.
    fn candidate(&self, app: AppId) -> Option<Candidate> {
        let worker = self.attempts.workers.get(&app)?;
        let via_gateway = worker.via_gateway;
        (worker.kind == Some(Kind::Leasing) && worker.is_reachable && worker.is_accepting)
            .then_some(Candidate { app, via_gateway })
    }

    /// Returns the mark that must be committed before the job can start.
    pub(crate) fn reserve(&mut self, name: &Text, id: JobId, now: u64) -> Mark {
        let mark = self.attempts.starts.next_mark();
        self.attempts.reservations.insert(name, id, mark, now);
        mark
    }

    pub(crate) fn unreserve(&mut self, name: &Text, id: JobId) {
        self.attempts.reservations.remove(name, id);
    }

    /// Keeps a job's inputs for its start, and returns them, if it is still reserved under this mark.
    pub(crate) fn keep_inputs(
        &mut self,
        name: &Text,
        id: JobId,
        mark: Mark,
        values: Vec<Option<Payload>>,
    ) -> Option<&[Option<Payload>]> {
        let reserved = self.attempts.reservations.get_mut(name, id);
        Some(reserved.filter(|it| it.mark == mark)?.inputs.insert(values))
    }

    /// Ends the reservation of a job that starts. Returns the mark that its attempt waits for, and its inputs if they are read.
    pub(crate) fn redeem(
        &mut self,
        io: &Io,
        ledger: &Ledger,
        (id, name): (JobId, &Text),
        worker: &AppId,
        reservation: Option<&Reservation>,
    ) -> (Mark, Option<Vec<Option<Payload>>>) {
        let is_leasing =
            || self.attempts.workers.get(worker).and_then(|it| it.kind) == Some(Kind::Leasing);
        let is_reserved = reservation
            .is_some_and(|it| it.allows(worker, ledger.clock().date(io.now)))
            && is_leasing()
            && self.scheduler.is_unrestricted(name)
            && ledger.store().any_error().is_none();
        let reserved = self.attempts.reservations.remove(name, id);
        let mark = match &reserved {
            Some(reserved) if is_reserved => reserved.mark,
            Some(_) | None => self.attempts.starts.next_mark(),
        };
        (mark, reserved.and_then(|it| it.inputs))
    }
}
