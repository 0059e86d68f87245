//! Attempt timeouts, which an outage does not use up (specification, 16.3.11).

use std::time::Duration;

use nacp_proto::AppId;

use super::{ending, lifecycle};
use crate::failure::TIMEOUT_EXCEEDED;
use crate::hub::callers::Callers;
use crate::hub::clock::millis;
use crate::hub::job::blame::Cause;
use crate::hub::job::state::{Input, State};
use crate::hub::ledger::Ledger;
use crate::hub::pending::Commit;
use crate::hub::placement::Placement;
use crate::hub::timers::Timers;
use crate::ids::JobId;
use crate::io::Io;

/// Gives a running attempt its whole time again.
pub(super) fn restart_timeout(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
) {
    extend_timeout(io, ledger, placement, callers, id, u64::MAX);
}

pub(in crate::hub) fn extend_timeouts(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    outage: u64,
) {
    for id in placement.attempts().jobs() {
        extend_timeout(io, ledger, placement, callers, id, outage);
    }
}

/// Applies a reloaded timeout to an attempt that has had another. It counts from now, as after a resume.
pub(in crate::hub) fn change_timeout(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    before: Option<Duration>,
) {
    let (timeout, state) = (ledger.timeout_of(id), ledger.state(id));
    if timeout == before || placement.attempt(id).is_none() {
        return;
    }
    match (state, timeout) {
        (Some(State::Starting), _) | (Some(State::Stopping), Some(_)) => {}
        // Without a timeout, nothing would end the wait for it.
        (Some(State::Stopping), None) => {
            placement.expect_lingering(io, ledger, id);
            give_up_overdue(io, ledger, placement, callers, id);
        }
        (_, Some(_)) => restart_timeout(io, ledger, placement, callers, id),
        (_, None) => {
            placement.set_due(id, None);
            if !lifecycle::apply(io, ledger, placement, callers, id, Input::Excuse)
                && state == Some(State::Running)
            {
                ledger.enter(io, id, State::Running, None);
            }
        }
    }
}

/// Gives an attempt back so many milliseconds, as far as it has used them.
pub(in crate::hub) fn extend_timeout(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    outage: u64,
) {
    let state = ledger.state(id);
    let whole = match state {
        Some(State::Stopping) => Some(ledger.config().stop_timeout),
        _ => ledger.timeout_of(id),
    };
    let (Some(whole), Some(attempt)) = (whole, placement.attempt(id)) else {
        return;
    };
    let due = attempt.due.unwrap_or(0).saturating_add(outage);
    let due = due.min(ledger.clock().after(io, whole));
    placement.set_due(id, Some(due));
    if state == Some(State::Running) {
        ledger.enter(io, id, State::Running, Some(due));
    } else if due > ledger.now(io) {
        lifecycle::apply(io, ledger, placement, callers, id, Input::Excuse);
    }
}

/// Call it before timers fire. While the hub was frozen, it could neither hear a result nor store a checkpoint.
pub(in crate::hub) fn excuse_stall(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    timers: &mut Timers,
) {
    if let Some(stall) = timers.take_stall(ledger.now(io)) {
        extend_timeouts(io, ledger, placement, callers, stall);
    }
}

/// Acts on a worker's response to `NApp.lease`, which follows all that it had sent. It was unheard for `outage`.
pub(super) fn review_timeouts(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    outage: u64,
) {
    if ledger
        .config()
        .jobs
        .iter()
        .all(|job| job.attempt_timeout.is_none())
    {
        return;
    }
    for id in placement.attempts_of(app) {
        let (Some(timeout), Some(attempt)) = (ledger.timeout_of(id), placement.attempt(id)) else {
            continue;
        };
        // A handler that blocks its process causes outages of its own, so there must be an end to them.
        let (limit, number) = (millis(timeout.max(ledger.config().lease)), attempt.number);
        let outage = placement.excuse(id, outage, limit);
        if outage > 0 {
            extend_timeout(io, ledger, placement, callers, id, outage);
        }
        let due = placement.attempt(id).and_then(|attempt| attempt.due);
        match ledger.state(id) {
            // Its checkpoints may be waiting for the store, and are committed first.
            Some(State::Overdue) if ledger.store().error().is_none() => {
                ledger.after_commit(Commit::Overdue(id, number))
            }
            Some(State::Stopping) if due.is_some_and(|due| due <= ledger.now(io)) => {
                tracing::warn!(worker = %app, "an attempt that timed out has not stopped within `stop_timeout`");
                placement.add_lingering(id, app, 0);
                give_up_overdue(io, ledger, placement, callers, id);
            }
            _ => {}
        }
    }
}

/// Stops an attempt that is still overdue.
pub(in crate::hub) fn time_out(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    number: u32,
) {
    let is_overdue = ledger.state(id) == Some(State::Overdue);
    if !is_overdue || placement.attempt(id).is_none_or(|it| it.number != number) {
        return;
    }
    if placement.request_stop(id) {
        lifecycle::apply(io, ledger, placement, callers, id, Input::Stop);
        restart_timeout(io, ledger, placement, callers, id);
    } else {
        placement.expect_lingering(io, ledger, id);
        give_up_overdue(io, ledger, placement, callers, id);
    }
}

fn give_up_overdue(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
) {
    let cause = Cause::TimedOut;
    ending::give_up(io, ledger, placement, callers, id, cause, TIMEOUT_EXCEEDED);
}

/// Stores how long the attempts have run, so that the next hub does not count the time in which there was none.
pub(in crate::hub) fn save_run_time(io: &Io, ledger: &mut Ledger, placement: &Placement) {
    if placement
        .attempts()
        .iter()
        .any(|(_, attempt)| attempt.due.is_some())
    {
        ledger.save_seen(io);
    }
}
