//! The queue and the workers of one name (specification, 15.5).

mod candidate;
mod declining;
mod failover;
mod lookup;
mod moving;
mod task;

use std::time::{Duration, Instant};

use nacp_link::Refused;
use nacp_proto::{AppId, RequestKind, Text};

use super::hash;
use super::superseded::Superseded;
use crate::caller::Caller;
use crate::config::Config;
use crate::directory::Directory;
use crate::effect::Outcome;
use crate::failure;
use crate::ids::{CallId, GroupId, JobKey};
use crate::io::{Alarm, Io, Timer, after, backoff, is_transient};
use crate::sorted::{SortedMap, SortedSet};
use crate::submission::Placement;
use candidate::Candidate;
use task::{Attempt, Position, Task};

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
    workers: SortedMap<AppId, Candidate>,
    tasks: SortedMap<CallId, Box<Task>>,
    assigned: usize,
    shared: SortedSet<CallId>,
    joining: SortedSet<(AppId, CallId)>,
    /// The waiting keyed tasks, by ticket and by key.
    tickets: SortedMap<u64, CallId>,
    by_key: SortedSet<(Text, CallId)>,
    /// The tickets of tasks that end if no worker has their job.
    join_only: SortedSet<u64>,
    /// Waiting tasks that fail if there is no worker.
    impatient: SortedSet<CallId>,
    /// The assigned tasks that wait for a slot at their worker, and could move.
    stranded: SortedSet<CallId>,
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
            workers: SortedMap::new(),
            tasks: SortedMap::new(),
            assigned: 0,
            shared: SortedSet::new(),
            joining: SortedSet::new(),
            tickets: SortedMap::new(),
            by_key: SortedSet::new(),
            join_only: SortedSet::new(),
            impatient: SortedSet::new(),
            stranded: SortedSet::new(),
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

    pub(super) fn submit(
        &mut self,
        cx: &mut Context<'_>,
        id: CallId,
        key: Option<Text>,
        placement: Placement,
    ) {
        let hash = key.as_deref().map_or(0, hash::of);
        self.tasks.insert(
            id,
            Box::new(Task {
                key,
                hash,
                placement,
                ..Task::default()
            }),
        );
        self.enqueue(cx, id);
    }

    /// Makes a task wait at its original place in the order. Its key is looked up again.
    fn enqueue(&mut self, cx: &mut Context<'_>, id: CallId) {
        self.dequeue(id);
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        task.holder = None;
        task.is_join_only |= cx.caller.is_aborted(id);
        if let Some(key) = task
            .key
            .as_ref()
            .filter(|_| self.kind == RequestKind::Event)
        {
            task.ticket = cx.io.next_id();
            self.tickets.insert(task.ticket, id);
            self.by_key.insert((key.clone(), id));
            self.join_only
                .extend(task.is_join_only.then_some(task.ticket));
        } else if task.is_join_only {
            return self.fail(cx, id, Outcome::local_error(failure::aborted()));
        }
        self.impatient
            .extend(task.placement.now_or_never.then_some(id));
        self.place(id);
    }

    /// Takes a task out of every set.
    fn dequeue(&mut self, id: CallId) {
        self.set_stranded(id, false);
        self.set_position(id, Position::Parked);
        self.impatient.remove(&id);
        if let Some(task) = self.tasks.get_mut(&id)
            && let Some(key) = &task.key
        {
            self.by_key.remove(&(key.clone(), id));
            self.tickets.remove(&task.ticket);
            self.join_only.remove(&std::mem::take(&mut task.ticket));
        }
    }

    /// The task is removed when the caller reports that its call has finished.
    fn fail(&mut self, cx: &mut Context<'_>, id: CallId, outcome: Outcome) {
        self.dequeue(id);
        cx.caller.finish(cx.io, id, outcome);
    }

    /// Decides what a waiting task waits for.
    fn place(&mut self, id: CallId) {
        if let Some(task) = self.tasks.get(&id) {
            self.set_position(id, self.position_for(task));
        }
    }

    fn position_for(&self, task: &Task) -> Position {
        if task.is_backing_off {
            return Position::Parked;
        }
        let Some(key) = &task.key else {
            return self.shared_position(task);
        };
        let may_hold = |app: &AppId, worker: &Candidate| {
            worker.presence != candidate::Presence::Expired
                && !task.attempts.has(app, Attempt::Expired)
        };
        if let Some((app, _)) = self
            .workers
            .iter()
            .find(|(app, worker)| may_hold(app, worker) && worker.runs(key))
        {
            return Position::Joining(app.clone());
        }
        let holder = task
            .holder
            .as_ref()
            .and_then(|(app, has_job)| Some((app, *has_job, self.workers.get(app)?)));
        match holder.filter(|(app, _, worker)| may_hold(app, worker)) {
            Some((app, true, _)) => Position::Joining(app.clone()),
            _ if task.is_join_only => Position::Parked,
            Some((app, _, worker)) if worker.offers => Position::Queued(app.clone()),
            _ if task.placement.any_slot => self.shared_position(task),
            _ => {
                let eligible = self
                    .workers
                    .iter()
                    .filter(|(_, worker)| worker.is_eligible());
                let best = eligible.max_by_key(|(app, worker)| {
                    (
                        !task.attempts.has(app, Attempt::Declined),
                        hash::score(task.hash, worker.hash),
                    )
                });
                best.map_or(Position::Parked, |(app, _)| Position::Queued(app.clone()))
            }
        }
    }

    fn set_position(&mut self, id: CallId, position: Position) {
        let Some(task) = self
            .tasks
            .get_mut(&id)
            .filter(|task| task.position != position)
        else {
            return;
        };
        let before = std::mem::replace(&mut task.position, position.clone());
        for (position, enters) in [(before, false), (position, true)] {
            match position {
                Position::Parked => {}
                Position::Shared => include(&mut self.shared, id, enters),
                Position::Joining(app) => include(&mut self.joining, (app, id), enters),
                Position::Queued(app) => {
                    if let Some(worker) = self.workers.get_mut(&app) {
                        include(&mut worker.queue, id, enters);
                    }
                }
                Position::Remaining(apps) => {
                    for app in &apps {
                        if let Some(worker) = self.workers.get_mut(app) {
                            include(&mut worker.queue, id, enters);
                        }
                    }
                }
                Position::Assigned(app) => match self.workers.get_mut(&app) {
                    Some(worker) if enters => {
                        worker.acquire(id, task.key.as_ref());
                        self.assigned += 1;
                    }
                    Some(worker) => {
                        worker.release(id, task.key.as_ref());
                        self.assigned -= 1;
                    }
                    None => {}
                },
            }
        }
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
            Some(self.complete_at(cx)).filter(|at| !self.tickets.is_empty() && *at > cx.io.now);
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

    fn rebalance(&mut self) {
        // Another dispatcher may have started a key at the worker that it hashed to before.
        self.restart_lookups();
        let keyed = self
            .tasks
            .iter()
            .filter(|(_, task)| task.key.is_some() && task.worker().is_none());
        for id in keyed.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.place(id);
        }
        let impatient = self
            .tasks
            .iter()
            .filter(|(_, task)| task.placement.now_or_never && task.worker().is_none());
        self.impatient.extend(impatient.map(|(id, _)| *id));
    }

    fn next_join(&self) -> Option<(CallId, AppId)> {
        self.joining.first()?;
        let mut ready = self.workers.iter().filter(|(_, worker)| {
            worker.presence == candidate::Presence::Reachable
                && !worker.is_congested
                && worker.retry_at.is_none()
        });
        ready.find_map(|(app, _)| {
            let (found, id) = self.joining.range((app.clone(), CallId(0))..).next()?;
            (found == app).then(|| (*id, app.clone()))
        })
    }

    /// Returns the oldest task that a free worker can start.
    fn next_start(&self, cx: &Context<'_>) -> Option<(CallId, AppId)> {
        let located = self.located(cx);
        let free = self
            .workers
            .iter()
            .filter(|(_, worker)| worker.has_slot() && !worker.is_congested);
        let options = free.filter_map(|(app, worker)| {
            let id = worker
                .queue
                .first()
                .into_iter()
                .chain(self.shared.first().filter(|_| !worker.is_held))
                .min()?;
            let task = self.tasks.get(id).filter(|task| task.ticket <= located)?;
            Some((
                *id,
                task.attempts.has(app, Attempt::Declined),
                worker.is_full(),
                worker.load,
                worker.last_used,
                // Two dispatchers with one key had better agree.
                task.key.is_none().then_some(worker.rank),
                app,
            ))
        });
        options.min().map(|(id, .., app)| (id, app.clone()))
    }

    fn assign(&mut self, cx: &mut Context<'_>, id: CallId, app: &AppId) {
        let Some((task, worker)) = self.tasks.get_mut(&id).zip(self.workers.get_mut(app)) else {
            return;
        };
        if task.attempts.has(app, Attempt::Declined) {
            if task.placement.now_or_never {
                return self.fail(cx, id, Outcome::NoWorker);
            }
            // It must not hold up the work behind it.
            task.is_backing_off = true;
            cx.io
                .wake_after(backoff(&mut task.backoffs, BACKOFF), Timer::Task(id));
            return self.place(id);
        }
        match cx.caller.assign(cx.io, id, app) {
            Ok(()) => worker.last_used = cx.io.next_id(),
            Err(Refused::Full) => return worker.is_congested = true,
            Err(Refused::Undelivered(reason)) if is_transient(reason) => {
                return self.mark_unavailable(cx.io, app);
            }
            Err(Refused::Undelivered(reason)) => {
                return self.fail(cx, id, Outcome::Unanswered(reason));
            }
        }
        let key = task.key.clone().filter(|key| !worker.runs(key));
        self.dequeue(id);
        self.set_position(id, Position::Assigned(app.clone()));
        if let Some(key) = key {
            cx.superseded.remove(cx.io, app, &self.job_key(&key));
            self.join_siblings(&key, app);
        }
    }

    /// Sends the other waiting calls with a key to the worker that has just been given it.
    fn join_siblings(&mut self, key: &Text, app: &AppId) {
        let siblings = (key.clone(), CallId(0))..=(key.clone(), CallId(u64::MAX));
        for (_, id) in self.by_key.range(siblings).cloned().collect::<Vec<_>>() {
            if let Some(task) = self.tasks.get_mut(&id) {
                task.holder = Some((app.clone(), true));
            }
            self.place(id);
        }
    }

    pub(super) fn handle_task_due(&mut self, cx: &mut Context<'_>, id: CallId) {
        if let Some(task) = self.tasks.get_mut(&id).filter(|task| task.is_backing_off) {
            task.is_backing_off = false;
            task.attempts.take(Attempt::Declined);
            self.enqueue(cx, id);
        }
    }

    /// Lets join-only tasks go to a failed or aborted outcome, once no worker can still report a running job. Returns
    /// whether there were any.
    fn join_ended(&mut self, cx: &Context<'_>) -> bool {
        let mut joining = Vec::new();
        for ticket in self.join_only.range(..=self.located(cx)) {
            if let Some(id) = self.tickets.get(ticket)
                && let Some((_, has_job)) =
                    self.tasks.get_mut(id).and_then(|task| task.holder.as_mut())
                && !std::mem::replace(has_job, true)
            {
                joining.push(*id);
            }
        }
        joining.iter().for_each(|id| self.place(*id));
        !joining.is_empty()
    }

    /// Ends the waiting tasks that are not to wait for a slot.
    fn fail_unplaceable(&mut self, cx: &mut Context<'_>) {
        for ticket in self
            .join_only
            .range(..=self.located(cx))
            .copied()
            .collect::<Vec<_>>()
        {
            let Some(&id) = self.tickets.get(&ticket) else {
                continue;
            };
            if self
                .tasks
                .get(&id)
                .is_some_and(|task| task.position == Position::Parked)
            {
                let answer = if cx.caller.is_aborted(id) {
                    failure::aborted()
                } else {
                    failure::expired()
                };
                self.fail(cx, id, Outcome::local_error(answer));
            }
        }
        for id in std::mem::take(&mut self.impatient) {
            let Some(task) = self.tasks.get(&id) else {
                continue;
            };
            let can_take = |worker: &Candidate| {
                if task.key.is_some() {
                    worker.is_usable()
                } else {
                    worker.has_slot()
                }
            };
            if !self.workers.values().any(can_take) {
                self.fail(cx, id, Outcome::NoWorker);
            }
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

fn include<T: Ord>(set: &mut SortedSet<T>, value: T, is_included: bool) {
    if is_included {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}
