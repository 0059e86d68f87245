//! Workers that come and go, and attempts that end (specification, 15.5.4 to 15.5.6).

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use nacp_link::{Cause, LinkChange, LinkState, Undelivered};
use nacp_proto::{AppId, RequestKind};

use super::candidate::{Candidate, Presence};
use super::task::{Attempt, Position};
use super::{Context, Group, hash};
use crate::calling::caller::Note;
use crate::config::DEFAULT_FAILOVER_DELAY;
use crate::directory::return_time;
use crate::effect::Outcome;
use crate::ids::CallId;
use crate::io::{Io, after};

/// A worker has at least so long to respond to a lookup, however short the failover delay is.
const MIN_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

impl Group {
    pub(in crate::calling::dispatcher) fn handle_member(
        &mut self,
        cx: &mut Context<'_>,
        app: &AppId,
    ) {
        let Some((gateway, decl)) = cx.directory.get(app) else {
            return self.handle_departure(cx, app);
        };
        let entries = if self.kind == RequestKind::Event {
            &decl.events
        } else {
            &decl.abilities
        };
        let entry = entries.iter().find(|entry| entry.name == self.name);
        if entry.is_none() && !self.workers.contains_key(app) {
            return;
        }
        if !self.admits(cx.io, app) {
            return self.handle_departure(cx, app);
        }
        let new = || Candidate {
            hash: hash::of(app.as_str()),
            rank: hash::score(self.salt, hash::of(app.as_str())),
            known_since: Some(cx.io.now),
            ..Candidate::default()
        };
        let worker = self.workers.entry(app.clone()).or_insert_with(new);
        (worker.presence, worker.via_gateway) = (Presence::Reachable, gateway.is_some());
        (worker.offers, worker.is_dropped) = (entry.is_some(), false);
        worker.at_most = entry
            .and_then(|entry| entry.at_most)
            .filter(|_| self.kind == RequestKind::Event);
        (worker.is_unavailable, worker.is_silent, worker.is_congested) = (false, false, false);
        (worker.retry_at, worker.asked_at) = (None, worker.lookup.as_ref().map(|_| cx.io.now));
        self.is_unbalanced = true;
    }

    pub(super) fn admits(&self, io: &mut Io, app: &AppId) -> bool {
        let is_among = |among: &AppId| app.lookup(|name| (name == among).then_some(())).is_some();
        self.among.as_ref().is_none_or(is_among) && io.may_offer(app, &self.name)
    }

    pub(super) fn handle_departure(&mut self, cx: &mut Context<'_>, app: &AppId) {
        let Some(worker) = self
            .workers
            .get_mut(app)
            .filter(|worker| worker.presence == Presence::Reachable)
        else {
            return;
        };
        (worker.presence, worker.asked_at, worker.retry_at) =
            (Presence::Absent(cx.io.now), None, None);
        if let Some(lookup) = worker.lookup.take() {
            cx.io.abandon(app, &lookup.request);
        }
        worker.vacancy.forget(cx.io, app);
        for id in worker.assigned.clone() {
            if cx.caller.withdraw(cx.io, id) {
                self.enqueue(cx, id);
            }
        }
    }

    /// Handles new capacity or a new state of a link. Returns whether the app is one of the workers.
    pub(in crate::calling::dispatcher) fn handle_link(
        &mut self,
        app: &AppId,
        change: Option<&LinkChange>,
    ) -> bool {
        let Some(worker) = self.workers.get_mut(app) else {
            return false;
        };
        worker.is_congested = false;
        match change.map(|it| (it.state, it.cause)) {
            Some((LinkState::Online, _)) => {
                (worker.has_unregistered, worker.is_dropped) = (false, false)
            }
            Some((LinkState::Dropped, cause)) => {
                worker.has_unregistered |= cause == Cause::Unregistered;
                worker.is_dropped = true;
                worker.has_tasks_to_move = worker.presence == Presence::Expired;
            }
            _ => {}
        }
        true
    }

