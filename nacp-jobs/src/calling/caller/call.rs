//! One submitted job, and the request that is next for it (specification, 15.3.8).

use std::time::Instant;

use nacp_link::{Answer, OPEN_STREAMS, Refused, Request, Token, Undelivered};
use nacp_proto::{AppId, Instance, MessageId, Payload, Signal};

use super::parts::PartCursor;
use super::signals::Signals;
use super::state::{Handle, Stage, State, Streams};
use crate::calling::submission::Submission;
use crate::decision::{Repeat, Routing};
use crate::effect::Effect;
use crate::ids::CallId;
use crate::io::{Alarm, Io, Outstanding, Purpose, Timer};
use crate::wire::relay::{RELAY, Relayed};
use crate::wire::status::JobState;
use crate::wire::{self, Mode, Resubmit, Status, Submit};

/// The worker that has accepted the current submission.
#[derive(Debug)]
pub(super) struct Acceptance {
    pub(super) app: AppId,
    /// Whether the job outlives the instance.
    pub(super) is_stored: bool,
    pub(super) instance: Option<Instance>,
    /// What it last reported, which stands until a resubmission has a status of its own.
    pub(super) state: JobState,
}

/// The workers that have refused a dispatched call, and the last refusal.
#[derive(Debug)]
pub(super) struct Refusals {
    pub(super) last: Answer,
    pub(super) workers: Vec<AppId>,
}

/// The form of the present request, or of the next while there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// It has no mark so far.
    Own,
    /// It is marked as a resubmission.
    Marked(Mode),
    /// The worker has not understood the last mark, so this request must do without.
    Unmarked,
}

impl Form {
    pub(super) const fn mode(self) -> Option<Mode> {
        match self {
            Self::Marked(mode) => Some(mode),
            Self::Own | Self::Unmarked => None,
        }
    }
}

/// Whether an unknown number of progress updates has been lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProgressGap {
    None,
    /// The next update says so.
    Unreported,
    Reported,
}

#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// The end of the submission's limit.
    pub(super) timeout: Option<Instant>,
    /// The end of `max_away`, while the worker is unreachable.
    pub(super) away: Option<Instant>,
    pub(super) backoff: Option<Instant>,
    alarm: Alarm,
}

#[derive(Debug)]
pub(super) struct Call {
    pub(super) state: State,
    pub(super) stage: Stage,
    pub(super) handle: Handle,
    pub(super) streams: Streams,
    /// Its `to` is the current worker, and its `retries` are those that remain.
    pub(super) submission: Submission,
    pub(super) repeat: Repeat,
    pub(super) deadlines: Deadlines,
    since: Instant,

    // The present request.
    pub(super) request: Option<Outstanding>,
    pub(super) form: Form,
    pub(super) status: Status,
    /// Whether the worker was native, and its instance, when it was last online. The node may have dropped the link by the time
    /// its last messages are handled.
    pub(super) is_native: bool,
    pub(super) instance: Option<Instance>,
    /// Whether a foreign app has been online as the worker since the request was made.
    has_met_foreign: bool,

    // What the earlier requests have left.
    /// The first request that may have started the job.
    pub(super) first: Option<MessageId>,
    pub(super) retry: u32,
    pub(super) acceptance: Option<Box<Acceptance>>,
    /// Whether a request that was refused as unavailable or unknown may have started all the same, as at an earlier instance.
    pub(super) is_in_doubt: bool,
    /// Whether a worker has reported the job as expired, so that no other may start it.
    pub(super) has_expired: bool,
    /// The workers that may still run the job, although the call has left them and no other has taken it over.
    pub(super) left_behind: Vec<AppId>,
    pub(super) refusals: Option<Box<Refusals>>,

    // What passes between the application and the job.
    pub(super) signals: Signals,
    /// Set for good by an abort, with the tokens that wait for it to take effect.
    pub(super) abort: Option<Vec<Token>>,
    pub(super) parts: PartCursor,
    pub(super) progress_gap: ProgressGap,
    pub(super) is_created: Option<bool>,
    /// The status and acceptance as last reported to the driver.
    shown: (JobState, bool),
}

impl Call {
    pub(super) fn new(io: &Io, mut submission: Submission, routing: Routing) -> Self {
        submission.login = Some(submission.login_or_current(&io.node));
        let request = &submission.request;
        Self {
            state: State::Unassigned,
            stage: Stage::Open(routing),
            handle: Handle::Kept,
            streams: Streams::NotBegun,
            repeat: match request.key {
                Some(_) => Repeat::Keyed,
                None if submission.is_idempotent => Repeat::Idempotent,
                None => Repeat::Unsafe,
            },
            deadlines: Deadlines {
                timeout: request.limit.and_then(|limit| io.now.checked_add(limit)),
                ..Deadlines::default()
            },
            since: io.now,
            submission,
            request: None,
            form: Form::Own,
            status: Status::default(),
            is_native: false,
            has_met_foreign: false,
            instance: None,
            first: None,
            retry: 0,
            acceptance: None,
            is_in_doubt: false,
            has_expired: false,
            left_behind: Vec::new(),
            refusals: None,
            signals: Signals::default(),
            abort: None,
            parts: PartCursor::default(),
            progress_gap: ProgressGap::None,
            is_created: None,
            shown: (JobState::Runs, false),
        }
    }

