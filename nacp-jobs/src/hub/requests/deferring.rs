//! Holds a request back until the archived records that its lookups need are in memory. It then runs as if it had just arrived.

use nacp_link::{Requested, RunningId, Undelivered};
use nacp_proto::{AppId, Signal};

use super::admission::key_of;
use crate::hub::Hub;
use crate::hub::catalog::Unread;
use crate::hub::deferred::{Lane, Missed, Task, Waiting};
use crate::ids::JobId;
use crate::io::Io;
use crate::mailbox::Mailbox;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::owner::keyed::Keyed;
use crate::wire::{self, Control, Enqueue};
use crate::{argument, failure};

/// Beyond so many records, only the first task of each lane fetches any.
const MAX_PREFETCHED: usize = 8192;

impl Hub {
    /// Serves an app's request, or defers its `task` if it needs a read or follows one that does.
    pub(super) fn serve_or_defer(
        &mut self,
        io: &mut Io,
        app: &AppId,
        serve: impl FnOnce(&mut Self, &mut Io) -> Result<(), Unread>,
        task: impl FnOnce() -> Task,
    ) {
        if self.is_behind(app) && self.can_fetch() {
            let task = task();
            let prefetched = self.prefetch(io, app, &task).map_or(Vec::new(), |it| it.0);
            self.defer(io, Lane::App(app.clone()), task, prefetched);
        } else if let Err(Unread(jobs)) = serve(self, io) {
            self.defer(io, Lane::App(app.clone()), task(), jobs);
        }
    }

    /// Lets the submissions that an app has in flight for archived keys share a read. Only their speed depends on it.
    fn prefetch(&self, io: &Io, app: &AppId, task: &Task) -> Option<Unread> {
        let (name, key) = match task {
            _ if self.deferred.pinned() >= MAX_PREFETCHED => return None,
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
        self.catalog.find(&access::scoped(io, app, name, key)).err()
    }

    /// Returns whether an app's next request would overtake an earlier one.
    pub(crate) fn is_behind(&self, app: &AppId) -> bool {
        self.deferred.has_requests_of(app)
    }

    pub(crate) fn defer_control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        control: &Control,
        signal: Signal,
        operator: Operator,
    ) {
        let serve = |hub: &mut Self, io: &mut Io| {
            hub.run_control(io, app, control, &signal, &operator);
            Ok(())
        };
        self.serve_or_defer(io, app, serve, || {
            Task::Control(
                app.clone(),
                Box::new(control.clone()),
                signal.clone(),
                operator.clone(),
            )
        });
    }

    pub(super) fn can_fetch(&self) -> bool {
        !(self.store.is_read_failing() || self.is_closed && self.store.is_write_failing())
    }

    /// Notes that a job's request waits.
    fn hold_request(&mut self, io: &mut Io, request: &RunningId) {
        self.deferred.missed.entry(request.clone()).or_default();
        // As for a reader, the limit on jobs takes the place of that on open requests.
        if self.deferred.missed.len() <= self.config.max_jobs {
            io.node.set_exempt(request, true);
        }
    }

    /// Returns `false` if the request is not deferred.
    pub(super) fn defer_signal(
        &mut self,
        io: &Io,
        request: &RunningId,
        from: &AppId,
        signal: &Signal,
    ) -> bool {
        let Some(missed) = self.deferred.missed.get_mut(request) else {
            return false;
        };
        let charge = io.node.account_of(from).map(|it| it.charge(Mailbox::COST));
        missed.signals.push(signal.clone(), charge);
        true
    }

    /// Runs a task after the lane's others, once the records of these jobs have been read.
    pub(in crate::hub) fn defer(&mut self, io: &mut Io, lane: Lane, task: Task, jobs: Vec<JobId>) {
        if self.refuse_hopeless(io, &task) {
            return;
        }
        if let Task::Job(request) = &task {
            self.hold_request(io, &request.running);
        }
        jobs.iter().for_each(|id| self.deferred.pin(*id));
        let waiting = Waiting {
            task,
            fetch: self.fetch(jobs.clone(), Some(lane.clone())),
            pinned: jobs,
        };
        self.deferred.lane(lane).push_back(waiting);
    }

    /// Runs the tasks of a lane that have their records. One may then turn out to need more.
    pub(in crate::hub) fn resume(&mut self, io: &mut Io, lane: &Lane) {
        while let Some(mut waiting) = self.deferred.pop_ready(lane) {
            // A fetch reads only so many.
            if self.catalog.require(waiting.pinned.iter().copied()).is_ok() {
                let Err(Unread(jobs)) = self.run(io, &waiting.task) else {
                    self.unpin(waiting.pinned);
                    continue;
                };
                jobs.iter().for_each(|id| self.deferred.pin(*id));
                waiting.pinned.extend(jobs);
            }
            waiting.fetch = self.fetch(waiting.pinned.clone(), Some(lane.clone()));
            self.deferred.lane(lane.clone()).push_front(waiting);
        }
    }

