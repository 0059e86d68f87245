//! What follows when a request ends: an outcome, a retry, a resubmission or another worker.

use std::time::Duration;

use nacp_link::{Answered, Settlement, Token, Undelivered, is_handed_back};
use nacp_proto::{MessageId, Outcome as Verdict};

use super::call::Call;
use super::state::Input;
use super::{Caller, Note, signals};
use crate::effect::Outcome;
use crate::failure::{self, Failure, FailureClass, is_declined};
use crate::ids::CallId;
use crate::io::{EVICTION_DELAY, Io, is_transient};
use crate::wire::{self, Mode};

/// The delay before resubmitting to a worker that was unavailable.
const UNAVAILABLE_DELAY: Duration = Duration::from_secs(1);

enum Next {
    Finish(Outcome),
    Resubmit(Duration),
    Unassign(Note),
}

impl Caller {
    /// `was_sent` is `false` if the request is known never to have been transmitted.
    pub(super) fn settle(
        &mut self,
        io: &mut Io,
        id: CallId,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let Some((request, _)) = call.request.take() else {
            return;
        };
        let is_complete = !was_sent
            || matches!(&settlement, Settlement::Answered(answered) if answered.missed == Some(0));
        let (was_unmarked, failure) = (call.is_mark_refused, settlement.undelivered());
        let next = if let Settlement::Answered(answered) = settlement {
            let next = call.after_response(io, &request, answered);
            if !matches!(next, Next::Unassign(Note::Unavailable) | Next::Resubmit(_)) {
                call.reach_worker();
            }
            next
        } else {
            let reason = failure.unwrap_or(Undelivered::Terminated);
            let lost = Note::Lost {
                reason,
                was_queued: call.status.place.is_some(),
            };
            if !was_sent {
                call.void(&request);
            } else if reason == Undelivered::Timeout && call.only_follows() {
                io.abandon_job(call.worker(), &request);
            } else if call.is_dispatched && call.has_key() && is_transient(reason) {
                self.notes.push_back((id, lost));
            } else if call.is_dispatched && reason != Undelivered::SessionLost {
                // The worker cancels the run only when it drops the link too.
                call.leave_behind(call.worker().clone());
            }
            call.after_loss(reason, was_sent.then_some(lost))
        };
        call.is_mark_refused &= !was_unmarked;
        if !is_complete {
            call.progress_gap = Some(true);
        }
        match next {
            Next::Finish(outcome) => self.finish(io, id, outcome),
            Next::Resubmit(_)
                if call.is_released && !call.is_dispatched && call.abort.is_none() =>
            {
                let reason = failure.unwrap_or(Undelivered::Discarded);
                self.finish(io, id, Outcome::Unanswered(reason));
            }
            Next::Resubmit(Duration::ZERO) => self.apply(io, id, Input::Resubmit),
            Next::Resubmit(delay) => {
                call.backoff_deadline = Some(io.after(delay));
                self.apply(io, id, Input::Delay);
            }
            Next::Unassign(note) => {
                self.note(id, note);
                self.apply(io, id, Input::Recall);
            }
        }
    }

    pub(super) fn settle_signal(
        &mut self,
        io: &mut Io,
        (id, sequence, token): (CallId, u64, Option<Token>),
        failure: Option<Undelivered>,
        was_sent: bool,
    ) {
        let Some(call) = self
            .calls
            .get_mut(&id)
            .filter(|call| call.signals.tracks(sequence))
        else {
            return signals::settle(io, token, failure.map_or(Ok(()), Err));
        };
        let may_move = call.may_move();
        call.signals
            .handle_settled(io, sequence, failure, was_sent, may_move);
        if token.is_none() {
            call.refresh(io, id);
        }
        if failure != Some(Undelivered::Evicted) {
            return self.schedule(id);
        }
        let worker = call.worker().clone();
        if let Some(route) = self
            .routes
            .get_mut(&worker)
            .filter(|route| route.calls.contains(&id))
        {
            route.ready.insert(id);
            self.arm_probe(io, &worker);
        }
    }
}

impl Call {
    /// `lost` is set if the request may have been received.
    fn after_loss(&self, reason: Undelivered, lost: Option<Note>) -> Next {
        if !is_transient(reason) || (!self.has_key() && !self.is_dispatched) {
            Next::Finish(Outcome::Unanswered(reason))
        } else if self.is_dispatched && (!self.has_key() || self.first.is_none()) {
            Next::Unassign(lost.unwrap_or(Note::Unavailable))
        } else if reason == Undelivered::Evicted {
            Next::Resubmit(EVICTION_DELAY)
        } else {
            Next::Resubmit(Duration::ZERO)
        }
    }