    pub(super) fn is_dispatched(&self) -> bool {
        self.stage == Stage::Open(Routing::Any)
    }

    /// Returns whether the id of the worker that the dispatcher has chosen has passed to a user that must not get the job.
    pub(super) fn has_lost_permitted_worker(&self, io: &mut Io) -> bool {
        let Request { to, target, .. } = &self.submission.request;
        self.is_dispatched() && io.is_online(to) && !io.may_offer(to, target)
    }

    /// Returns whether the link must not replay the request to another instance of the worker, under any overflow policy.
    pub(super) fn is_at_most_once(&self) -> bool {
        self.is_dispatched() && self.repeat == Repeat::Unsafe
    }

    /// Returns whether the key does not make it safe to repeat the present request, because a foreign worker ignores keys
    /// (specification, 15.3.9). A join or an abort starts nothing.
    pub(super) fn is_key_ignored(&self) -> bool {
        self.has_met_foreign
            && self.has_key()
            && !self.submission.is_idempotent
            && !self.submission.is_join()
            && self.abort.is_none()
    }

    pub(super) const fn worker(&self) -> &AppId {
        &self.submission.request.to
    }

    pub(super) const fn has_key(&self) -> bool {
        self.submission.request.key.is_some()
    }

    /// Returns the mode of the next request, or `None` if it is the user's own.
    pub(super) fn mode(&self, io: &Io) -> Option<Mode> {
        if !self.has_key() || self.submission.is_join() {
            return None;
        }
        let is_known = self.acceptance.as_ref().is_some_and(|it| {
            let is_same_instance = it.instance.is_some() && io.instance(&it.app) == it.instance;
            it.app == *self.worker() && (it.is_stored || is_same_instance)
        });
        Some(match self.retry {
            _ if self.abort.is_some() => Mode::Abort,
            _ if self.first.is_none() => return None,
            _ if is_known || self.has_expired => Mode::Join,
            0 => Mode::Reattach,
            _ if self.submission.resumes => Mode::Resume,
            _ => Mode::Retry,
        })
    }

    /// Hands the next request to the node.
    pub(super) fn send(&mut self, io: &mut Io, id: CallId) -> Result<(), Refused> {
        let mut request = Request {
            limit: self
                .deadlines
                .timeout
                .map(|deadline| deadline.saturating_duration_since(io.now)),
            ..self.submission.request.clone()
        };
        let mode = self.mode(io);
        // A job with options has no other form, since a peer would run it without them.
        let may_mark = self.submission.needs_hub() || io.is_native(&request.to);
        if self.form != Form::Unmarked {
            self.form = mode.filter(|_| may_mark).map_or(Form::Own, Form::Marked);
        }
        if self.submission.has_streams {
            request.target = OPEN_STREAMS.into();
        } else if let Some(relayed) = &self.submission.relayed {
            // The client's own mode stands until the hub has accepted the job, and an abort always does.
            let mode = match (relayed.mode, mode) {
                (own @ Some(_), None | Some(Mode::Reattach)) | (own @ Some(Mode::Abort), _) => own,
                (_, mode) => mode,
            };
            let relayed = wire::encode(&Relayed {
                mode,
                ..(**relayed).clone()
            });
            request.target = RELAY.into();
            request.payload = Payload::array(&[relayed, request.payload]);
        } else if let Some(options) = &self.submission.options {
            let submit = Submit {
                name: std::mem::replace(&mut request.target, wire::SUBMIT.into()),
                options: (**options).clone(),
                mode,
                id: mode.map(|_| self.submission_id(io, id)),
                retry: self.retry,
            };
            request.payload = Payload::array(&[wire::encode(&submit), request.payload]);
        } else if let Some(mode) = self.form.mode() {
            let mark = Resubmit {
                name: std::mem::replace(&mut request.target, wire::RESUBMIT.into()),
                mode,
                id: self.submission_id(io, id),
                retry: self.retry,
                age_ms: (mode == Mode::Join).then(|| (io.now - self.since).as_millis() as u64),
            };
            request.payload = Payload::array(&[wire::encode(&mark), request.payload]);
        } else if matches!(mode, Some(Mode::Join | Mode::Abort)) {
            request.payload =
                wire::encode(&std::mem::replace(&mut request.target, wire::JOIN.into()));
        }
        let login = self.submission.login_or_current(&io.node);
        let sent = io.send_routed(Purpose::Call(id), |io, token| {
            io.request(login, &request, token)
        })?;
        if self.is_at_most_once() || self.submission.has_streams {
            io.node.calling().set_at_most_once(&request.to, &sent.0);
        } else if self.repeat == Repeat::Idempotent {
            io.node.set_idempotent(&request.to, &sent.0);
        }
        self.has_met_foreign = false;
        self.signals.forget_delivered();
        self.parts.begin(self.has_key(), self.first.is_some());
        self.first.get_or_insert_with(|| sent.0.clone());
        self.status = Status::default();
        if self.abort.is_some() {
            self.signals.push(io, Signal::Abort, None);
        } else if !self.has_key() {
            // Only a hub would send an acceptance.
            self.left_behind.clear();
        }
        self.emit(
            io,
            Effect::Sent {
                call: id,
                worker: request.to,
                request: sent.0.clone(),
            },
        );
        self.request = Some(sent);
        Ok(())
    }