    /// While reads fail, only a job's callers wait for its record, as they do for its outcome. Nothing waits behind them.
    pub(in crate::hub) fn unblock_lanes(&mut self, io: &mut Io) {
        if self.can_fetch() {
            return;
        }
        for (lane, tasks) in self.deferred.take_all() {
            for waiting in tasks {
                if self.run(io, &waiting.task).is_ok() || self.refuse_hopeless(io, &waiting.task) {
                    self.unpin(waiting.pinned);
                } else {
                    self.deferred.lane(lane.clone()).push_back(waiting);
                }
            }
        }
    }

    /// Ends a task that lacks records if reads are failing, and it is not one that waits for them. Returns whether it has.
    fn refuse_hopeless(&mut self, io: &mut Io, task: &Task) -> bool {
        let has_left = |it: &Missed| it.is_abandoned || it.cancellation.is_some();
        let operator = match task {
            _ if self.can_fetch() => return false,
            Task::Ability { operator, .. } => operator.clone(),
            Task::Job(request)
                if self
                    .deferred
                    .missed
                    .get(&request.running)
                    .is_some_and(has_left) =>
            {
                self.deferred.missed.remove(&request.running);
                Operator::Remote(request.running.clone())
            }
            Task::Job(_)
            | Task::Locate(..)
            | Task::Control(..)
            | Task::Ticks
            | Task::Unarchive(_) => return false,
        };
        self.refuse_unread(io, operator);
        true
    }

    fn run(&mut self, io: &mut Io, task: &Task) -> Result<(), Unread> {
        match task {
            Task::Job(request) => self.run_job(io, request)?,
            Task::Ability {
                app,
                name,
                argument,
                headers,
                operator,
            } => self.serve_now(
                io,
                app,
                name,
                (argument, headers.as_ref()),
                operator.clone(),
            )?,
            Task::Locate(app, locate, request) => self.locate_now(io, app, locate, request)?,
            Task::Control(app, control, signal, operator) => {
                self.run_control(io, app, control, signal, operator)
            }
            Task::Ticks | Task::Unarchive(_) if self.is_closed => {}
            Task::Ticks => self.make_ticks(io)?,
            Task::Unarchive(jobs) => {
                self.catalog.require(jobs.iter().copied())?;
                jobs.iter().for_each(|id| self.catalog.unarchive(*id));
            }
        }
        Ok(())
    }

    fn run_control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        control: &Control,
        signal: &Signal,
        operator: &Operator,
    ) {
        let operator = operator.clone();
        match self.find_unfinished(io, app, control) {
            Some(id) => self.control(io, app, (id, control), signal.clone(), operator),
            // It may concern a request that still waits for a read.
            None if self.is_behind(app) && !self.can_fetch() => self.refuse_unread(io, operator),
            None => operator.respond(io, failure::not_running(&control.job)),
        }
    }

    fn run_job(&mut self, io: &mut Io, request: &Requested) -> Result<(), Unread> {
        let running = &request.running;
        io.node.set_exempt(running, false);
        self.serve_job(io, request)
            .inspect_err(|_| self.hold_request(io, running))?;
        let mut missed = self.deferred.missed.remove(running).unwrap_or_default();
        while let Some(signal) = missed.signals.pop() {
            self.handle_signal(io, running, &request.from, &signal);
        }
        if let Some(reason) = missed.cancellation {
            self.handle_cancelled(running, reason);
        } else if missed.is_abandoned {
            self.handle_abandoned(io, running);
        }
        Ok(())
    }

    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(in crate::hub) fn handle_cancelled(
        &mut self,
        request: &RunningId,
        reason: Undelivered,
    ) -> bool {
        if let Some(missed) = self.deferred.missed.get_mut(request) {
            missed.cancellation = Some(reason);
            return true;
        }
        let reader = self.readers.find(request);
        reader.is_some_and(|(reader, _)| self.readers.detach(reader, reason).is_some())
    }

    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(in crate::hub) fn handle_abandoned(&mut self, io: &mut Io, request: &RunningId) -> bool {
        if let Some(missed) = self.deferred.missed.get_mut(request) {
            missed.is_abandoned = true;
            return true;
        }
        self.readers.handle_abandoned(io, request)
    }
}
