//! The jobs that this app has submitted (specification, 15.3).

mod balancing;
mod call;
mod evidence;
mod holding;
mod inputs;
mod parts;
mod release;
mod remainder;
mod settling;
mod signals;
mod state;

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{Answer, Refused, Token, Undelivered};
use nacp_proto::{AppId, RequestKind, Signal};

use super::submission::Submission;
use crate::decision::{Routing, is_transient};
use crate::effect::{Effect, Outcome};
use crate::failure;
use crate::ids::{CallId, IdSet};
use crate::io::{Alarm, Io, PROBE, Timer, backoff};
use crate::wire::Status;
use call::{Call, ProgressGap};
pub(crate) use holding::HoldNote;
use release::{Detached, Loss};
use remainder::Remainder;
use state::{Handle, Input, Stage, State, Streams};

/// The shortest interval at which a hub may ask to be probed.
const MIN_WATCH: Duration = Duration::from_secs(1);

/// How long the abort of a job that was given up waits for the worker, unless the grace period is longer.
const LATE_ABORT: Duration = Duration::from_secs(120);

fn late_abort_deadline(io: &Io) -> Instant {
    io.after(LATE_ABORT.max(io.node.config().waits().reconnect_grace))
}

/// What the dispatcher must know about one of its calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Note {
    Accepted,
    /// The call is unassigned again, because the worker takes no work.
    Unavailable,
    /// The call is unassigned again, because the handler declined it.
    Declined,
    /// The call has entered or left the queue of a worker that would give it back.
    Queued,
    /// The call is unassigned again, because its worker has given it back.
    Reclaimed,
    /// The call is unassigned again, because its worker no longer has the job.
    Expired,
    /// The request has ended and may have run. A keyed call waits for the same worker, and another is unassigned.
    Lost {
        reason: Undelivered,
        was_queued: bool,
    },
    /// An unassigned keyed call has been aborted.
    Aborted,
    /// An assigned keyed call has been aborted, and its worker does not know yet.
    Aborting,
    Finished {
        is_answered: bool,
    },
}

/// The calls to one worker.
#[derive(Debug, Default)]
struct WorkerCalls {
    all: IdSet<CallId>,
    /// Those with a request or signals to send.
    ready: IdSet<CallId>,
    /// The finished calls that have a remainder for it.
    remainders: IdSet<CallId>,
    probe: Alarm,
    probes: u32,
    /// When to check next that a hub is not frozen, and at what interval.
    watch: Alarm,
    watch_interval: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct Caller {
    calls: HashMap<CallId, Box<Call>>,
    remainders: HashMap<CallId, Box<Remainder>>,
    by_worker: HashMap<AppId, WorkerCalls>,
    due: BTreeSet<AppId>,
    notes: VecDeque<(CallId, Note)>,
    hold_notes: VecDeque<(CallId, HoldNote)>,
    /// The losses that have been reported to the driver, until it reads them or releases their calls.
    unread: HashMap<CallId, Loss>,
    /// How many losses have been logged.
    lost: u64,
    detached: Detached,
}

impl Caller {
    pub(crate) fn submit(
        &mut self,
        io: &mut Io,
        submission: &Submission,
        routing: Routing,
    ) -> Result<CallId, Refused> {
        let (id, mut call) = (
            CallId(io.next_id()),
            Call::new(io, submission.clone(), routing),
        );
        call.send(io, id)?;
        self.calls.insert(id, Box::new(call));
        self.apply(io, id, Input::Send);
        Ok(id)
    }

    /// Creates a keyed call that is sent once its worker is online and has capacity.
    pub(crate) fn submit_when_online(&mut self, io: &mut Io, submission: Submission) -> CallId {
        let (id, call) = (
            CallId(io.next_id()),
            Call::new(io, submission, Routing::Named),
        );
        self.calls.insert(id, Box::new(call));
        self.apply(io, id, Input::Resubmit);
        id
    }

    /// Creates a call that fails at once, without being sent.
    pub(crate) fn refuse(
        &mut self,
        io: &mut Io,
        submission: Submission,
        refusal: Answer,
    ) -> CallId {
        let (id, call) = (
            CallId(io.next_id()),
            Call::new(io, submission, Routing::Named),
        );
        self.calls.insert(id, Box::new(call));
        self.finish(io, id, Outcome::local_error(refusal));
        id
    }

    /// Creates a call that waits at the dispatcher.
    pub(crate) fn create(&mut self, io: &mut Io, submission: Submission, place: u64) -> CallId {
        let (id, mut call) = (
            CallId(io.next_id()),
            Call::new(io, submission, Routing::Any),
        );
        call.status.place = Some(place);
        call.refresh(io, id);
        self.calls.insert(id, Box::new(call));
        id
    }

