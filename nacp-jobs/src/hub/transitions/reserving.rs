//! Commits the first attempts of the next jobs ahead, so that a free slot does not wait for the store (specification, 16.3.14).
//!
//! A reserved job stays in its queue, and the scheduler knows nothing of it. A wrong guess costs a commit, and changes no order.

use nacp_proto::{AppId, Payload, Text};

use crate::hub::attempts::Mark;
use crate::hub::job::reservation::Reservation;
use crate::hub::ledger::Ledger;
use crate::hub::pending::{Commit, Read};
use crate::hub::placement::{Placement, SMALL_INPUTS};
use crate::ids::JobId;
use crate::io::Io;

/// Reserves the jobs of a name that will probably start next, and no others.
pub(in crate::hub) fn reserve(
    io: &Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    name: &Text,
    quick: Vec<AppId>,
) {
    let (upcoming, workers) = placement.upcoming(ledger, name, quick);
    let displaced = placement
        .attempts()
        .reservations
        .jobs_of(name)
        .filter(|id| !upcoming.contains(id));
    for id in displaced.collect::<Vec<_>>() {
        withdraw_reservation(ledger, placement, id);
    }
    let reservation = Reservation {
        run: ledger.store().run,
        date: ledger.clock().date(io.now),
        workers,
    };
    for id in upcoming {
        reserve_job(io, ledger, placement, name, id, &reservation);
    }
}

fn reserve_job(
    io: &Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    name: &Text,
    id: JobId,
    reservation: &Reservation,
) {
    let Some(record) = ledger.record(id) else {
        return;
    };
    if record.reservation.is_some()
        || !record.attempts.is_empty()
        || record.input_bytes() > SMALL_INPUTS
    {
        return;
    }
    if let Some(mut record) = ledger.edit(id) {
        record.reservation = Some(Box::new(reservation.clone()));
    }
    let mark = placement.reserve(name, id, ledger.now(io));
    ledger.read_inputs(id, None, &|moves| Read::Reserved {
        job: id,
        mark,
        moves,
    });
    ledger.after_commit(Commit::Start(mark));
}

pub(in crate::hub) fn handle_reserved_inputs(
    ledger: &mut Ledger,
    placement: &mut Placement,
    id: JobId,
    (mark, moves): (Mark, bool),
    values: Vec<Option<Payload>>,
) {
    ledger.unarchive(id);
    if let Some(record) = ledger.record(id)
        && record.missing_input(&values).is_none()
        && let Some(inputs) = placement.keep_inputs(&record.name, id, mark, values)
        && moves
    {
        ledger.relocate(id, inputs);
    }
}

pub(in crate::hub) fn withdraw_reservation(
    ledger: &mut Ledger,
    placement: &mut Placement,
    id: JobId,
) {
    if ledger.record(id).is_some_and(|it| it.reservation.is_some())
        && let Some(mut record) = ledger.edit(id)
    {
        record.reservation = None;
        placement.unreserve(&record.name, id);
    }
}
