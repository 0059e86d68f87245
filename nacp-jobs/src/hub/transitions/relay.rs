//! What a running attempt's status and progress mean for its job (specification, 16.1.5).

use nacp_link::{Answer, RunningId, Tell};
use nacp_proto::Payload;

use super::{lifecycle, timeouts};
use crate::hub::callers::Callers;
use crate::hub::job::state::{Input, State};
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::Io;
use crate::wire::Status;

pub(in crate::hub) fn handle_progress(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &Callers,
    id: JobId,
    update: &Payload,
) {
    if let Some(update) = placement.relay_progress(io, callers, id, update) {
        ledger.note_progress(id, update);
    }
}

pub(in crate::hub) fn handle_told(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    (what, payload): (Tell, &Payload),
    receipt: &RunningId,
) {
    match what {
        Tell::State => {
            let status = payload.decode().unwrap_or_default();
            handle_status(io, ledger, placement, callers, id, status);
            io.respond(receipt, Answer::ok(Payload::empty()));
        }
        Tell::Part => placement.handle_part(io, ledger, callers, id, payload, receipt),
    }
}

fn handle_status(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    status: Status,
) {
    let Some(has_arrived) = placement.handle_status(id, &status) else {
        return;
    };
    // The time that its inputs took to arrive was not the handler's.
    if has_arrived {
        timeouts::restart_timeout(io, ledger, placement, callers, id);
    }
    if status.is_paused {
        lifecycle::apply(io, ledger, placement, callers, id, Input::Pause);
    } else if ledger.state(id) == Some(State::Paused) {
        timeouts::restart_timeout(io, ledger, placement, callers, id);
        lifecycle::apply(io, ledger, placement, callers, id, Input::Resume);
    }
}