    fn after_response(&mut self, io: &Io, request: &MessageId, answered: Answered) -> Next {
        let response = answered.response;
        // A foreign app may have one handler for all names, whose success would pass for an empty output.
        if self.submission.has_streams
            && !self.is_pinned
            && self.wire.max(io.wire(self.worker())) == 0
        {
            return Next::Finish(Outcome::local_error(failure::no_streams()));
        }
        if let Verdict::NotOk { why } = &response.outcome {
            let (why, payload) = (why.as_deref(), &response.payload);
            let (class, failure) = (FailureClass::of(why, payload), Failure::read(payload));
            let is_unknown = response.is_joined.is_none() && failure::is_ambiguous(why, payload);
            let has_options = self.submission.options.is_some();
            let has_streams = self.submission.has_streams;
            let next = if has_streams
                && Failure::unsupported(why, payload).is_some()
                && !self.is_pinned
            {
                Some(Next::Finish(Outcome::local_error(failure::no_streams())))
            } else if self.is_pinned
                || (has_streams && !failure.is_unavailable && is_declined(why, &failure))
            {
                None
            } else if has_options
                && is_unknown
                && let Some(refusal) = Failure::unsupported(why, payload)
            {
                Some(Next::Finish(Outcome::local_error(refusal)))
            } else if !has_options && self.mark.is_some() && is_unknown {
                // The request may have been replayed to an older release, or the worker drives a bare node.
                self.is_mark_refused = true;
                Some(Next::Resubmit(Duration::ZERO))
            } else if class == FailureClass::Expired
                && self.mark == Some(Mode::Join)
                && self
                    .holder
                    .as_ref()
                    .is_some_and(|holder| !holder.is_stored && holder.instance != self.instance)
                && !self.has_expired
            {
                // The request was replayed to a worker that has restarted without a store.
                Some(Next::Resubmit(Duration::ZERO))
            } else if self.is_dispatched && self.status.is_movable && failure.is(failure::RECALLED)
            {
                self.void(request);
                Some(Next::Unassign(Note::Reclaimed))
            } else if failure.is_unavailable {
                // Elsewhere it would run a second time, or without some of its input.
                let is_spent = is_handed_back(payload) || !self.signals.is_complete();
                match self.is_at_most_once && is_spent {
                    true => None,
                    false => self.after_unavailable(request),
                }
            } else if self.abort.is_some() {
                self.after_error_of_aborted(io, class)
            } else if failure.is(Failure::PERMANENT) {
                None
            } else {
                self.after_error(request, class, is_declined(why, &failure))
            };
            if matches!(
                next,
                Some(Next::Unassign(Note::Declined | Note::Unavailable))
            ) {
                self.note_refusal(why, payload);
            }
            if let Some(next) = next {
                return next;
            }
        }
        let numbers_parts = !self.has_key() || self.wire >= wire::MARKED;
        Next::Finish(Outcome::Response {
            outcome: response.outcome,
            payload: response.payload,
            is_joined: response.is_joined,
            missed: answered.missed.filter(|_| self.progress_gap.is_none()),
            missed_parts: self
                .parts
                .missed()
                .filter(|_| numbers_parts && answered.missed.is_some()),
        })
    }

    fn after_unavailable(&mut self, request: &MessageId) -> Option<Next> {
        let is_first = self.first.as_ref() == Some(request) && self.mark.is_none();
        self.void(request);
        if self.is_dispatched {
            if let Some(holder) = self.holder.take().filter(|holder| holder.is_stored) {
                self.leave_behind(holder.app);
            }
            Some(Next::Unassign(Note::Unavailable))
        } else {
            (self.has_key() && (!is_first || self.is_holdable))
                .then_some(Next::Resubmit(UNAVAILABLE_DELAY))
        }
    }

    fn after_error_of_aborted(&self, io: &Io, class: FailureClass) -> Option<Next> {
        let can_mark =
            !self.is_mark_refused && self.mode(io).is_some() && self.wire >= wire::MARKED;
        match class {
            // The job failed before the abort arrived. Another caller's retry would revive it.
            // Or it is stored and waits for a handler, and only a marked request can reach it.
            FailureClass::Failed | FailureClass::Panicked | FailureClass::NotFound
                if can_mark && self.mark != Some(Mode::Abort) =>
            {
                Some(Next::Resubmit(Duration::ZERO))
            }
            FailureClass::NotFound if self.is_dispatched || self.mode(io).is_some() => {
                Some(Next::Finish(Outcome::local_error(failure::aborted())))
            }
            FailureClass::Failed
            | FailureClass::Panicked
            | FailureClass::NotFound
            | FailureClass::Expired
            | FailureClass::Refused
            | FailureClass::Aborted => None,
        }
    }

    fn after_error(
        &mut self,
        request: &MessageId,
        class: FailureClass,
        is_declined: bool,
    ) -> Option<Next> {
        if self.is_dispatched && is_declined {
            self.begin_retry();
            Some(Next::Unassign(Note::Declined))
        } else if self.is_dispatched && class == FailureClass::Expired {
            self.has_expired = true;
            Some(Next::Unassign(Note::Expired))
        } else if self.is_dispatched && class == FailureClass::NotFound {
            self.after_unavailable(request)
        } else if matches!(class, FailureClass::Failed | FailureClass::Panicked) {
            self.submission.retries = self.submission.retries.checked_sub(1)?;
            self.begin_retry();
            Some(Next::Resubmit(self.submission.retry_delay))
        } else {
            None
        }
    }

    fn begin_retry(&mut self) {
        (self.retry, self.holder) = (self.retry.saturating_add(1), None);
    }
}
