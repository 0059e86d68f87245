//! Moves the jobs that wait at a full worker to a free one (specification, 15.5.8 and 15.5.9).
//!
//! Such a job is *stranded*. It keeps its place in that worker's queue until another reports a free slot, so that the callers
//! which name their worker cannot starve it.

use std::time::{Duration, Instant};

use nacp_link::Settlement;
use nacp_proto::AppId;

use super::candidate::{Candidate, Presence, Vacancy};
use super::task::{Attempt, Position};
use super::{Context, Group, lookup};
use crate::ids::CallId;
use crate::io::{Io, Purpose};
use crate::wire::{self, Locate};

/// How many workers are asked at a time, besides one for each task that waits for the responses.
const MAX_ASKED: usize = 4;

/// How long a free worker is kept for jobs that do not come back, and how long one that cannot respond is left alone.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long a slot must have been free, in milliseconds, by the number of earlier moves. A job that arrives too late has lost
/// its place, so it must not chase the gaps between the requests of other callers.
const SLOT_FREE_MS: [u32; 7] = [1, 100, 200, 400, 800, 1600, 3200];

impl Vacancy {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Expecting(_, until) | Self::Resting(until) => Some(*until),
            Self::Unknown | Self::Asked(_) | Self::Full(_) | Self::Untold => None,
        }
    }

    pub(super) fn forget(&mut self, io: &mut Io, app: &AppId) {
        match std::mem::take(self) {
            Self::Asked(request) => io.abandon(app, &request),
            Self::Full(request) => io.abandon_call(app, &request),
            Self::Unknown | Self::Expecting(..) | Self::Resting(_) | Self::Untold => {}
        }
    }

    fn is_obsolete(&self, cx: &Context<'_>, is_wanted: bool) -> bool {
        match self {
            Self::Asked(_) | Self::Full(_) => !is_wanted,
            Self::Expecting(calls, until) => {
                *until <= cx.io.now || !calls.iter().any(|id| cx.caller.is_reclaiming(*id))
            }
            Self::Resting(until) => *until <= cx.io.now,
            Self::Unknown | Self::Untold => false,
        }
    }
}

impl Candidate {
    pub(super) const fn is_full(&self) -> bool {
        self.stranded > 0 || matches!(self.vacancy, Vacancy::Full(_))
    }
}

impl Group {
    pub(super) fn set_stranded(&mut self, id: CallId, is_stranded: bool) {
        if self.stranded.contains(&id) != is_stranded
            && let Some(app) = self.tasks.get(&id).and_then(|task| task.worker())
            && let Some(worker) = self.workers.get_mut(app)
        {
            self.stranded.set(id, is_stranded);
            worker.stranded = if is_stranded {
                worker.stranded + 1
            } else {
                worker.stranded - 1
            };
            self.is_seeking = true;
        }
    }

    /// Returns the jobs that could move to a worker, oldest first.
    fn movable_to(&self, cx: &Context<'_>, app: &AppId) -> impl Iterator<Item = CallId> {
        let worker = self
            .workers
            .get(app)
            .filter(|it| it.has_slot() && it.stranded == 0);
        let room = worker.map_or(0, |it| it.at_most.unwrap_or(u64::MAX) - it.load);
        let can_move = move |id: &CallId| {
            let task = self
                .tasks
                .get(id)
                .filter(|task| !task.attempts.has(app, Attempt::Declined));
            let source = task.and_then(|task| self.workers.get(task.worker()?));
            source.is_some_and(|it| it.presence == Presence::Reachable) && cx.caller.is_movable(*id)
        };
        self.stranded
            .iter()
            .copied()
            .filter(can_move)
            .take(usize::try_from(room).unwrap_or(usize::MAX))
    }

