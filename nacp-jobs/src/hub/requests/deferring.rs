//! Holds a request back until the archived records that its lookups need are in memory. It then runs as if it had just arrived.

use nacp_link::{Requested, RunningId, Undelivered};
use nacp_proto::AppId;

use super::abilities::{self, Call};
use super::admission::{self, key_of};
use super::control::{self, Command};
use super::{queries, ticks};
use crate::hub::callers::Callers;
use crate::hub::catalog::Unread;
use crate::hub::deferred::{Lane, Task};
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::hub::schedules::Schedules;
use crate::io::Io;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::owner::keyed::Keyed;
use crate::wire::{self, Enqueue, Locate};
use crate::{argument, failure};

/// Beyond so many records, only the first task of each lane fetches any.
const MAX_PREFETCHED: usize = 8192;

/// Handles an event request. Returns `false`, without responding, if it is not for one of the hub's names.
pub(in crate::hub) fn handle_request(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    request: &Requested,
) -> bool {
    if !Keyed::name_of(request).is_some_and(|name| ledger.catalog().has_name(&name)) {
        return false;
    }
    if !ledger.is_closed() {
        let task = || Task::Job(Box::new(request.clone()));
        let serve = |io: &mut Io, ledger: &mut Ledger| {
            admission::serve_job(io, ledger, placement, callers, request)
        };
        serve_or_defer(io, ledger, &request.from, serve, task);
    }
    true
}

pub(in crate::hub) fn serve(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    call: Call<'_>,
    operator: Operator,
) {
    let serve = |io: &mut Io, ledger: &mut Ledger| {
        let operator = operator.clone();
        abilities::serve(io, ledger, placement, callers, schedules, call, operator)
    };
    serve_or_defer(io, ledger, call.app, serve, || Task::Ability {
        app: call.app.clone(),
        name: call.ability.into(),
        argument: call.argument.0.clone(),
        headers: call.argument.1.cloned(),
        operator: operator.clone(),
    });
}

/// Responds to `NApp.locate`.
pub(in crate::hub) fn locate(
    io: &mut Io,
    ledger: &mut Ledger,
    request: &Requested,
    locate: Locate,
) {
    let (app, running) = (&request.from, &request.running);
    let task = || Task::Locate(app.clone(), locate.clone(), running.clone());
    let serve =
        |io: &mut Io, ledger: &mut Ledger| queries::locate(io, ledger, app, &locate, running);
    serve_or_defer(io, ledger, app, serve, task);
}

pub(in crate::hub) fn defer_control(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    command: Command<'_>,
) {
    let serve = |io: &mut Io, ledger: &mut Ledger| {
        run_control(io, ledger, placement, callers, command);
        Ok(())
    };
    serve_or_defer(io, ledger, command.app, serve, || {
        Task::Control(
            command.app.clone(),
            Box::new(command.control.clone()),
            command.signal.clone(),
            command.operator.clone(),
        )
    });
}

/// Serves an app's request, or defers its `task` if it needs a read or follows one that does.
fn serve_or_defer(
    io: &mut Io,
    ledger: &mut Ledger,
    app: &AppId,
    serve: impl FnOnce(&mut Io, &mut Ledger) -> Result<(), Unread>,
    task: impl FnOnce() -> Task,
) {
    if ledger.is_behind(app) && ledger.can_fetch() {
        let task = task();
        let prefetched = prefetch(io, ledger, app, &task).map_or(Vec::new(), |it| it.0);
        ledger.defer(io, Lane::App(app.clone()), task, prefetched);
    } else if let Err(Unread(jobs)) = serve(io, ledger) {
        ledger.defer(io, Lane::App(app.clone()), task(), jobs);
    }
}

/// Lets the submissions that an app has in flight for archived keys share a read. Only their speed depends on it.
fn prefetch(io: &Io, ledger: &Ledger, app: &AppId, task: &Task) -> Option<Unread> {
    let (name, key) = match task {
        _ if ledger.deferred().pinned() >= MAX_PREFETCHED => return None,
        Task::Job(request) => (Keyed::name_of(request)?, key_of(request)),
        Task::Ability { name, argument, .. } if name == wire::ENQUEUE => {
            let (Enqueue { name, key }, ..) = argument::split(argument).ok()?;
            (name, key)
        }
        Task::Ability { .. }
        | Task::Locate(..)
        | Task::Control(..)
        | Task::Ticks
        | Task::Unarchive(_) => return None,
    };
    ledger
        .catalog()
        .find(&access::scoped(io, app, name, key))
        .err()
}