    /// Returns when a worker expires, counts as silent, and is to be checked again.
    pub(super) fn deadlines(&self, cx: &Context<'_>, worker: &Candidate) -> [Option<Instant>; 3] {
        let delay = cx.config.failover_delay;
        let expires = match worker.presence {
            Presence::Absent(since) if !cx.directory.is_cut_off(worker.via_gateway) => {
                Some(after(since, delay))
            }
            Presence::Absent(_) | Presence::Reachable | Presence::Expired => None,
        };
        let silent = worker
            .asked_at
            .filter(|_| !worker.is_silent)
            .map(|at| after(at, delay.max(MIN_LOOKUP_TIMEOUT)));
        let [expires, silent] =
            [expires, silent].map(|at| Some(at?.max(self.awaited_until(cx, worker))));
        [expires, silent, worker.retry_at]
    }

    /// Returns when a worker has had time to appear. One that has shared an outage with this app may still be in its backoff.
    fn awaited_until(&self, cx: &Context<'_>, worker: &Candidate) -> Instant {
        let reconnected_at = cx.directory.reconnected_at();
        // A direct worker's backoff is only a possibility, and whoever shortens the failover delay prefers speed.
        let is_patient = cx.config.failover_delay >= DEFAULT_FAILOVER_DELAY;
        let may_be_redialling = worker.known_since < Some(reconnected_at)
            && (worker.via_gateway || (!worker.has_unregistered && is_patient));
        match may_be_redialling {
            true => self
                .settled_at(cx)
                .max(after(reconnected_at, return_time(cx.io))),
            false => self.settled_at(cx),
        }
    }

    pub(super) fn expire(&mut self, cx: &mut Context<'_>) {
        let due = self.workers.iter().filter_map(|(app, worker)| {
            let due = self
                .deadlines(cx, worker)
                .map(|at| at.is_some_and(|at| at <= cx.io.now));
            due.contains(&true).then(|| (app.clone(), due))
        });
        for (app, [has_expired, is_silent, is_retried]) in due.collect::<Vec<_>>() {
            let Some(worker) = self.workers.get_mut(&app) else {
                continue;
            };
            worker.is_silent |= is_silent;
            self.is_unbalanced |= has_expired || is_silent;
            if is_retried {
                worker.retry_at = None;
                // Abilities have no lookup that could report a recovery.
                if self.kind == RequestKind::Ability {
                    self.is_unbalanced |= std::mem::take(&mut worker.is_unavailable);
                }
            }
            if has_expired {
                (worker.presence, worker.has_tasks_to_move) = (Presence::Expired, true);
            }
        }
        self.move_from_expired(cx);
        // Its queue is emptied by the next rebalancing, which may have to wait for the directory.
        self.workers.retain(|app, worker| {
            worker.presence != Presence::Expired
                || !worker.assigned.is_empty()
                || !worker.queue.is_empty()
                || self.joining.range(calls_of(app)).next().is_some()
        });
    }

    fn move_from_expired(&mut self, cx: &mut Context<'_>) {
        let due = self.workers.iter_mut().filter_map(|(app, worker)| {
            std::mem::take(&mut worker.has_tasks_to_move)
                .then(|| (app.clone(), worker.assigned.clone()))
        });
        for (app, assigned) in due.collect::<Vec<_>>() {
            self.is_unbalanced = true;
            assigned
                .into_iter()
                .for_each(|id| self.fail_over(cx, id, &app));
            self.give_up_joining(cx, &app);
        }
    }

    /// Moves a task from its worker, unless that keeps it.
    fn fail_over(&mut self, cx: &mut Context<'_>, id: CallId, app: &AppId) {
        let Some((task, worker)) = self.tasks.get_mut(&id).zip(self.workers.get(app)) else {
            return;
        };
        let is_given_up = worker.presence == Presence::Expired && cx.caller.is_aborted(id);
        if !task.may_repeat()
            || cx.caller.is_key_ignored(id)
            || (worker.keeps(task) && !is_given_up)
        {
            return;
        }
        tracing::warn!(name = %self.name, key = task.key.as_deref(), worker = %app, "failing over from an unreachable worker");
        task.attempts.add(app, Attempt::LeftBehind);
        if cx.caller.recall(cx.io, id) && self.is_exhausted(cx, id, app) {
            return self.fail(cx, id, Outcome::Unanswered(Undelivered::PeerGone));
        }
        self.enqueue(cx, id);
    }

