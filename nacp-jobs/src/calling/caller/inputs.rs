//! The events and timers that an endpoint passes to its caller.

use std::time::{Duration, Instant};

use nacp_link::{Answer, Refused, RunningId, Undelivered};
use nacp_proto::{AppId, Payload, Text};

use super::call::{Acceptance, ProgressGap};
use super::holding::HoldNote;
use super::state::{Input, State, Streams};
use super::{Caller, MIN_WATCH, Note};
use crate::effect::{Effect, Outcome};
use crate::ids::{CallId, IdSet};
use crate::io::{Io, Timer};
use crate::wire::Status;

impl Caller {
    /// Returns whether a shutdown must wait for a worker to confirm a released job, or for a link to take confirmed signals.
    pub(crate) fn delays_shutdown(&self, io: &Io) -> bool {
        self.has_unconfirmed(io) || self.owes_signals(io)
    }

    /// Reports a call's first segment, after which no other worker can run it.
    pub(crate) fn handle_streams_begun(&mut self, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id) {
            call.streams = call.streams.max(Streams::Begun);
        }
    }

    /// Reports that a call's handler has succeeded, so that only its response is outstanding.
    pub(crate) fn handle_output_complete(&mut self, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id) {
            call.streams = Streams::Succeeded;
        }
    }

    /// Finishes a call with an error that has arisen in this app.
    pub(crate) fn fail(&mut self, io: &mut Io, id: CallId, error: Answer) {
        self.finish(io, id, Outcome::local_error(error));
    }

    /// Sends resubmissions and signals. The node's events must have been handled, so that no request is stale.
    pub(crate) fn advance(&mut self, io: &mut Io) {
        while let Some(worker) = self.due.pop_first() {
            self.send_ready(io, &worker);
            self.due.remove(&worker);
        }
    }

    pub(crate) fn handle_probe_due(&mut self, io: &mut Io, worker: &AppId) {
        let Some(calls) = self.by_worker.get_mut(worker) else {
            return;
        };
        io.set(&mut calls.probe, Timer::Probe(worker.clone()), None);
        self.due.insert(worker.clone());
        if io.node.link_state(worker).is_none() {
            // A link to an app behind a gateway opens with the first message. If this fails, the timer repeats.
            io.probe(worker);
        }
    }

    /// A caller that only waits sends nothing, so no ACK timeout would move it from a frozen hub to the standby.
    pub(crate) fn handle_watch_due(&mut self, io: &mut Io, hub: &AppId) {
        if let Some(calls) = self.by_worker.get_mut(hub) {
            let next = io.after(calls.watch_interval);
            io.set(&mut calls.watch, Timer::Watch(hub.clone()), Some(next));
            if io.is_online(hub) && !io.node.apps().is_receiving(io.now, hub) {
                io.probe(hub);
            }
        }
    }

    /// `outage` is the last connection error of a hold, if no app is online.
    pub(crate) fn handle_call_due(&mut self, io: &mut Io, id: CallId, outage: Option<Text>) {
        let Some(call) = self.calls.get(&id) else {
            return;
        };
        let has_passed = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= io.now);
        if has_passed(call.deadlines.timeout) {
            self.finish(io, id, call.outcome_at_deadline(outage));
        } else if has_passed(call.deadlines.away) {
            self.finish(io, id, Outcome::Unanswered(Undelivered::PeerGone));
        } else {
            // The call's only other deadline is the end of its backoff.
            self.apply(io, id, Input::Resubmit);
        }
    }

    pub(crate) fn handle_room(&mut self, app: &AppId) {
        if self.by_worker.contains_key(app) {
            self.due.insert(app.clone());
        }
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, app: &AppId) {
        for id in self
            .by_worker
            .get(app)
            .into_iter()
            .flat_map(|calls| calls.all.iter())
        {
            if let Some(call) = self.calls.get_mut(&id) {
                call.refresh(io, id);
            }
        }
        self.handle_room(app);
    }

    /// Ends the calls that name an app, because its name has passed to another principal.
    pub(crate) fn handle_replaced(&mut self, io: &mut Io, app: &AppId) {
        for id in self
            .by_worker
            .get(app)
            .map(|calls| calls.all.clone())
            .unwrap_or_default()
        {
            if self
                .calls
                .get(&id)
                .is_some_and(|call| !call.is_dispatched())
            {
                self.finish(io, id, Outcome::Unanswered(Undelivered::PeerGone));
            }
        }
        let calls = self.by_worker.get(app);
        for id in calls.map(|it| it.remainders.clone()).unwrap_or_default() {
            self.discard_remainder(io, id, Undelivered::PeerGone);
        }
    }

    pub(crate) fn handle_progress(
        &mut self,
        io: &mut Io,
        id: CallId,
        payload: Payload,
        missed: Option<u64>,
    ) {
        if let Some(call) = self.calls.get_mut(&id) {
            let follows_gap = call.progress_gap == ProgressGap::Unreported;
            if follows_gap {
                call.progress_gap = ProgressGap::Reported;
            }
            let missed = missed.filter(|_| !follows_gap);
            call.emit(
                io,
                Effect::Progress {
                    call: id,
                    payload,
                    missed,
                },
            );
        }
    }

    pub(crate) fn handle_part(
        &mut self,
        io: &mut Io,
        id: CallId,
        payload: Payload,
        receipt: RunningId,
    ) {
        let part = self
            .calls
            .get_mut(&id)
            .filter(|call| call.is_followed())
            .and_then(|call| {
                Some(call.parts.take(payload))
                    .filter(|part| !(part.is_repeat && call.submission.skips_repeats))
            });
        match part {
            Some(part) => io.emit(Effect::Part {
                call: id,
                part,
                receipt,
            }),
            None => io.respond(&receipt, Answer::ok(Payload::empty())),
        }
    }

    pub(crate) fn handle_status(&mut self, io: &mut Io, id: CallId, status: Status) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let was_movable = call.status.is_movable;
        call.status = status;
        call.note_created(io, id, call.status.is_created);
        if let Some(interval) = call.status.probe_ms
            && let Some(calls) = self.by_worker.get_mut(call.worker())
            && !calls.watch.is_set()
            && call.worker() != io.node.app_id()
        {
            calls.watch_interval = Duration::from_millis(interval.get().into()).max(MIN_WATCH);
            let (timer, at) = (
                Timer::Watch(call.worker().clone()),
                io.after(calls.watch_interval),
            );
            io.set(&mut calls.watch, timer, Some(at));
        }
        if let Some(next) = call.status.next_part {
            call.parts.seek(next);
        }
        if call.status.is_read_only {
            call.settle_abort(io, Err(Undelivered::Refused));
            call.abort = None;
        }
        if !call.status.is_accepted {
            call.refresh(io, id);
            if call.status.is_movable != was_movable {
                call.signals.is_held = false;
                self.note(id, Note::Queued);
                self.schedule(id);
            }
            self.abort_if_unwanted(io, id);
            return;
        }

        if call.abort.is_none() {
            call.left_behind.clear();
        }
        call.acceptance = Some(Box::new(Acceptance {
            app: call.worker().clone(),
            is_stored: call.status.is_stored,
            instance: call.instance,
            state: call.status.state(),
        }));
        if call.state == State::Accepted {
            return call.refresh(io, id);
        }
        self.note(id, Note::Accepted);
        self.apply(io, id, Input::Accept);
        self.end_if_redundant(io, id);
    }

    pub(crate) fn abort_unawaited(&mut self, io: &mut Io, id: CallId) {
        // The worker would report a second abort as a signal for no job.
        if let Some(call) = self
            .calls
            .get_mut(&id)
            .filter(|it| it.abort.is_none() && it.streams != Streams::Succeeded)
        {
            call.abort.get_or_insert_default();
            self.abort(io, id);
        }
    }

    pub(crate) fn handle_terminated(&mut self, io: &mut Io) {
        for id in IdSet::from_iter(self.calls.keys().copied()) {
            self.finish(io, id, Outcome::Unanswered(Undelivered::Terminated));
        }
        self.calls.clear();
        for id in IdSet::from_iter(self.remainders.keys().copied()) {
            self.discard_remainder(io, id, Undelivered::Terminated);
        }
    }

    pub(crate) fn poll_hold_note(&mut self) -> Option<(CallId, HoldNote)> {
        self.hold_notes.pop_front()
    }

    pub(crate) fn send_held(&mut self, io: &mut Io, id: CallId) -> Result<(), Refused> {
        if let Some(call) = self.calls.get_mut(&id).filter(|it| it.state == State::Held) {
            call.send(io, id)?;
            self.apply(io, id, Input::Send);
        }
        Ok(())
    }

    pub(crate) fn finish_held(&mut self, io: &mut Io, id: CallId, outcome: Outcome) {
        // The abort of a keyed job waits for the worker.
        let is_waiting = |state| matches!(state, State::Held | State::AwaitingWorker);
        if self.calls.get(&id).is_some_and(|it| is_waiting(it.state)) {
            self.finish(io, id, outcome);
        }
    }
}
