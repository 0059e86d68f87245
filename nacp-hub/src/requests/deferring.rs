//! Holds a request back until the archived records that its lookups need are in memory. It then runs as if it had just arrived.

use nacp_jobs::failure;
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_jobs::owner::argument;
use nacp_jobs::owner::keyed::Keyed;
use nacp_jobs::wire::{self, Enqueue};
use nacp_link::{Requested, RunningId, Undelivered};
use nacp_proto::AppId;

use super::abilities::AbilityCall;
use super::admission::key_of;
use super::control::Command;
use crate::catalog::Unread;
use crate::deferred::{Lane, Task, Waiting};
use crate::hub::Hub;
use crate::ledger::Ledger;

/// Beyond so many records, only the first task of each lane fetches any.
const MAX_PREFETCHED: usize = 8192;

impl Hub {
    pub(crate) fn defer_control(&mut self, io: &mut Io, command: Command<'_>) {
        let serve = |hub: &mut Self, io: &mut Io| {
            hub.run_control(io, command);
            Ok(())
        };
        self.serve_or_defer(io, command.app, serve, || {
            Task::Control(
                command.app.clone(),
                Box::new(command.control.clone()),
                command.signal.clone(),
                command.operator.clone(),
            )
        });
    }

    /// Serves an app's request, or defers its `task` if it needs a read or follows one that does.
    pub(super) fn serve_or_defer(
        &mut self,
        io: &mut Io,
        app: &AppId,
        serve: impl FnOnce(&mut Self, &mut Io) -> Result<(), Unread>,
        task: impl FnOnce() -> Task,
    ) {
        if self.ledger.is_behind(app) && self.ledger.can_fetch() {
            let task = task();
            let prefetched = prefetch(io, &self.ledger, app, &task).map_or(Vec::new(), |it| it.0);
            self.ledger
                .defer(io, Lane::App(app.clone()), task, prefetched);
        } else if let Err(Unread(jobs)) = serve(self, io) {
            self.ledger.defer(io, Lane::App(app.clone()), task(), jobs);
        }
    }

    /// Runs the tasks of a lane that have their records. One may then turn out to need more.
    pub(crate) fn resume_lane(&mut self, io: &mut Io, lane: &Lane) {
        while let Some(waiting) = self.ledger.pop_ready(lane) {
            let mut more = Vec::new();
            let pinned = waiting.pinned.iter().copied();
            // A fetch reads only so many.
            if self.ledger.catalog().require(pinned).is_ok() {
                let Err(Unread(jobs)) = self.run_waiting(io, &waiting) else {
                    self.ledger.unpin(waiting.pinned);
                    continue;
                };
                more = jobs;
            }
            self.ledger.refetch(lane, waiting, more);
        }
    }

    /// While reads fail, only a job's callers wait for its record, as they do for its outcome. Nothing waits behind them.
    pub(crate) fn unblock_lanes(&mut self, io: &mut Io) {
        if self.ledger.can_fetch() {
            return;
        }
        for (lane, tasks) in self.ledger.take_lanes() {
            for waiting in tasks {
                match self.run_waiting(io, &waiting) {
                    Ok(()) => self.ledger.unpin(waiting.pinned),
                    Err(_) => self.ledger.put_back(io, &lane, waiting),
                }
            }
        }
    }

    fn run_waiting(&mut self, io: &mut Io, waiting: &Waiting) -> Result<(), Unread> {
        let previous = io.node.users_mut().act_as(waiting.caller.clone());
        let result = self.run_task(io, &waiting.task);
        io.node.users_mut().act_as(previous);
        result
    }

    fn run_task(&mut self, io: &mut Io, task: &Task) -> Result<(), Unread> {
        match task {
            Task::Job(request) => self.run_job_request(io, request)?,
            Task::Ability {
                app,
                name,
                argument,
                headers,
                operator,
            } => {
                let call = AbilityCall {
                    app,
                    ability: name,
                    argument: (argument, headers.as_ref()),
                };
                self.serve_call(io, call, operator.clone())?;
            }
            Task::Locate(app, locate, request) => self.serve_locate(io, app, locate, request)?,
            Task::Control(app, control, signal, operator) => {
                let command = Command {
                    app,
                    control,
                    signal,
                    operator,
                };
                self.run_control(io, command);
            }
            Task::Ticks | Task::Unarchive(_) if self.ledger.is_closed() => {}
            Task::Ticks => self.make_ticks(io)?,
            Task::Unarchive(jobs) => {
                self.ledger.catalog().require(jobs.iter().copied())?;
                jobs.iter().for_each(|id| self.ledger.unarchive(*id));
            }
        }
        Ok(())
    }

    fn run_control(&mut self, io: &mut Io, command: Command<'_>) {
        let (app, control, operator) = (command.app, command.control, command.operator.clone());
        match self.callers.find_unfinished(io, &self.ledger, app, control) {
            Some(id) => self.serve_control(io, id, command),
            // It may concern a request that still waits for a read.
            None if self.ledger.is_behind(app) && !self.ledger.can_fetch() => {
                self.ledger.refuse_unread(io, operator)
            }
            None => operator.respond(io, failure::not_running(&control.job)),
        }
    }

    fn run_job_request(&mut self, io: &mut Io, request: &Requested) -> Result<(), Unread> {
        let (running, from) = (&request.running, &request.from);
        io.node.jobs().set_exempt(running, false);
        self.serve_job_request(io, request)
            .inspect_err(|_| self.ledger.hold_request(io, running))?;
        let mut missed = self.ledger.take_missed(running);
        while let Some(signal) = missed.signals.pop() {
            self.handle_signal(io, running, from, &signal);
        }
        if let Some(reason) = missed.cancellation {
            self.handle_cancelled(io, running, reason);
        } else if missed.is_abandoned {
            self.handle_abandoned(io, running);
        }
        Ok(())
    }

    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(crate) fn handle_cancelled(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        reason: Undelivered,
    ) -> bool {
        if let Some(missed) = self.ledger.missed_mut(request) {
            missed.cancellation = Some(reason);
            return true;
        }
        let Some((reader, _)) = self.callers.readers.find(request) else {
            return false;
        };
        self.callers.readers.lose(io, reader, reason);
        true
    }

    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(crate) fn handle_abandoned(&mut self, io: &mut Io, request: &RunningId) -> bool {
        if let Some(missed) = self.ledger.missed_mut(request) {
            missed.is_abandoned = true;
            return true;
        }
        self.callers.readers.handle_abandoned(io, request)
    }
}

/// Lets the submissions that an app has in flight for archived keys share a read. Only their speed depends on it.
fn prefetch(io: &Io, ledger: &Ledger, app: &AppId, task: &Task) -> Option<Unread> {
    let (name, key) = match task {
        _ if ledger.deferred().pinned() >= MAX_PREFETCHED => return None,
        Task::Job(request) if request.target.as_deref() == Some(wire::relay::RELAY) => {
            let keyed = Keyed::parse_at_hub(io, request, key_of(request)).ok()?;
            return ledger.catalog().find(&keyed.key).err();
        }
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
        .find_for(io, app, &access::scoped(io, app, name, key))
        .err()
}