    /// Notes that the calls which wait to join a job of this worker will not reach it.
    fn give_up_joining(&mut self, cx: &mut Context<'_>, app: &AppId) {
        for (_, id) in self.joining.range(calls_of(app)) {
            let found = self.tasks.get_mut(id).zip(self.workers.get(app));
            if let Some((task, _)) = found.filter(|(task, worker)| !worker.keeps(task)) {
                cx.caller.leave_behind(*id, app);
                if cx.caller.is_aborted(*id) {
                    task.attempts.add(app, Attempt::LeftBehind);
                }
            }
        }
    }

    /// Counts the loss of a worker. Returns whether that was the task's last attempt.
    fn is_exhausted(&mut self, cx: &Context<'_>, id: CallId, app: &AppId) -> bool {
        let has_unregistered = self
            .workers
            .get(app)
            .is_some_and(|worker| worker.has_unregistered);
        self.tasks
            .get_mut(&id)
            .filter(|_| !has_unregistered)
            .is_some_and(|task| {
                task.losses = task.losses.saturating_add(1);
                task.losses >= cx.config.max_attempts
            })
    }

    pub(in crate::calling::dispatcher) fn handle_note(
        &mut self,
        cx: &mut Context<'_>,
        id: CallId,
        note: Note,
    ) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        match (note, task.worker().cloned()) {
            (Note::Accepted, _) => self.supersede(cx, id),
            (Note::Finished { is_answered }, _) => {
                if is_answered {
                    self.supersede(cx, id);
                }
                self.dequeue(id);
                self.tasks.remove(&id);
            }
            (Note::Aborting, Some(app)) => self.fail_over(cx, id, &app),
            (Note::Aborted | Note::Expired, app) => {
                if let Position::Joining(holder) = task.position.clone()
                    && self
                        .workers
                        .get(&holder)
                        .is_some_and(|it| it.presence == Presence::Expired)
                {
                    cx.caller.leave_behind(id, &holder);
                    task.attempts.add(&holder, Attempt::LeftBehind);
                }
                if let Some(app) = app.filter(|_| note == Note::Expired) {
                    task.attempts.add(&app, Attempt::Expired);
                }
                (task.is_join_only, task.is_backing_off) = (true, false);
                task.attempts.take(Attempt::Declined);
                self.enqueue(cx, id);
            }
            (Note::Declined, app) => {
                if let Some(app) = app {
                    let refusal = cx.caller.last_refusal(id);
                    task.attempts
                        .add_declined(app, refusal.filter(|_| task.placement.fails_if_declined));
                }
                self.enqueue(cx, id);
                self.fail_if_declined(cx, id);
            }
            (Note::Queued, _) => self.set_stranded(id, cx.caller.is_movable(id)),
            (Note::Reclaimed, _) => self.handle_reclaimed(cx, id),
            (Note::Unavailable, Some(app)) => {
                self.mark_unavailable(cx.io, &app);
                self.enqueue(cx, id);
            }
            (Note::Lost { reason, was_queued }, Some(app)) => {
                let has_key = task.key.is_some();
                if !was_queued && self.is_exhausted(cx, id, &app) {
                    self.fail(cx, id, Outcome::Unanswered(reason));
                } else if !has_key {
                    self.mark_unavailable(cx.io, &app);
                    self.enqueue(cx, id);
                }
            }
            (Note::Unavailable | Note::Aborting | Note::Lost { .. }, None) => {}
        }
    }

    /// Stops the earlier runs of a task, now that it is safe with its current worker or has finished.
    fn supersede(&mut self, cx: &mut Context<'_>, id: CallId) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };
        let login = task.login;
        let (current, earlier) = (
            task.worker().cloned(),
            task.attempts.take(Attempt::LeftBehind),
        );
        if let Some(worker) = current.as_ref().and_then(|app| self.workers.get_mut(app)) {
            worker.refusals = 0;
        }
        let Some(key) = task.key.clone().filter(|_| self.kind == RequestKind::Event) else {
            return;
        };
        for app in earlier.iter().filter(|app| Some(*app) != current.as_ref()) {
            cx.superseded.insert(
                cx.io,
                app,
                self.job_key(&key),
                login,
                cx.directory.get(app).is_some(),
            );
        }
    }
}

fn calls_of(app: &AppId) -> RangeInclusive<(AppId, CallId)> {
    (app.clone(), CallId(0))..=(app.clone(), CallId(u64::MAX))
}
