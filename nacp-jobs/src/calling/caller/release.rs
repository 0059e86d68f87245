//! Calls that nobody follows any more. Their jobs still run, and a loss is logged (specification, 15.3.13).

use hashbrown::HashMap;
use nacp_link::Undelivered;
use nacp_proto::{AppId, Outcome as Verdict, Payload, Text};

use super::call::Call;
use super::state::{Handle, Stage, State, Streams};
use super::{Caller, late_abort_deadline};
use crate::effect::Outcome;
use crate::failure::{Failure, FailureClass};
use crate::ids::CallId;
use crate::io::Io;

/// A job that was refused, or that no worker is known to finish.
#[derive(Debug)]
pub(super) struct Loss {
    name: Text,
    key: Option<Text>,
    worker: Option<AppId>,
    reason: String,
}

impl Loss {
    fn log(&self, count: &mut u64) {
        *count += 1;
        let (key, worker) = (self.key.as_deref(), self.worker.as_ref().map(AppId::as_str));
        tracing::warn!(job = %self.name, key, worker, reason = Failure::redact(&self.reason), "a job whose handle was dropped is refused or may be lost");
    }
}

/// The released call that stays with each keyed job, by the job's worker unless it is dispatched, its name and its key.
///
/// That call consumes the job's parts, for which the handler would otherwise wait. A second one would add nothing.
#[derive(Debug, Default)]
pub(super) struct Detached(HashMap<(Option<AppId>, Text, Option<Text>), CallId>);

impl Detached {
    /// Returns `false` if the job has another such call.
    fn insert(&mut self, id: CallId, call: &Call) -> bool {
        *self.0.entry(Self::job_of(call)).or_insert(id) == id
    }

    pub(super) fn remove(&mut self, id: CallId, call: &Call) {
        if call.handle >= Handle::Released {
            let entry = self.0.entry(Self::job_of(call));
            entry.and_replace_entry_with(|_, kept| (kept != id).then_some(kept));
        }
    }

    fn job_of(call: &Call) -> (Option<AppId>, Text, Option<Text>) {
        let request = &call.submission.request;
        let worker = (!call.is_dispatched()).then(|| request.to.clone());
        (worker, request.target.clone(), request.key.clone())
    }
}

impl Caller {
    /// Notes that nobody waits for a call any more. Returns whether that has aborted it.
    pub(crate) fn handle_dropped(&mut self, io: &mut Io, id: CallId) -> bool {
        let Some(call) = self.calls.get_mut(&id) else {
            return false;
        };
        call.handle = call.handle.max(Handle::Dropped);
        let is_unwanted = call.is_unwanted();
        self.abort_if_unwanted(io, id);
        is_unwanted
    }

    /// Aborts a dropped call if its submission or its worker asks for that (specification, 8.5.3).
    pub(super) fn abort_if_unwanted(&mut self, io: &mut Io, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id).filter(|call| call.is_unwanted())
            && call.abort.is_none()
        {
            call.abort.get_or_insert_default();
            self.abort(io, id);
        }
    }

    /// Stops reporting on a call. Its request stays unless it is redundant, and a dispatched or aborted call still reaches a worker.
    pub(crate) fn release(&mut self, io: &mut Io, id: CallId) {
        if let Some(loss) = self.unread.remove(&id) {
            loss.log(&mut self.lost);
        }
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        call.handle = call.handle.max(Handle::Released);
        if call.state == State::Finished {
            self.calls.remove(&id);
        } else if call.is_dispatched() || call.state == State::Held {
            // It stays with the dispatcher or the holder.
        } else if call.abort.is_some() {
            call.deadlines.timeout = Some(late_abort_deadline(io));
            call.refresh(io, id);
        } else if !call.state.has_request() {
            self.finish(io, id, Outcome::Unanswered(Undelivered::Discarded));
        }
        self.end_if_redundant(io, id);
    }

    /// Ends a released call that its job does not need, or frees what the call does not need.
    pub(super) fn end_if_redundant(&mut self, io: &mut Io, id: CallId) {
        let Some(call) = self
            .calls
            .get_mut(&id)
            .filter(|call| call.handle >= Handle::Released)
        else {
            return;
        };
        call.shed_argument();
        let is_duplicate =
            call.state == State::Accepted && call.has_key() && !self.detached.insert(id, call);
        let may_retry = call.is_dispatched() && call.submission.retries > 0;
        if call.only_follows() && (call.submission.is_join() || is_duplicate) && !may_retry {
            call.handle = Handle::Cancelled;
            self.finish(io, id, Outcome::Unanswered(Undelivered::Discarded));
        }
    }

    /// Releases a call, and withdraws it if it has not been transmitted.
    pub(crate) fn cancel(&mut self, io: &mut Io, id: CallId) {
        self.handle_outcome_read(id);
        if let Some(call) = self.calls.get_mut(&id) {
            call.handle = Handle::Cancelled;
        }
        self.release(io, id);
        self.finish(io, id, Outcome::Unanswered(Undelivered::Discarded));
    }

    /// Returns how many released jobs were refused or may be lost.
    pub(crate) const fn lost(&self) -> u64 {
        self.lost
    }

    pub(crate) fn handle_outcome_read(&mut self, id: CallId) {
        self.unread.remove(&id);
    }

    /// Logs the loss that an outcome means, now or when the call is released without it having been read.
    pub(super) fn note_loss(&mut self, id: CallId, outcome: &Outcome) {
        let Some(call) = self.calls.get(&id) else {
            return;
        };
        match call.loss(outcome) {
            Some(loss) if call.handle >= Handle::Released => loss.log(&mut self.lost),
            // Whoever terminates an app while holding a handle expects it to fail.
            Some(loss) if *outcome != Outcome::Unanswered(Undelivered::Terminated) => {
                self.unread.insert(id, loss);
            }
            Some(_) | None => {}
        }
    }

    /// Returns whether a worker has yet to accept or refuse a keyed job that has been released.
    pub(super) fn has_unconfirmed(&self, io: &Io) -> bool {
        self.calls.values().any(|call| {
            let is_foreign = || io.is_online(call.worker()) && !io.is_native(call.worker());
            matches!(call.state, State::Unassigned | State::Held | State::Sent)
                && call.handle >= Handle::Released
                && call.has_key()
                && call.is_to_run()
                && !is_foreign()
        })
    }
}