    pub(crate) fn assign(
        &mut self,
        io: &mut Io,
        id: CallId,
        worker: &AppId,
    ) -> Result<(), Refused> {
        let call = self
            .calls
            .get_mut(&id)
            .filter(|call| call.state == State::Unassigned);
        let call = call.ok_or(Undelivered::Discarded)?;
        call.submission.request.to = worker.clone();
        // The form of a resubmission depends on the worker's version, which only an online link knows.
        if call.mode(io).is_some() {
            self.apply(io, id, Input::Resubmit);
        } else {
            call.send(io, id)?;
            self.apply(io, id, Input::Send);
        }
        Ok(())
    }

    /// Unassigns a call if no request for it has ever been transmitted to its worker.
    pub(crate) fn withdraw(&mut self, io: &mut Io, id: CallId) -> bool {
        let call = self.calls.get_mut(&id);
        let is_first = |call: &Call| {
            !call.has_key() || call.first.as_ref() == call.request.as_ref().map(|(id, _)| id)
        };
        let is_withdrawn = call.is_some_and(|call| is_first(call) && call.withdraw(io));
        if is_withdrawn {
            self.apply(io, id, Input::Recall);
        }
        is_withdrawn
    }

    /// Unassigns a call for failover. Returns whether a request was outstanding.
    pub(crate) fn recall(&mut self, io: &mut Io, id: CallId) -> bool {
        let Some(call) = self.calls.get_mut(&id) else {
            return false;
        };
        if call.first.is_some() {
            call.leave_behind(call.worker().clone());
        }
        if let Some((request, _)) = &call.request
            && !call.has_key()
            && call.submission.request.kind == RequestKind::Event
        {
            // It waits in the backlog. If the link is dropped instead, that cancels the run.
            let _ = io
                .node
                .signal(io.now, call.worker(), request, &Signal::Abort, None);
        }
        let had_request = call.state.has_request();
        self.apply(io, id, Input::Recall);
        had_request
    }

    /// Notes that the worker whose job an unassigned call was about to join has been given up.
    pub(crate) fn leave_behind(&mut self, id: CallId, worker: &AppId) {
        if let Some(call) = self.calls.get_mut(&id) {
            call.leave_behind(worker.clone());
        }
    }

    pub(crate) fn has_notes(&self) -> bool {
        !self.notes.is_empty() || !self.hold_notes.is_empty()
    }

    pub(crate) fn poll_note(&mut self) -> Option<(CallId, Note)> {
        self.notes.pop_front()
    }

    /// The only place where a call's state changes.
    fn apply(&mut self, io: &mut Io, id: CallId, input: Input) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let Some(to) = call.state.on(input) else {
            return;
        };
        let from = std::mem::replace(&mut call.state, to);
        if from == State::Backoff {
            call.deadlines.backoff = None;
        }
        if from.has_request() && !to.has_request() {
            if let Some(request) = call.request.take() {
                io.abandon_call(call.worker(), &request);
                call.progress_gap = ProgressGap::Unreported;
            }
            call.signals.orphan(io);
        }
        let worker = call.worker().clone();
        if to == State::Unassigned {
            call.status = Status {
                place: Some(1),
                ..Status::default()
            };
        }
        call.refresh(io, id);
        if to.has_worker() {
            self.by_worker.entry(worker).or_default().all.insert(id);
            self.schedule(id);
        } else if from.has_worker() {
            self.leave_worker(io, &worker, id);
        }
    }

    fn leave_worker(&mut self, io: &mut Io, worker: &AppId, id: CallId) {
        if let Some(calls) = self.by_worker.get_mut(worker) {
            calls.all.remove(&id);
            calls.ready.remove(&id);
        }
        self.forget_if_unused(io, worker);
    }

    fn forget_if_unused(&mut self, io: &mut Io, worker: &AppId) {
        let Some(calls) = self.by_worker.get_mut(worker) else {
            return;
        };
        if calls.all.is_empty() && calls.remainders.is_empty() {
            io.set(&mut calls.probe, Timer::Probe(worker.clone()), None);
            io.set(&mut calls.watch, Timer::Watch(worker.clone()), None);
            self.by_worker.remove(worker);
        }
    }

