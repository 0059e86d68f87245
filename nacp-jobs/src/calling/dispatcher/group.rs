//! The queue and the workers of one name (specification, 15.5).

mod assigning;
mod candidate;
mod declining;
mod failover;
mod lookup;
mod moving;
mod placing;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::{AppId, RequestKind, Text};

use super::hash;
use super::superseded::Superseded;
use crate::calling::caller::Caller;
use crate::config::Config;
use crate::directory::Directory;
use crate::ids::{CallId, GroupId, IdSet, JobKey};
use crate::io::{Alarm, Io, Timer, after};
use candidate::Candidate;
use task::Attempt;
pub(super) use task::Task;

/// The delays before offering work again after a refusal.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// Work that no app has offered for so long is logged.
const UNOFFERED_WARNING: Duration = Duration::from_secs(5);

/// What a group acts on.
pub(super) struct Context<'a> {
    pub(super) io: &'a mut Io,
    pub(super) caller: &'a mut Caller,
    pub(super) directory: &'a Directory,
    pub(super) superseded: &'a mut Superseded,
    pub(super) config: &'a Config,
}

#[derive(Debug)]
pub(super) struct Group {
    id: GroupId,
    pub(super) kind: RequestKind,
    pub(super) name: Text,
    pub(super) among: Option<AppId>,
    workers: BTreeMap<AppId, Candidate>,
    tasks: HashMap<CallId, Box<Task>>,
    assigned: usize,
    shared: IdSet<CallId>,
    joining: BTreeSet<(AppId, CallId)>,
    /// The waiting keyed tasks, by ticket and by key.
    tickets: BTreeMap<u64, CallId>,
    by_key: BTreeSet<(Text, CallId)>,
    /// The tickets of tasks that end if no worker has their job.
    join_only: BTreeSet<u64>,
    /// Waiting tasks that fail if there is no worker.
    impatient: IdSet<CallId>,
    /// The assigned tasks that wait for a slot at their worker, and could move.
    stranded: IdSet<CallId>,
    /// Whether there are any, or a worker still has state because of them.
    is_seeking: bool,
    /// Gives this group its own order of the workers, so that independent dispatchers do not all begin with the same.
    salt: u64,
    /// Whether the workers have changed since the keys were placed.
    is_unbalanced: bool,
    /// Since when this group has had an uninterrupted view of its workers.
    watching_since: Instant,
    /// When to log that no app offers the name; `Some(None)` once that is done.
    warn_at: Option<Option<Instant>>,
    alarm: Alarm,
}

impl Group {
    pub(super) fn new(
        cx: &mut Context<'_>,
        id: GroupId,
        kind: RequestKind,
        name: Text,
        among: Option<AppId>,
    ) -> Self {
        let mut group = Self {
            id,
            kind,
            name,
            among,
            workers: BTreeMap::new(),
            tasks: HashMap::new(),
            assigned: 0,
            shared: IdSet::default(),
            joining: BTreeSet::new(),
            tickets: BTreeMap::new(),
            by_key: BTreeSet::new(),
            join_only: BTreeSet::new(),
            impatient: IdSet::default(),
            stranded: IdSet::default(),
            is_seeking: false,
            salt: hash::score(u128::from_be_bytes(cx.io.node.instance().0) as u64, id.0),
            is_unbalanced: false,
            // A worker that has just left may hold keys.
            watching_since: cx.directory.departed_at(),
            warn_at: None,
            alarm: Alarm::default(),
        };
        for app in cx.directory.apps() {
            group.handle_member(cx, app);
        }
        group
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tasks.is_empty() && self.workers.is_empty()
    }

    pub(super) fn waiting(&self) -> usize {
        self.tasks.len() - self.assigned
    }

    fn job_key(&self, key: &Text) -> JobKey {
        JobKey {
            name: self.name.clone(),
            key: key.clone(),
            scope: None,
        }
    }

    pub(super) fn submit(&mut self, cx: &mut Context<'_>, id: CallId, task: Task) {
        self.tasks.insert(id, Box::new(task));
        self.enqueue(cx, id);
    }

    /// Returns when workers have had the failover delay to appear.
    fn settled_at(&self, cx: &Context<'_>) -> Instant {
        after(
            self.watching_since.max(cx.directory.reconnected_at()),
            cx.config.failover_delay,
        )
    }

    /// Sends what can be sent, and sets the timer.
    pub(super) fn advance(&mut self, cx: &mut Context<'_>) {
        self.expire(cx);
        self.seek_slots(cx);
        while cx.directory.is_complete() {
            if std::mem::take(&mut self.is_unbalanced) {
                self.rebalance();
                self.review_declined(cx);
            }
            let Some((id, worker)) = self.next_join().or_else(|| self.next_start(cx)) else {
                if self.join_ended(cx) {
                    continue;
                }
                self.fail_unplaceable(cx);
                break;
            };
            // The permission may have been revoked since the worker joined.
            if self.admits(cx.io, &worker) {
                self.assign(cx, id, &worker);
            } else {
                self.handle_departure(cx, &worker);
            }
            // The worker may have no room left for a stranded job.
            self.seek_slots(cx);
        }
        self.send_lookups(cx);
        self.warn_if_unoffered(cx.io);
        let settled_at =
            Some(self.settled_at(cx)).filter(|at| !self.tickets.is_empty() && *at > cx.io.now);
        let deadlines = self
            .workers
            .values()
            .flat_map(|worker| self.deadlines(cx, worker));
        let next = deadlines
            .chain(self.workers.values().map(|it| it.vacancy.deadline()))
            .chain([settled_at, self.warn_at.flatten()])
            .flatten()
            .min();
        cx.io.set(&mut self.alarm, Timer::Group(self.id), next);
    }

    pub(super) fn handle_task_due(&mut self, cx: &mut Context<'_>, id: CallId) {
        if let Some(task) = self.tasks.get_mut(&id).filter(|task| task.is_backing_off) {
            task.is_backing_off = false;
            task.attempts.take(Attempt::Declined);
            self.enqueue(cx, id);
        }
    }

    fn warn_if_unoffered(&mut self, io: &Io) {
        if self.tasks.is_empty() || !self.workers.is_empty() {
            self.warn_at = None;
        } else if self
            .warn_at
            .get_or_insert_with(|| Some(io.after(UNOFFERED_WARNING)))
            .take_if(|at| *at <= io.now)
            .is_some()
        {
            tracing::warn!(name = %self.name, "work is waiting, but no reachable app offers it");
        }
    }
}