impl Call {
    fn is_unwanted(&self) -> bool {
        let is_asked = self.status.is_cancellable && self.state.has_request();
        let is_chosen = self.submission.aborts_on_drop && self.state != State::Finished;
        self.handle != Handle::Kept
            && (is_asked || is_chosen)
            && !self.has_key()
            && self.streams != Streams::Succeeded
    }

    /// Frees the argument of a released call that is never sent again. It may stay queued at a hub for days.
    fn shed_argument(&mut self) {
        if !self.is_dispatched()
            && self.state.has_request()
            && self.abort.is_none()
            && !self.may_move()
        {
            self.submission.request.payload = Payload::empty();
        }
    }

    /// Returns whether the job is known to owe nothing to this call.
    pub(super) fn only_follows(&self) -> bool {
        self.abort.is_none() && (self.submission.is_join() || self.is_created == Some(false))
    }

    /// Returns whether the user expects this call to get a job run.
    fn is_to_run(&self) -> bool {
        self.abort.is_none() && self.handle != Handle::Cancelled && !self.submission.is_join()
    }

    fn loss(&self, outcome: &Outcome) -> Option<Loss> {
        // The worker has logged the failure before a retry, which a released call does not make.
        if !self.is_to_run()
            || self.stage == Stage::Reported
            || (self.retry > 0 && !self.is_dispatched())
        {
            return None;
        }
        let reason = match outcome {
            Outcome::Response {
                outcome: Verdict::NotOk { why },
                payload,
                is_joined: None,
                ..
            } => refusal(why.as_deref(), payload)?,
            Outcome::Response { .. } => return None,
            Outcome::Unanswered(reason) if self.survives(*reason) => return None,
            Outcome::Unanswered(reason) => reason.to_string(),
            Outcome::TimedOutAfterRefusal(_) => Undelivered::Timeout.to_string(),
            Outcome::NoWorker => "no worker is available".to_owned(),
            Outcome::Unreachable(why) => why.to_string(),
        };
        Some(Loss {
            name: self.submission.request.target.clone(),
            key: self.submission.request.key.clone(),
            worker: (!self.is_dispatched()).then(|| self.worker().clone()),
            reason,
        })
    }

    /// Returns whether the job continues although its request has ended.
    fn survives(&self, reason: Undelivered) -> bool {
        let is_own_doing = matches!(reason, Undelivered::Terminated | Undelivered::Timeout);
        self.acceptance
            .as_ref()
            .is_some_and(|it| it.is_stored || is_own_doing)
    }
}

/// Describes an error response, unless the job has run and its worker has logged the failure.
fn refusal(why: Option<&str>, payload: &Payload) -> Option<String> {
    let failure = Failure::read(payload);
    let is_refused = match FailureClass::of(why, payload) {
        FailureClass::Refused | FailureClass::NotFound | FailureClass::Expired => {
            !failure.is(nacp_link::ANSWER_LOST)
        }
        FailureClass::Failed | FailureClass::Panicked | FailureClass::Aborted => {
            failure.is_unavailable
        }
    };
    is_refused.then(|| match failure.error {
        error if error.is_empty() => why.unwrap_or_default().to_owned(),
        error => error,
    })
}
