//! Keeps the tasks that wait for archived records, and fetches those.

use std::collections::{BTreeMap, VecDeque};

use nacp_jobs::Mailbox;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::Operator;
use nacp_link::RunningId;
use nacp_proto::{AppId, Signal};

use super::Ledger;
use crate::deferred::{Lane, Missed, Task, Waiting};

impl Ledger {
    /// Returns whether an app's next request would overtake an earlier one.
    pub(crate) fn is_behind(&self, app: &AppId) -> bool {
        self.deferred.has_requests_of(app)
    }

    /// Runs a task after the lane's others, once the records of these jobs have been read.
    pub(crate) fn defer(&mut self, io: &mut Io, lane: Lane, task: Task, jobs: Vec<JobId>) {
        if self.refuse_hopeless(io, &task) {
            return;
        }
        if let Task::Job(request) = &task {
            self.hold_request(io, &request.running);
        }
        jobs.iter().for_each(|id| self.deferred.pin(*id));
        let waiting = Waiting {
            task,
            caller: match &lane {
                Lane::App(app) => io.node.users().caller(app),
                Lane::Ticks | Lane::Compaction => None,
            },
            fetch: self.fetch(jobs.clone(), Some(lane.clone())),
            pinned: jobs,
        };
        self.deferred.lane(lane).push_back(waiting);
    }

    /// Takes a lane's first task if its fetch has ended.
    pub(crate) fn pop_ready(&mut self, lane: &Lane) -> Option<Waiting> {
        self.deferred.pop_ready(lane)
    }

    /// Lets a lane's first task wait again: for the rest of its records, and those of `more` jobs.
    pub(crate) fn refetch(&mut self, lane: &Lane, mut waiting: Waiting, more: Vec<JobId>) {
        more.iter().for_each(|id| self.deferred.pin(*id));
        waiting.pinned.extend(more);
        waiting.fetch = self.fetch(waiting.pinned.clone(), Some(lane.clone()));
        self.deferred.lane(lane.clone()).push_front(waiting);
    }

    pub(crate) fn take_lanes(&mut self) -> BTreeMap<Lane, VecDeque<Waiting>> {
        self.deferred.take_all()
    }

    /// Returns a [taken](Self::take_lanes) task to its lane, unless it is hopeless.
    pub(crate) fn put_back(&mut self, io: &mut Io, lane: &Lane, waiting: Waiting) {
        match self.refuse_hopeless(io, &waiting.task) {
            true => self.unpin(waiting.pinned),
            false => self.deferred.lane(lane.clone()).push_back(waiting),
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

    /// Notes that a job's request waits.
    pub(crate) fn hold_request(&mut self, io: &mut Io, request: &RunningId) {
        self.deferred.missed.entry(request.clone()).or_default();
        // As for a reader, the limit on jobs takes the place of that on open requests.
        if self.deferred.missed.len() <= self.config.max_jobs {
            io.node.jobs().set_exempt(request, true);
        }
    }

    /// Returns `false` if the request is not deferred.
    pub(crate) fn defer_signal(
        &mut self,
        io: &Io,
        request: &RunningId,
        from: &AppId,
        signal: &Signal,
    ) -> bool {
        let Some(missed) = self.deferred.missed.get_mut(request) else {
            return false;
        };
        let charge = io
            .node
            .memory()
            .account_of(from)
            .map(|it| it.charge(Mailbox::COST));
        missed.signals.push(signal.clone(), charge);
        true
    }

    /// Returns what has happened to a job's request, if that is deferred.
    pub(crate) fn missed_mut(&mut self, request: &RunningId) -> Option<&mut Missed> {
        self.deferred.missed.get_mut(request)
    }

    pub(crate) fn take_missed(&mut self, request: &RunningId) -> Missed {
        self.deferred.missed.remove(request).unwrap_or_default()
    }
}