    /// A submission that was aborted before its first request needs an id too.
    fn submission_id(&self, io: &Io, call: CallId) -> MessageId {
        self.first.clone().unwrap_or_else(|| {
            let instance = u128::from_be_bytes(io.node.instance().0);
            MessageId::from_uuid_bytes((instance ^ u128::from(call.0)).to_be_bytes())
        })
    }

    /// Notes that a request has had no effect, so that the next may take its place as the first.
    pub(super) fn void(&mut self, request: &MessageId) {
        self.first.take_if(|first| first == request);
    }

    /// Takes back the current request if it has never been transmitted.
    pub(super) fn withdraw(&mut self, io: &mut Io) -> bool {
        let to = &self.submission.request.to;
        let Some((id, token)) = self
            .request
            .take_if(|(id, _)| io.node.calling().withdraw(io.now, to, id))
        else {
            return false;
        };
        io.take(token);
        self.void(&id);
        true
    }

    pub(super) fn is_followed(&self) -> bool {
        self.handle < Handle::Released && self.stage != Stage::Reported
    }

    pub(super) fn emit(&self, io: &mut Io, effect: Effect) {
        if self.is_followed() {
            io.emit(effect);
        }
    }

    /// Reports whether the call has started its job. A request that rejoins the job does not undo that.
    pub(super) fn note_created(&mut self, io: &mut Io, call: CallId, is_created: Option<bool>) {
        if let Some(is_created) = is_created.filter(|_| is_created > self.is_created) {
            self.is_created = Some(is_created);
            self.emit(io, Effect::Created { call, is_created });
        }
    }

    /// Brings what is derived from the call up to date: its status, its timer and a pending abort.
    pub(super) fn refresh(&mut self, io: &mut Io, id: CallId) {
        if self.state == State::Finished {
            return io.set(&mut self.deadlines.alarm, Timer::Call(id), None);
        }
        let is_away = self.state.has_worker() && !io.is_online(self.worker());
        if self.state.has_worker() && !is_away {
            (self.is_native, self.instance) =
                (io.is_native(self.worker()), io.instance(self.worker()));
            self.has_met_foreign |= !self.is_native;
        }
        let limit = self.submission.max_away.filter(|_| is_away);
        self.deadlines.away =
            limit.map(|limit| self.deadlines.away.unwrap_or_else(|| io.after(limit)));
        let deadline = self.deadlines.timeout.filter(|_| self.state != State::Held);
        let next = [deadline, self.deadlines.away, self.deadlines.backoff]
            .into_iter()
            .flatten()
            .min();
        io.set(&mut self.deadlines.alarm, Timer::Call(id), next);

        let state = if is_away || self.state == State::Held {
            JobState::Away
        } else if let Some(acceptance) = &self.acceptance
            && self.is_native
            && self.status == Status::default()
        {
            acceptance.state
        } else {
            self.status.state()
        };
        let is_accepted = self.shown.1 || self.status.is_accepted;
        if std::mem::replace(&mut self.shown, (state, is_accepted)) != self.shown {
            self.emit(
                io,
                Effect::Status {
                    call: id,
                    state,
                    is_accepted,
                },
            );
        }
        if self.abort.is_some() && self.is_abort_final() {
            self.settle_abort(io, Ok(()));
        }
    }

    /// Returns whether the abort would hold even if this caller ended now.
    const fn is_abort_final(&self) -> bool {
        // A hub stores jobs without a key too.
        let may_be_stored =
            self.status.is_stored || (self.has_key() && self.is_native && !self.status.is_accepted);
        self.state.has_request()
            && (self.status.is_aborted || (self.signals.is_abort_delivered() && !may_be_stored))
    }

    pub(super) fn leave_behind(&mut self, worker: AppId) {
        if !self.left_behind.contains(&worker) {
            self.left_behind.push(worker);
        }
    }

    /// Notes that the current worker has answered for the job, and so is not left behind.
    pub(super) fn reach_worker(&mut self) {
        let worker = &self.submission.request.to;
        self.left_behind.retain(|it| it != worker);
    }

    pub(super) fn begin_retry(&mut self) {
        (self.retry, self.acceptance) = (self.retry.saturating_add(1), None);
    }

    /// A success is reported as pending while a run that was left behind does not know of the abort.
    pub(super) fn settle_abort(&mut self, io: &mut Io, mut result: Result<(), Undelivered>) {
        let is_reached = |worker: &AppId| self.state.has_request() && worker == self.worker();
        if result.is_ok() && !self.left_behind.iter().all(is_reached) {
            result = Err(Undelivered::AbortPending);
        }
        for token in self.abort.as_mut().map(std::mem::take).unwrap_or_default() {
            io.settle(token, result);
        }
    }
}
