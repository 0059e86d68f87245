//! What each waiting task waits for, and the sets that follow from that (specification, 15.5.1 to 15.5.3).

use nacp_proto::{AppId, RequestKind};

use super::candidate::{Candidate, Presence};
use super::task::{Attempt, Position, Task};
use super::{Context, Group, hash};
use crate::effect::Outcome;
use crate::failure;
use crate::ids::{CallId, IdSet};
use crate::membership::Membership;

impl Group {
    /// Makes a task wait at its original place in the order. Its key is looked up again.
    pub(super) fn enqueue(&mut self, cx: &mut Context<'_>, id: CallId) {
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
    pub(super) fn dequeue(&mut self, id: CallId) {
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
    pub(super) fn fail(&mut self, cx: &mut Context<'_>, id: CallId, outcome: Outcome) {
        self.dequeue(id);
        cx.caller.finish(cx.io, id, outcome);
    }

    /// Decides what a waiting task waits for.
    pub(super) fn place(&mut self, id: CallId) {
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
            worker.keeps(task) && !task.attempts.has(app, Attempt::Expired)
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
            Some((app, _, worker)) if worker.offers && worker.presence != Presence::Expired => {
                Position::Queued(app.clone())
            }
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

    pub(super) fn set_position(&mut self, id: CallId, position: Position) {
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
                Position::Shared => self.shared.set(id, enters),
                Position::Joining(app) => self.joining.set((app, id), enters),
                Position::Queued(app) => {
                    if let Some(worker) = self.workers.get_mut(&app) {
                        worker.queue.set(id, enters);
                    }
                }
                Position::Remaining(apps) => {
                    for app in &apps {
                        if let Some(worker) = self.workers.get_mut(app) {
                            worker.queue.set(id, enters);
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

    pub(super) fn rebalance(&mut self) {
        // Another dispatcher may have started a key at the worker that it hashed to before.
        self.restart_lookups();
        let keyed = self
            .tasks
            .iter()
            .filter(|(_, task)| task.key.is_some() && task.worker().is_none());
        for id in keyed.map(|(id, _)| *id).collect::<IdSet<_>>() {
            self.place(id);
        }
        let impatient = self
            .tasks
            .iter()
            .filter(|(_, task)| task.placement.now_or_never && task.worker().is_none());
        self.impatient.extend(impatient.map(|(id, _)| *id));
    }

    /// Lets join-only tasks go to a failed or aborted outcome, once no worker can still report a running job. Returns
    /// whether there were any.
    pub(super) fn join_ended(&mut self, cx: &Context<'_>) -> bool {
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
    pub(super) fn fail_unplaceable(&mut self, cx: &mut Context<'_>) {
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
                    // A program that has read an output to its end expects that slot to be free.
                    let mut assigned = worker.assigned.iter();
                    worker.has_slot()
                        || (worker.is_usable() && assigned.any(|it| cx.caller.has_succeeded(it)))
                }
            };
            if !self.workers.values().any(can_take) {
                self.fail(cx, id, Outcome::NoWorker);
            }
        }
    }
}
