//! Which waiting task goes next, and to which worker (specification, 15.5.1).

use nacp_link::Refused;
use nacp_proto::{AppId, Text};

use super::candidate::Presence;
use super::task::{Attempt, Position};
use super::{BACKOFF, Context, Group};
use crate::decision::is_transient;
use crate::effect::Outcome;
use crate::ids::CallId;
use crate::io::{Timer, backoff};

impl Group {
    pub(in crate::calling::dispatcher) fn avoid(&mut self, id: CallId, app: &AppId) {
        if let Some(task) = self.tasks.get_mut(&id).filter(|it| it.key.is_none()) {
            task.attempts.add(app, Attempt::Avoided);
        }
    }

    pub(super) fn next_join(&self) -> Option<(CallId, AppId)> {
        self.joining.first()?;
        let mut ready = self.workers.iter().filter(|(_, worker)| {
            worker.presence == Presence::Reachable
                && !worker.is_congested
                && worker.retry_at.is_none()
        });
        ready.find_map(|(app, _)| {
            let (found, id) = self.joining.range((app.clone(), CallId(0))..).next()?;
            (found == app).then(|| (*id, app.clone()))
        })
    }

    /// Returns the oldest task that a free worker can start.
    pub(super) fn next_start(&self, cx: &Context<'_>) -> Option<(CallId, AppId)> {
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
            let task = self.tasks.get(&id).filter(|task| task.ticket <= located)?;
            Some((
                id,
                task.attempts.has(app, Attempt::Declined),
                worker.is_full(),
                task.attempts.position(app, Attempt::Avoided),
                worker.load,
                worker.last_used,
                // Two dispatchers with one key had better agree.
                task.key.is_none().then_some(worker.rank),
                app,
            ))
        });
        options.min().map(|(id, .., app)| (id, app.clone()))
    }

    pub(super) fn assign(&mut self, cx: &mut Context<'_>, id: CallId, app: &AppId) {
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
            // A request that is bound to a user is refused until the worker's link is online.
            Err(Refused::Undelivered(reason))
                if is_transient(reason) || reason == nacp_link::Undelivered::Unreachable =>
            {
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
}