/// Runs the tasks of a lane that have their records. One may then turn out to need more.
pub(in crate::hub) fn resume(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    lane: &Lane,
) {
    while let Some(waiting) = ledger.pop_ready(lane) {
        let mut more = Vec::new();
        // A fetch reads only so many.
        if ledger
            .catalog()
            .require(waiting.pinned.iter().copied())
            .is_ok()
        {
            let Err(Unread(jobs)) = run(io, ledger, placement, callers, schedules, &waiting.task)
            else {
                ledger.unpin(waiting.pinned);
                continue;
            };
            more = jobs;
        }
        ledger.refetch(lane, waiting, more);
    }
}

/// While reads fail, only a job's callers wait for its record, as they do for its outcome. Nothing waits behind them.
pub(in crate::hub) fn unblock_lanes(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
) {
    if ledger.can_fetch() {
        return;
    }
    for (lane, tasks) in ledger.take_lanes() {
        for waiting in tasks {
            match run(io, ledger, placement, callers, schedules, &waiting.task) {
                Ok(()) => ledger.unpin(waiting.pinned),
                Err(_) => ledger.put_back(io, &lane, waiting),
            }
        }
    }
}

fn run(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    task: &Task,
) -> Result<(), Unread> {
    match task {
        Task::Job(request) => run_job(io, ledger, placement, callers, request)?,
        Task::Ability {
            app,
            name,
            argument,
            headers,
            operator,
        } => {
            let call = Call {
                app,
                ability: name,
                argument: (argument, headers.as_ref()),
            };
            let operator = operator.clone();
            abilities::serve(io, ledger, placement, callers, schedules, call, operator)?;
        }
        Task::Locate(app, locate, request) => queries::locate(io, ledger, app, locate, request)?,
        Task::Control(app, control, signal, operator) => {
            let command = Command {
                app,
                control,
                signal,
                operator,
            };
            run_control(io, ledger, placement, callers, command);
        }
        Task::Ticks | Task::Unarchive(_) if ledger.is_closed() => {}
        Task::Ticks => ticks::make_ticks(io, ledger, placement, callers, schedules)?,
        Task::Unarchive(jobs) => {
            ledger.catalog().require(jobs.iter().copied())?;
            jobs.iter().for_each(|id| ledger.unarchive(*id));
        }
    }
    Ok(())
}

fn run_control(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    command: Command<'_>,
) {
    let (app, control, operator) = (command.app, command.control, command.operator.clone());
    match callers.find_unfinished(io, ledger, app, control) {
        Some(id) => control::serve(io, ledger, placement, callers, id, command),
        // It may concern a request that still waits for a read.
        None if ledger.is_behind(app) && !ledger.can_fetch() => ledger.refuse_unread(io, operator),
        None => operator.respond(io, failure::not_running(&control.job)),
    }
}

fn run_job(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    request: &Requested,
) -> Result<(), Unread> {
    let (running, from) = (&request.running, &request.from);
    io.node.set_exempt(running, false);
    admission::serve_job(io, ledger, placement, callers, request)
        .inspect_err(|_| ledger.hold_request(io, running))?;
    let mut missed = ledger.take_missed(running);
    while let Some(signal) = missed.signals.pop() {
        control::handle_signal(io, ledger, placement, callers, running, from, &signal);
    }
    if let Some(reason) = missed.cancellation {
        handle_cancelled(ledger, callers, running, reason);
    } else if missed.is_abandoned {
        handle_abandoned(io, ledger, callers, running);
    }
    Ok(())
}

/// Returns `false` if the request is not for one of the hub's jobs.
pub(in crate::hub) fn handle_cancelled(
    ledger: &mut Ledger,
    callers: &mut Callers,
    request: &RunningId,
    reason: Undelivered,
) -> bool {
    if let Some(missed) = ledger.missed_mut(request) {
        missed.cancellation = Some(reason);
        return true;
    }
    let reader = callers.readers.find(request);
    reader.is_some_and(|(reader, _)| callers.readers.detach(reader, reason).is_some())
}

/// Returns `false` if the request is not for one of the hub's jobs.
pub(in crate::hub) fn handle_abandoned(
    io: &mut Io,
    ledger: &mut Ledger,
    callers: &mut Callers,
    request: &RunningId,
) -> bool {
    if let Some(missed) = ledger.missed_mut(request) {
        missed.is_abandoned = true;
        return true;
    }
    callers.readers.handle_abandoned(io, request)
}
