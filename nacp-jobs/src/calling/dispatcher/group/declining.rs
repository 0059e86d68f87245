//! Work that ends once every worker has declined it (specification, 15.5.10).

use super::candidate::Presence;
use super::task::{Attempt, Position, Task};
use super::{Context, Group};
use crate::effect::Outcome;
use crate::ids::{CallId, IdSet};

impl Group {
    /// Returns where a task waits that may take any slot.
    pub(super) fn shared_position(&self, task: &Task) -> Position {
        if !task.is_failing() || task.placement.now_or_never {
            return Position::Shared;
        }
        let remaining = self.workers.iter().filter(|(app, worker)| {
            worker.is_eligible() && !task.attempts.has(app, Attempt::Declined)
        });
        Position::Remaining(remaining.map(|(app, _)| app.clone()).collect())
    }

    /// Fails a waiting task if no worker is left to ask. One that is only unavailable, or is reconnecting, may still take it.
    pub(super) fn fail_if_declined(&mut self, cx: &mut Context<'_>, id: CallId) {
        let Some(task) = self.tasks.get(&id).filter(|task| task.is_failing()) else {
            return;
        };
        let mut awaited = self
            .workers
            .iter()
            .filter(|(_, worker)| worker.offers && worker.presence != Presence::Expired);
        if awaited.all(|(app, _)| task.attempts.has(app, Attempt::Declined))
            && let Some(refusal) = task.attempts.refusal()
        {
            self.fail(cx, id, Outcome::local_error(refusal.clone()));
        }
    }

    /// Looks at each declined task again, after the workers have changed.
    pub(super) fn review_declined(&mut self, cx: &mut Context<'_>) {
        let declined = self.tasks.iter().filter(|(id, task)| {
            // A call that has just ended has no refusal any more.
            task.is_failing() && task.worker().is_none() && cx.caller.last_refusal(**id).is_some()
        });
        for id in declined.map(|(id, _)| *id).collect::<IdSet<_>>() {
            self.place(id);
            self.fail_if_declined(cx, id);
        }
    }
}