    /// Has the next [`advance`](Self::advance) send what a call has waiting.
    fn schedule(&mut self, id: CallId) {
        if let Some(call) = self.calls.get(&id)
            && (call.state == State::AwaitingWorker
                || (call.state.has_request() && call.signals.has_waiting()))
            && let Some(calls) = self.by_worker.get_mut(call.worker())
        {
            calls.ready.insert(id);
            self.due.insert(call.worker().clone());
        }
    }

    fn send_ready(&mut self, io: &mut Io, worker: &AppId) {
        match self.send_remainders(io, worker) {
            Ok(()) => {}
            Err(Refused::Full) => return,
            Err(Refused::Undelivered(_)) => return self.arm_probe(io, worker),
        }
        while let Some(id) = self
            .by_worker
            .get(worker)
            .and_then(|calls| calls.ready.first())
        {
            match self.send(io, id) {
                Ok(()) => {}
                Err(Refused::Full) => return,
                Err(Refused::Undelivered(reason)) if is_transient(reason) => {
                    return self.arm_probe(io, worker);
                }
                Err(Refused::Undelivered(reason)) => {
                    self.finish(io, id, Outcome::Unanswered(reason))
                }
            }
            if let Some(calls) = self.by_worker.get_mut(worker) {
                calls.ready.remove(&id);
                calls.probes = 0;
            }
        }
    }

    fn send(&mut self, io: &mut Io, id: CallId) -> Result<(), Refused> {
        let call = self.calls.get_mut(&id).ok_or(Undelivered::Discarded)?;
        let is_due = call.state == State::AwaitingWorker;
        if is_due && !call.has_key() && call.is_dispatched() && !io.is_online(call.worker()) {
            // Nothing ties this retry to the worker of the last attempt.
            self.note(id, Note::Unavailable);
            self.apply(io, id, Input::Recall);
            return Ok(());
        } else if is_due && call.has_lost_permitted_worker(io) {
            self.note(id, Note::Unavailable);
            self.recall(io, id);
            return Ok(());
        } else if is_due && !call.has_key() {
            // Without a key a retry waits in the link's backlog, and ends with the link.
            match call.send(io, id) {
                Err(Refused::Undelivered(reason)) => {
                    self.settle_refused(io, id, reason);
                    return Ok(());
                }
                sent => sent?,
            }
        } else if !io.is_online(call.worker()) {
            return Err(Undelivered::NoRoute.into());
        } else if !is_due {
            let (to, request) = (&call.submission.request.to, call.request.as_ref());
            return request.map_or(Ok(()), |(request, _)| {
                call.signals.send(io, id, to, request)
            });
        } else if call.abort.is_some() && !io.is_native(call.worker()) {
            // A worker that ignores keys has nothing to join.
            self.finish(io, id, Outcome::local_error(failure::aborted()));
        } else {
            call.send(io, id)?;
        }
        self.apply(io, id, Input::Send);
        let has_signals = self
            .calls
            .get(&id)
            .is_some_and(|call| call.signals.has_waiting());
        if has_signals {
            self.send(io, id)
        } else {
            Ok(())
        }
    }

    fn arm_probe(&mut self, io: &mut Io, worker: &AppId) {
        if let Some(calls) = self
            .by_worker
            .get_mut(worker)
            .filter(|calls| !calls.probe.is_set())
        {
            let at = io.after(backoff(&mut calls.probes, PROBE));
            io.set(&mut calls.probe, Timer::Probe(worker.clone()), Some(at));
        }
    }

    fn note(&mut self, id: CallId, note: Note) {
        if self.calls.get(&id).is_some_and(|call| call.is_dispatched()) {
            self.notes.push_back((id, note));
        }
    }

    /// Returns `false` if the call has finished and left no remainder, in which case the token does not settle.
    pub(crate) fn signal(&mut self, io: &mut Io, id: CallId, signal: Signal, token: Token) -> bool {
        let Some(call) = self
            .calls
            .get_mut(&id)
            .filter(|call| call.streams != Streams::Succeeded)
        else {
            return self.signal_late(io, id, signal, token);
        };
        if call.status.is_read_only {
            io.settle(token, Err(Undelivered::Refused));
        } else if signal == Signal::Abort {
            call.abort.get_or_insert_default().push(token);
            self.abort(io, id);
        } else if call.stage == Stage::Reported {
            return self.signal_late(io, id, signal, token);
        } else {
            call.signals.push(io, signal, Some(token));
            self.schedule(id);
        }
        true
    }

