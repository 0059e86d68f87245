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
use crate::membership::Membership;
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
            Self::Unknown | Self::Asked(_) | Self::Full(..) | Self::Untold => None,
        }
    }

    pub(super) fn forget(&mut self, io: &mut Io, app: &AppId) {
        match std::mem::take(self) {
            Self::Asked(request) => io.abandon(app, &request),
            Self::Full(request, _) => io.abandon_call(app, &request),
            Self::Unknown | Self::Expecting(..) | Self::Resting(_) | Self::Untold => {}
        }
    }

    fn is_obsolete(&self, cx: &Context<'_>, is_wanted: bool) -> bool {
        match self {
            Self::Asked(_) | Self::Full(..) => !is_wanted,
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
        self.stranded > 0 || matches!(self.vacancy, Vacancy::Full(..))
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

    /// Returns the jobs that could move to a worker, oldest first, each with how long a slot must have been free for it.
    fn movable_to(&self, cx: &Context<'_>, app: &AppId) -> impl Iterator<Item = (CallId, u32)> {
        let has_room = self.room_at(app) > 0;
        let candidates = self.stranded.iter().take_while(move |_| has_room);
        candidates.filter_map(move |id| {
            let task = self.tasks.get(&id)?;
            let source = self.workers.get(task.worker()?)?;
            let can_move = !task.attempts.has(app, Attempt::Declined)
                && source.presence == Presence::Reachable
                && cx.caller.is_movable(id);
            let moves = usize::from(task.moves).min(SLOT_FREE_MS.len() - 1);
            can_move.then_some((id, SLOT_FREE_MS[moves]))
        })
    }

    /// Returns how many stranded jobs a worker may be sent.
    fn room_at(&self, app: &AppId) -> usize {
        let worker = self
            .workers
            .get(app)
            .filter(|it| it.has_slot() && it.stranded == 0);
        let room = worker.map_or(0, |it| it.at_most.unwrap_or(u64::MAX) - it.load);
        usize::try_from(room).unwrap_or(usize::MAX)
    }

    /// Returns how long a slot of a worker must have been free before any job moves to it.
    fn shortest_wait(&self, cx: &Context<'_>, app: &AppId) -> Option<u32> {
        let mut waits = self.movable_to(cx, app).map(|(_, ms)| ms);
        let mut shortest = waits.next()?;
        // A long queue is scanned only up to its first job that has never moved.
        while shortest > SLOT_FREE_MS[0]
            && let Some(ms) = waits.next()
        {
            shortest = shortest.min(ms);
        }
        Some(shortest)
    }

    /// Asks the workers that could take a stranded job, and keeps later work from taking their slots first.
    pub(super) fn seek_slots(&mut self, cx: &mut Context<'_>) {
        if !self.is_seeking {
            return;
        }
        let (mut asked, mut unasked) = (0, Vec::new());
        for app in self.workers.keys().cloned().collect::<Vec<_>>() {
            let wait = self.shortest_wait(cx, &app);
            let is_wanted = wait.is_some();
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
            } else if let Vacancy::Full(_, asked_ms) = worker.vacancy
                && let Some(ms) = wait.filter(|ms| *ms < asked_ms)
            {
                worker.vacancy.forget(cx.io, &app);
                self.ask(cx.io, &app, ms);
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
            Ok(request) => Vacancy::Full(request, slot_free_ms),
            Err(_) => Vacancy::Resting(io.after(PATIENCE)),
        };
        worker.is_held = matches!(worker.vacancy, Vacancy::Asked(_));
    }

    pub(in crate::calling::dispatcher) fn handle_vacancy(
        &mut self,
        cx: &mut Context<'_>,
        app: &AppId,
        settlement: &Settlement,
    ) {
        let free_ms = match self.workers.get(app).map(|it| &it.vacancy) {
            Some(Vacancy::Full(_, ms)) => Some(*ms),
            _ => None,
        };
        let vacancy = match lookup::read(settlement).map(|it| (it.free, it.is_accepting)) {
            Some((None, _)) => Vacancy::Untold,
            Some((Some(free), true)) if free > 0 || free_ms.is_none() => {
                let calls: Vec<_> = self
                    .movable_to(cx, app)
                    .filter(|(_, ms)| free_ms.is_none_or(|free_ms| *ms <= free_ms))
                    .map(|(id, _)| id)
                    .take(free.min(self.room_at(app)))
                    .collect();
                if calls.is_empty()
                    && let Some(ms) = self.shortest_wait(cx, app)
                {
                    return self.ask(cx.io, app, ms);
                }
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
