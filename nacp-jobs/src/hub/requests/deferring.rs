//! Holds a request back until the archived records that it may look at are in memory. It then runs as if it had just arrived.

use nacp_link::{Requested, RunningId, Undelivered};
use nacp_proto::{AppId, Signal};

use crate::failure;
use crate::hub::Hub;
use crate::hub::deferred::{Lane, Missed, Task, Waiting};
use crate::ids::JobId;
use crate::io::Io;
use crate::mailbox::Mailbox;
use crate::owner::controls::Operator;
use crate::wire::Control;

/// Beyond so many records, only the first task of each lane fetches any.
const MAX_PREFETCHED: usize = 8192;

impl Hub {
    /// Returns whether an app's request must be [deferred](Self::defer), given the archived jobs that it `needs`.
    pub(super) fn must_defer(
        &self,
        app: &AppId,
        needs: impl FnOnce() -> Option<Vec<JobId>>,
    ) -> bool {
        (self.is_behind(app) && self.can_fetch())
            || (self.catalog.has_archive() && needs().is_some_and(|jobs| self.lacks_any(&jobs)))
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
        let task = Task::Control(app.clone(), Box::new(control.clone()), signal, operator);
        self.defer(io, Lane::App(app.clone()), task);
    }

    pub(in crate::hub) fn lacks_any(&self, jobs: &[JobId]) -> bool {
        jobs.iter().any(|id| self.catalog.unfetched(*id).is_some())
    }

    fn can_fetch(&self) -> bool {
        !(self.store.is_read_failing() || self.is_closed && self.store.is_write_failing())
    }

    pub(super) fn defer_job(&mut self, io: &mut Io, request: &Requested) {
        // As for a reader, the limit on jobs takes the place of that on open requests.
        if self.deferred.missed.len() < self.config.max_jobs {
            io.node.set_exempt(&request.running, true);
        }
        self.deferred
            .missed
            .entry(request.running.clone())
            .or_default();
        let lane = Lane::App(request.from.clone());
        self.defer(io, lane, Task::Job(Box::new(request.clone())));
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

    pub(in crate::hub) fn defer(&mut self, io: &mut Io, lane: Lane, task: Task) {
        let Some(task) = self.unless_hopeless(io, task) else {
            return;
        };
        let fetches = !self.deferred.is_busy(&lane) || self.deferred.pinned() < MAX_PREFETCHED;
        let needs = if fetches {
            self.needs(io, &task)
        } else {
            Vec::new()
        };
        let waiting = self.fetch_for(&lane, task, needs);
        self.deferred.lane(lane).push_back(waiting);
    }

    fn fetch_for(&mut self, lane: &Lane, task: Task, pinned: Vec<JobId>) -> Waiting {
        pinned.iter().for_each(|id| self.deferred.pin(*id));
        let fetch = self.fetch(pinned.clone(), Some(lane.clone()));
        Waiting {
            task,
            pinned,
            fetch,
        }
    }

    /// Runs the tasks of a lane that have their records. What one needs may have changed while it waited.
    pub(in crate::hub) fn resume(&mut self, io: &mut Io, lane: &Lane) {
        while let Some(Waiting { task, pinned, .. }) = self.deferred.pop_ready(lane) {
            let needs = self.needs(io, &task);
            if self.lacks_any(&needs) {
                let waiting = self.fetch_for(lane, task, needs);
                self.deferred.lane(lane.clone()).push_front(waiting);
            } else {
                self.run(io, task);
            }
            self.unpin(pinned);
        }
    }

    /// While reads fail, only a job's callers wait for its record, as they do for its outcome. Nothing waits behind them.
    pub(in crate::hub) fn unblock_lanes(&mut self, io: &mut Io) {
        if self.can_fetch() {
            return;
        }
        for (lane, tasks) in self.deferred.take_all() {
            for waiting in tasks {
                if !self.lacks_any(&self.needs(io, &waiting.task)) {
                    self.run(io, waiting.task);
                } else if let Some(task) = self.unless_hopeless(io, waiting.task) {
                    self.deferred
                        .lane(lane.clone())
                        .push_back(Waiting { task, ..waiting });
                    continue;
                }
                self.unpin(waiting.pinned);
            }
        }
    }

    /// Ends a task that lacks records if reads are failing, and it is not one that waits for them. Otherwise returns it.
    fn unless_hopeless(&mut self, io: &mut Io, task: Task) -> Option<Task> {
        let has_left = |it: &Missed| it.is_abandoned || it.cancellation.is_some();
        match task {
            _ if self.can_fetch() => return Some(task),
            Task::Ability { operator, .. } => self.refuse_unread(io, operator),
            Task::Locate(ref app, ref locate, _) if self.needs_owners(io, app, locate) => {
                return Some(task);
            }
            Task::Locate(..) | Task::Control(..) => self.run(io, task),
            Task::Job(request)
                if self
                    .deferred
                    .missed
                    .get(&request.running)
                    .is_some_and(has_left) =>
            {
                self.deferred.missed.remove(&request.running);
                self.refuse_unread(io, Operator::Remote(request.running));
            }
            Task::Job(_) | Task::Ticks | Task::Unarchive(_) => {
                return Some(task);
            }
        }
        None
    }

    /// Returns the archived jobs that a task may look at. An invalid request has none.
    fn needs(&self, io: &Io, task: &Task) -> Vec<JobId> {
        match task {
            Task::Job(request) => self.needs_of_job(io, request).unwrap_or_default(),
            Task::Ability {
                app,
                name,
                argument,
                ..
            } => self
                .needs_of_ability(io, app, name, argument)
                .unwrap_or_default(),
            Task::Locate(app, locate, _) => self.needs_of_locate(io, app, locate),
            Task::Control(..) => Vec::new(),
            Task::Ticks => self.needs_of_ticks(io),
            Task::Unarchive(jobs) => jobs.clone(),
        }
    }

    fn run(&mut self, io: &mut Io, task: Task) {
        match task {
            Task::Job(request) => self.run_job(io, &request),
            Task::Ability {
                app,
                name,
                argument,
                headers,
                operator,
            } => self.serve_now(io, &app, &name, (&argument, headers.as_ref()), operator),
            Task::Locate(app, locate, request) => self.locate_now(io, &app, locate, &request),
            Task::Control(app, control, signal, operator) => {
                match self.find_unfinished(io, &app, &control) {
                    Some(id) => self.control(io, &app, (id, &control), signal, operator),
                    // It may concern a request that still waits for a read.
                    None if self.is_behind(&app) && !self.can_fetch() => {
                        self.refuse_unread(io, operator)
                    }
                    None => operator.respond(io, failure::not_running(&control.job)),
                }
            }
            Task::Ticks | Task::Unarchive(_) if self.is_closed => {}
            Task::Ticks => self.handle_ticks(io),
            Task::Unarchive(jobs) => jobs.into_iter().for_each(|id| self.catalog.unarchive(id)),
        }
    }

    fn run_job(&mut self, io: &mut Io, request: &Requested) {
        let running = &request.running;
        let mut missed = self.deferred.missed.remove(running).unwrap_or_default();
        io.node.set_exempt(running, false);
        self.serve_job(io, request);
        while let Some(signal) = missed.signals.pop() {
            self.handle_signal(io, running, &request.from, &signal);
        }
        if let Some(reason) = missed.cancellation {
            self.handle_cancelled(running, reason);
        } else if missed.is_abandoned {
            self.handle_abandoned(io, running);
        }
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
