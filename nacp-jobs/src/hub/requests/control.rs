//! Signals on their way from callers and operators to attempts (specification, 16.1.5).

use nacp_link::{Answer, JobAction, RunningId};
use nacp_proto::{AppId, Payload, Signal};

use crate::failure;
use crate::hub::callers::Callers;
use crate::hub::job::blame::Cause;
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::pending::Commit;
use crate::hub::placement::Placement;
use crate::hub::transitions::lifecycle;
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::controls::{Operator, PendingControl};
use crate::record::Verdict;
use crate::wire::Control;

/// An operator's signal to a job.
#[derive(Clone, Copy)]
pub(in crate::hub) struct Command<'a> {
    pub(in crate::hub) app: &'a AppId,
    pub(in crate::hub) control: &'a Control,
    pub(in crate::hub) signal: &'a Signal,
    pub(in crate::hub) operator: &'a Operator,
}

/// Returns `false` if the request is not for one of the hub's jobs.
pub(in crate::hub) fn handle_signal(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    request: &RunningId,
    from: &AppId,
    signal: &Signal,
) -> bool {
    let Some((reader, id)) = callers.readers.find(request) else {
        return ledger.defer_signal(io, request, from, signal);
    };
    if ledger.job(id).is_none() || callers.allows(io, ledger, from, JobAction::Control, id) {
        deliver(io, ledger, placement, callers, id, from, signal.clone());
    } else {
        callers
            .readers
            .dismiss(io, reader, failure::forbidden(), None);
    }
    true
}

pub(super) fn deliver(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    from: &AppId,
    signal: Signal,
) {
    // A job that gets a signal leaves the archive, even though a finished one ignores it.
    ledger.unarchive(id);
    let Some(job) = ledger.job(id).filter(|job| !job.stage().is_finished()) else {
        return;
    };
    let (state, record) = (job.state(), &job.record);
    match signal {
        _ if record.is_aborted => return,
        Signal::Abort => {
            if state.verdict() != Some(Verdict::Succeeded) {
                tracing::info!(job = %record.name, key = record.key.as_str(), by = %from, "aborting a job");
            }
            return abort(io, ledger, placement, callers, id, from);
        }
        _ if state.verdict().is_some() => return,
        Signal::Pause | Signal::Resume => {
            let wants_pause = signal == Signal::Pause;
            if let Some(mut record) = ledger.edit(id) {
                record.pause = Some(wants_pause);
            }
            if !state.has_attempt() {
                if wants_pause != (state == State::Held) {
                    lifecycle::requeue(io, ledger, placement, callers, id, None);
                }
                return;
            }
        }
        Signal::Normal(_) => {}
    }
    placement.forward(io, id, from, signal);
}

/// Aborts an unfinished job for the first time.
pub(super) fn abort(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    from: &AppId,
) {
    let Some(state) = ledger.state(id) else {
        return;
    };
    if state.verdict() == Some(Verdict::Succeeded) {
        // The success stands, unless it cannot be stored.
        ledger.note_late_abort(id);
        return lifecycle::discard_oversized(io, ledger, placement, callers, id);
    }
    if let Some(mut record) = ledger.edit(id) {
        record.is_aborted = true;
        record.operators.get_or_insert_default().aborted_by = Some(from.clone());
    }
    ledger.after_commit(Commit::Abort(id));
    lifecycle::discard_oversized(io, ledger, placement, callers, id);
    if !state.has_attempt() {
        return lifecycle::finish_aborted(io, ledger, placement, callers, id);
    }
    if state == State::Starting {
        let (cause, answer) = (Cause::Aborted, failure::aborted());
        return lifecycle::end_attempt(io, ledger, placement, callers, id, cause, answer);
    }
    placement.relay_parts(io, ledger, callers, id);
    placement.forward(io, id, from, Signal::Abort);
}

pub(in crate::hub) fn serve(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    command: Command<'_>,
) {
    let Command { app, control, .. } = command;
    let (signal, operator) = (command.signal.clone(), command.operator.clone());
    let key = control.key.as_deref();
    if !callers.allows_with_key(io, ledger, app, JobAction::Control, id, key) {
        return operator.respond(io, failure::forbidden());
    }
    if let Err(refusal) = ledger.check_store()
        && !(signal == Signal::Abort && ledger.has_oversized(id))
    {
        return operator.respond(io, refusal);
    }
    let commit = match signal {
        Signal::Pause | Signal::Abort => {
            Commit::Control(id, PendingControl::new(operator, control))
        }
        Signal::Resume | Signal::Normal(_) => {
            Commit::Respond(operator, Answer::ok(Payload::null()))
        }
    };
    deliver(io, ledger, placement, callers, id, app, signal);
    ledger.after_commit(commit);
}
