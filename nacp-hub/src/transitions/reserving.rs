//! Commits the first attempts of the next jobs ahead, so that a free slot does not wait for the store (specification, 16.3.14).
//!
//! A reserved job stays in its queue, and the scheduler knows nothing of it. A wrong guess costs a commit, and changes no order.

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_proto::{AppId, Payload, Text};

use crate::attempts::Mark;
use crate::hub::Hub;
use crate::job::reservation::Reservation;
use crate::pending::{AfterCommit, Read};
use crate::placement::SMALL_INPUTS;

impl Hub {
    /// Reserves the jobs of a name that will probably start next, and no others.
    pub(crate) fn reserve_upcoming(&mut self, io: &Io, name: &Text, quick: Vec<AppId>) {
        let (upcoming, workers) = self.placement.upcoming(&self.ledger, name, quick);
        let reserved = self.placement.attempts().reservations.jobs_of(name);
        let displaced = reserved.filter(|id| !upcoming.contains(id));
        for id in displaced.collect::<Vec<_>>() {
            self.withdraw_reservation(id);
        }
        let reservation = Reservation {
            run: self.ledger.store().run,
            date: self.ledger.clock().date(io.now),
            workers,
        };
        for id in upcoming {
            self.reserve_job(io, name, id, &reservation);
        }
    }

    fn reserve_job(&mut self, io: &Io, name: &Text, id: JobId, reservation: &Reservation) {
        let Some(record) = self.ledger.record(id) else {
            return;
        };
        if record.reservation.is_some()
            || !record.attempts.is_empty()
            || record.input_bytes() > SMALL_INPUTS
        {
            return;
        }
        if let Some(mut record) = self.ledger.edit(id) {
            record.reservation = Some(Box::new(reservation.clone()));
        }
        let mark = self.placement.reserve(name, id, self.ledger.now(io));
        self.ledger.read_inputs(id, None, &|moves| Read::Reserved {
            job: id,
            mark,
            moves,
        });
        self.ledger.after_commit(AfterCommit::Start(mark));
    }

    pub(crate) fn handle_reserved_inputs(
        &mut self,
        id: JobId,
        mark: Mark,
        moves: bool,
        values: Vec<Option<Payload>>,
    ) {
        self.ledger.unarchive(id);
        if let Some(record) = self.ledger.record(id)
            && record.missing_input(&values).is_none()
            && let Some(inputs) = self.placement.keep_inputs(&record.name, id, mark, values)
            && moves
        {
            self.ledger.relocate(id, inputs);
        }
    }

    pub(crate) fn withdraw_reservation(&mut self, id: JobId) {
        let record = self.ledger.record(id);
        if record.is_some_and(|it| it.reservation.is_some())
            && let Some(mut record) = self.ledger.edit(id)
        {
            record.reservation = None;
            self.placement.unreserve(&record.name, id);
        }
    }
}
