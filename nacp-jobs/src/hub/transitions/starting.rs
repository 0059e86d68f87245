//! Starts and re-attaches attempts (specification, 16.3).

use nacp_link::{Answer, Refused};
use nacp_proto::{AppId, Payload, Text};

use super::{ending, lifecycle, timeouts};
use crate::hub::attempts::{Attempt, Channel};
use crate::hub::callers::Callers;
use crate::hub::job::blame::Cause;
use crate::hub::job::record::Field;
use crate::hub::job::state::Input;
use crate::hub::ledger::Ledger;
use crate::hub::pending::{Commit, Read};
use crate::hub::placement::{Placement, Sent};
use crate::hub::storage::format;
use crate::ids::JobId;
use crate::io::{Io, is_transient};

/// Gives queued jobs to the free slots.
pub(in crate::hub) fn assign(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    name: &Text,
) {
    while let Some((id, worker, has_had_turn)) = placement.next_start(io, ledger, name) {
        start(io, ledger, placement, callers, name, id, worker);
        if has_had_turn {
            return;
        }
    }
}

fn start(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    name: &Text,
    id: JobId,
    worker: AppId,
) {
    let (run, date) = (ledger.store().run, ledger.clock().date(io.now));
    let Some(mut record) = ledger.edit(id) else {
        return;
    };
    let number = record.start_attempt(run, worker.clone(), date);
    let peer = placement.attempts().workers.get(&worker);
    record.via_gateway = peer.is_some_and(|it| it.via_gateway);
    let reservation = record.reservation.take();
    drop(record);
    let (mark, inputs) = placement.redeem(io, ledger, (id, name), &worker, reservation.as_deref());
    let read = |moves| Read::Inputs {
        job: id,
        number,
        moves,
    };
    ledger.read_inputs(id, inputs, &read);
    let paced = placement.begin_attempt(io, ledger, id, worker, number, mark);
    lifecycle::apply(io, ledger, placement, callers, id, Input::Assign);
    ledger.after_commit(Commit::Start(mark));
    paced.into_iter().for_each(|it| ledger.after_commit(it));
}

pub(in crate::hub) fn handle_inputs(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    (number, moves): (u32, bool),
    values: Vec<Option<Payload>>,
) {
    ledger.unarchive(id);
    let awaits_them =
        |it: &Attempt| it.number == number && matches!(it.channel, Channel::Preparing { .. });
    let is_awaited = placement.attempt(id).is_some_and(awaits_them);
    let Some(record) = ledger.record(id).filter(|_| is_awaited) else {
        return;
    };
    if let Some(field) = record.missing_input(&values) {
        return hold_damaged(io, ledger, placement, callers, id, field);
    }
    if moves {
        ledger.relocate(id, &values);
    }
    placement.set_inputs(id, values);
}

/// Pauses a job whose input is missing. That is not the job's fault, and an operator may be able to restore the value.
fn hold_damaged(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    field: Field,
) {
    let error = format::missing(field);
    if let Some(mut record) = ledger.edit(id) {
        tracing::error!(job = %record.name, key = record.key.as_str(), error, "pausing a job: restore the store from a backup, or abort the job");
        record.pause = Some(true);
    }
    let (cause, answer) = (Cause::HandedOver, Answer::failed(&error));
    lifecycle::end_attempt(io, ledger, placement, callers, id, cause, answer);
}

/// Sends an attempt's request and signals, as far as they are due. After an error it must be called again.
pub(super) fn send_attempt(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    is_plain: bool,
) -> Result<(), Refused> {
    let sent = match placement.send_request(io, ledger, id, is_plain) {
        Err(Refused::Undelivered(reason)) if !is_transient(reason) => {
            ending::fail_undelivered(io, ledger, placement, callers, id, reason);
            return Ok(());
        }
        sent => sent?,
    };
    if sent == Some(Sent::Start) {
        timeouts::restart_timeout(io, ledger, placement, callers, id);
        lifecycle::apply(io, ledger, placement, callers, id, Input::Send);
    }
    if sent.is_some() {
        placement.repeat_controls(ledger, id);
    }
    placement.send_signals(io, id, is_plain)
}