    /// Asks the workers that could take a stranded job, and keeps later work from taking their slots first.
    pub(super) fn seek_slots(&mut self, cx: &mut Context<'_>) {
        if !self.is_seeking {
            return;
        }
        let (mut asked, mut unasked) = (0, Vec::new());
        for app in self.workers.keys().cloned().collect::<Vec<_>>() {
            let is_wanted = self.movable_to(cx, &app).next().is_some();
            let Some(worker) = self.workers.get_mut(&app) else {
                continue;
            };
            if worker.vacancy.is_obsolete(cx, is_wanted) {
                worker.vacancy.forget(cx.io, &app);
            }
            asked += usize::from(matches!(worker.vacancy, Vacancy::Asked(_)));
            worker.is_held = matches!(worker.vacancy, Vacancy::Asked(_) | Vacancy::Expecting(..));
            if is_wanted && matches!(worker.vacancy, Vacancy::Unknown) {
                worker.is_held = true;
                unasked.push((worker.rank, app));
            }
        }
        unasked.sort_unstable();
        let more = (MAX_ASKED + self.shared.len()).saturating_sub(asked);
        for (_, app) in unasked.iter().take(more) {
            self.ask(cx.io, app, 0);
        }
        // Otherwise the later work would all go to the workers that are known to be full.
        let is_undecided = self.workers.values().any(|worker| worker.is_held);
        self.is_seeking = !self.stranded.is_empty();
        for worker in self.workers.values_mut() {
            worker.is_held |= is_undecided && worker.stranded > 0;
            self.is_seeking |= worker.vacancy.deadline().is_some();
        }
    }

    fn ask(&mut self, io: &mut Io, app: &AppId, slot_free_ms: u32) {
        let Some(worker) = self.workers.get_mut(app) else {
            return;
        };
        let payload = wire::encode(&Locate {
            name: self.name.clone(),
            keys: Vec::new(),
            slot_free_ms: Some(slot_free_ms),
        });
        let purpose = Purpose::Vacancy(self.id, app.clone());
        worker.vacancy = match io.call(purpose, app, wire::LOCATE, payload) {
            Ok(request) if slot_free_ms == 0 => Vacancy::Asked(request),
            Ok(request) => Vacancy::Full(request),
            Err(_) => Vacancy::Resting(io.after(PATIENCE)),
        };
        worker.is_held = matches!(worker.vacancy, Vacancy::Asked(_));
    }

    pub(in crate::dispatcher) fn handle_vacancy(
        &mut self,
        cx: &mut Context<'_>,
        app: &AppId,
        settlement: &Settlement,
    ) {
        let was_asked = self
            .workers
            .get(app)
            .is_some_and(|it| matches!(it.vacancy, Vacancy::Asked(_)));
        let vacancy = match lookup::read(settlement).map(|it| (it.free, it.is_accepting)) {
            Some((None, _)) => Vacancy::Untold,
            Some((Some(0), true)) if was_asked => {
                let oldest = self.movable_to(cx, app).next();
                let moves = oldest
                    .and_then(|id| self.tasks.get(&id))
                    .map_or(0, |task| usize::from(task.moves));
                return self.ask(cx.io, app, SLOT_FREE_MS[moves.min(SLOT_FREE_MS.len() - 1)]);
            }
            Some((Some(free @ 1..), true)) => {
                let calls: Vec<_> = self.movable_to(cx, app).take(free).collect();
                calls.iter().for_each(|id| cx.caller.reclaim(cx.io, *id));
                Vacancy::Expecting(calls, cx.io.after(PATIENCE))
            }
            Some(_) | None => Vacancy::Resting(cx.io.after(PATIENCE)),
        };
        if let Some(worker) = self.workers.get_mut(app) {
            worker.vacancy = vacancy;
        }
    }

    /// Sends a job that has come back to the worker that expects it. Without one, it waits at its original place in the order.
    pub(super) fn handle_reclaimed(&mut self, cx: &mut Context<'_>, id: CallId) {
        self.enqueue(cx, id);
        let Some(task) = self
            .tasks
            .get_mut(&id)
            .filter(|task| task.position != Position::Parked)
        else {
            return;
        };
        task.moves = task.moves.saturating_add(1);
        let target = self.workers.iter().find(|(_, worker)| {
            worker.has_slot()
                && matches!(&worker.vacancy, Vacancy::Expecting(calls, _) if calls.contains(&id))
        });
        if let Some(app) = target.map(|(app, _)| app.clone())
            && self.admits(cx.io, &app)
        {
            self.assign(cx, id, &app);
        }
    }
}