    fn abort(&mut self, io: &mut Io, id: CallId) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let is_assigned =
            call.has_key() && !matches!(call.state, State::Unassigned | State::Finished);
        if call.state.has_request() && !call.withdraw(io) {
            call.signals.push(io, Signal::Abort, None);
            call.refresh(io, id);
            self.schedule(id);
        } else if !call.has_key() {
            self.finish(io, id, Outcome::local_error(failure::aborted()));
        } else if call.state == State::Unassigned {
            self.note(id, Note::Aborted);
        } else if call.state == State::Finished {
            if let Some(worker) = call.left_behind.last() {
                call.submission.request.to = worker.clone();
            }
            (call.deadlines.timeout, call.deadlines.away) = (Some(late_abort_deadline(io)), None);
            self.apply(io, id, Input::Reopen);
        } else {
            self.apply(io, id, Input::Resubmit);
        }
        if is_assigned {
            self.note(id, Note::Aborting);
        }
    }

    pub(crate) fn has_succeeded(&self, id: CallId) -> bool {
        self.calls
            .get(&id)
            .is_some_and(|call| call.streams == Streams::Succeeded)
    }

    pub(crate) fn is_aborted(&self, id: CallId) -> bool {
        self.calls.get(&id).is_some_and(|call| call.abort.is_some())
    }

    /// Returns whether a call's key would not keep a second request from repeating its work.
    pub(crate) fn is_key_ignored(&self, id: CallId) -> bool {
        let call = self.calls.get(&id);
        call.is_some_and(|call| call.state.has_request() && call.is_key_ignored())
    }

    pub(crate) fn cancel_signal(&mut self, io: &mut Io, id: CallId, token: Token) {
        if let Some(call) = self.calls.get_mut(&id) {
            call.signals.cancel(io, token);
            if let Some(tokens) = &mut call.abort {
                tokens.retain(|waiting| *waiting != token);
            }
        }
        if let Some(remainder) = self.remainders.get_mut(&id) {
            remainder.signals.cancel(io, token);
            self.remove_if_delivered(io, id);
        }
    }

    pub(crate) fn finish(&mut self, io: &mut Io, id: CallId, mut outcome: Outcome) {
        // That outcome promises that the job has not started.
        if matches!(outcome, Outcome::Unreachable(_))
            && self.calls.get(&id).is_some_and(|it| it.is_in_doubt)
        {
            outcome = Outcome::Unanswered(Undelivered::Timeout);
        }
        let failure = match outcome {
            Outcome::Response { .. } => None,
            Outcome::Unanswered(reason) => Some(reason),
            Outcome::TimedOutAfterRefusal(_) => Some(Undelivered::Timeout),
            Outcome::NoWorker => Some(Undelivered::NoRoute),
            Outcome::Unreachable(_) => Some(Undelivered::Unreachable),
        };
        self.note(
            id,
            Note::Finished {
                is_answered: failure.is_none(),
            },
        );
        self.note_loss(id, &outcome);
        if let Some(call) = self.calls.get(&id)
            && let Some((request, _)) = &call.request
            && !io.node.calling().withdraw(io.now, call.worker(), request)
        {
            self.leave_request(io, id, request.clone());
        }
        self.apply(io, id, Input::Finish);
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        self.detached.remove(id, call);
        if call.stage == Stage::Open(Routing::Held) {
            self.hold_notes.push_back((id, HoldNote::Finished));
        }
        call.signals
            .fail(io, failure.unwrap_or(Undelivered::Discarded));
        // A refused request has not reached the job.
        let is_refused = matches!(&outcome, Outcome::Response { outcome, is_joined: None, .. } if call.has_key() && is_refusal(outcome));
        call.settle_abort(
            io,
            failure
                .or_else(|| is_refused.then_some(Undelivered::Refused))
                .map_or(Ok(()), Err),
        );
        if let Outcome::Response { is_joined, .. } = outcome {
            // A resubmission may have joined the job of its own first request.
            let is_known = |is_joined: &bool| !is_joined || call.form.mode().is_none();
            call.note_created(io, id, is_joined.filter(is_known).map(|joined| !joined));
        }
        let outcome = call.explain(&io.node, outcome);
        call.emit(io, Effect::Finished { call: id, outcome });
        call.stage = Stage::Reported;
        // A keyed job that was given up may still run, so its handle can still abort it.
        let is_pending = call.abort.is_some() && !call.left_behind.is_empty();
        let may_run = is_pending || (failure.is_some() && call.first.is_some());
        if !may_run || !call.has_key() || call.handle >= Handle::Released {
            self.calls.remove(&id);
        }
    }
}

fn is_refusal(outcome: &nacp_proto::Outcome) -> bool {
    matches!(outcome, nacp_proto::Outcome::NotOk { why: Some(why) } if matches!(why.as_str(), "forbidden" | "key-in-use"))
}
