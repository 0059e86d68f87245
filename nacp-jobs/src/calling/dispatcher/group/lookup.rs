//! Asking the workers for a key before starting it (specification, 15.5.3).

use std::ops::Bound;

use nacp_link::Settlement;
use nacp_proto::{AppId, RequestKind};

use super::candidate::{Lookup, Presence};
use super::task::Attempt;
use super::{BACKOFF, Context, Group};
use crate::failure::Failure;
use crate::io::{Io, Purpose, backoff, result_of};
use crate::wire::{self, Holding, Locate, Located};

impl Group {
    /// Returns the last ticket that every worker which may hold a key has answered.
    pub(super) fn located(&self, cx: &Context<'_>) -> u64 {
        if self.tickets.is_empty() || cx.io.now < self.settled_at(cx) {
            return 0;
        }
        let awaited = self.workers.values().filter(|worker| worker.is_awaited());
        awaited
            .map(|worker| worker.located)
            .min()
            .unwrap_or(u64::MAX)
    }

    pub(super) fn restart_lookups(&mut self) {
        for worker in self
            .workers
            .values_mut()
            .filter(|worker| worker.presence == Presence::Reachable)
        {
            worker.located = 0;
            if let Some(lookup) = &mut worker.lookup {
                lookup.tickets.clear();
            }
        }
    }

    pub(super) fn send_lookups(&mut self, cx: &mut Context<'_>) {
        let has_waiting = self.waiting() > 0;
        for (app, worker) in self.workers.iter_mut() {
            if worker.presence != Presence::Reachable
                || worker.lookup.is_some()
                || worker.retry_at.is_some()
            {
                continue;
            }
            let unasked = self
                .tickets
                .range((Bound::Excluded(worker.located), Bound::Unbounded));
            let unasked = unasked
                .filter_map(|(ticket, id)| Some((*ticket, self.tasks.get(id)?.key.clone()?)));
            let (tickets, keys): (Vec<_>, Vec<_>) = unasked.take(wire::MAX_LOCATE).unzip();
            // A lookup without keys finds out whether a worker has recovered.
            let is_probe = has_waiting
                && self.kind == RequestKind::Event
                && (worker.is_unavailable || worker.is_silent);
            if keys.is_empty() && !is_probe {
                worker.asked_at = None;
                continue;
            }
            worker.asked_at.get_or_insert(cx.io.now);
            let payload = wire::encode(&Locate {
                name: self.name.clone(),
                keys,
                slot_free_ms: None,
            });
            match cx.io.call(
                Purpose::Locate(self.id, app.clone()),
                app,
                wire::LOCATE,
                payload,
            ) {
                Ok(request) => worker.lookup = Some(Lookup { request, tickets }),
                Err(_) => worker.retry_at = Some(cx.io.after(BACKOFF.0)),
            }
        }
    }

    pub(in crate::calling::dispatcher) fn handle_located(
        &mut self,
        cx: &mut Context<'_>,
        app: &AppId,
        settlement: &Settlement,
    ) {
        // If no worker was responding, the fault was probably on this side.
        if self.workers.len() > 1 && self.workers.values().all(|worker| !worker.is_awaited()) {
            self.watching_since = cx.io.now;
        }
        let Some(worker) = self.workers.get_mut(app) else {
            return;
        };
        let Some(lookup) = worker.lookup.take() else {
            return;
        };
        let Some(located) = read(settlement) else {
            return worker.retry_at = Some(cx.io.after(backoff(&mut worker.refusals, BACKOFF)));
        };
        self.is_unbalanced |= worker.is_silent || worker.is_unavailable == located.is_accepting;
        (worker.asked_at, worker.is_silent, worker.is_unavailable) =
            (None, false, !located.is_accepting);
        worker.located = lookup.tickets.last().copied().unwrap_or(worker.located);
        if !located.is_accepting && lookup.tickets.is_empty() {
            worker.retry_at = Some(cx.io.after(PROBE_INTERVAL));
        }
        for (ticket, holding) in lookup.tickets.into_iter().zip(located.jobs) {
            self.note_holder(cx, ticket, app, holding);
        }
    }

    fn note_holder(
        &mut self,
        cx: &Context<'_>,
        ticket: u64,
        app: &AppId,
        holding: Holding,
    ) -> Option<()> {
        let id = *self.tickets.get(&ticket)?;
        let key = self.job_key(self.tasks.get(&id)?.key.as_ref()?);
        let task = self.tasks.get_mut(&id)?;
        let has_job = match holding {
            Holding::Succeeded => true,
            Holding::Active => !cx.superseded.contains(app, &key),
            Holding::Ended if !task.attempts.has(app, Attempt::Declined) => false,
            Holding::Ended | Holding::Unknown => {
                task.holder.take_if(|(holder, _)| holder == app)?;
                self.place(id);
                return None;
            }
        };
        if has_job
            || task
                .holder
                .as_ref()
                .is_none_or(|(holder, _)| holder == app || !self.workers.contains_key(holder))
        {
            task.holder = Some((app.clone(), has_job));
            self.place(id);
        }
        Some(())
    }

    pub(super) fn mark_unavailable(&mut self, io: &Io, app: &AppId) {
        if let Some(worker) = self
            .workers
            .get_mut(app)
            .filter(|worker| worker.retry_at.is_none() || !worker.is_unavailable)
        {
            worker.retry_at = Some(io.after(backoff(&mut worker.refusals, BACKOFF)));
            self.is_unbalanced |= !std::mem::replace(&mut worker.is_unavailable, true);
        }
    }
}

/// The interval at which a draining or unhealthy worker is checked while work waits. New keys wait for it at most so long.
const PROBE_INTERVAL: std::time::Duration = std::time::Duration::from_millis(250);

/// Returns `None` if the lookup is to be repeated. A worker that does not know the request holds no key.
pub(super) fn read(settlement: &Settlement) -> Option<Located> {
    let Settlement::Answered(answered) = settlement else {
        return None;
    };
    let located = result_of(settlement).and_then(|payload| payload.decode().ok());
    located.or_else(|| {
        let is_overloaded = Failure::read(&answered.response.payload).is_unavailable;
        (!is_overloaded).then(|| Located {
            is_accepting: true,
            ..Located::default()
        })
    })
}
