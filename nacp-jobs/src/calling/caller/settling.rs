//! The end of a request: describes it, and carries out the [decision](crate::decision) about it.

use std::time::Duration;

use nacp_link::{Answered, Evidence, Settlement, Token, Undelivered};

use super::state::{Handle, Input};
use super::{Caller, Note, signals};
use crate::decision::{Cause, Decision, Delay, Ending, Started, decide};
use crate::effect::Outcome;
use crate::failure;
use crate::ids::CallId;
use crate::io::{EVICTION_DELAY, Io};

/// The delay before resubmitting to a worker that was unavailable.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

impl Caller {
    pub(crate) fn handle_settled(
        &mut self,
        io: &mut Io,
        id: CallId,
        settlement: Settlement,
        evidence: Evidence,
    ) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let Some((request, _)) = call.request.take() else {
            return;
        };
        let mut ending = call.ending(&settlement, evidence);
        let intent = call.intent(&request, ending);
        call.record_end(io, ending, evidence);
        if let Settlement::Answered(Answered { response, .. }) = &settlement {
            if let Some(error) = call.unsupported(io, response, ending) {
                return self.finish(io, id, Outcome::local_error(error));
            }
            if call.needs_other_form(io, response, ending) {
                ending.cause = Cause::WrongForm;
            }
        }
        call.choose_next_form(&settlement);
        if ending.started == Started::No
            || matches!(ending.cause, Cause::Unavailable | Cause::NotFound)
        {
            call.void(&request);
        } else if ending.cause == Cause::Timeout {
            self.leave_request(io, id, request);
        }
        self.carry_out(io, id, decide(intent, ending), settlement, ending);
    }

    /// Ends a retry that the node has refused.
    pub(super) fn settle_refused(&mut self, io: &mut Io, id: CallId, reason: Undelivered) {
        if let Some(call) = self.calls.get(&id) {
            let settlement = Settlement::Undelivered(reason);
            let ending = Ending::of(&settlement, Evidence::Unsent);
            let decision = decide(call.first_intent(), ending);
            self.carry_out(io, id, decision, settlement, ending);
        }
    }

    fn carry_out(
        &mut self,
        io: &mut Io,
        id: CallId,
        decision: Decision,
        settlement: Settlement,
        ending: Ending,
    ) {
        match decision {
            Decision::Finish => self.finish_with(io, id, settlement, ending),
            Decision::Hold(delay) => self.hold(io, id, settlement, delay),
            Decision::Resend(delay) => self.resend(io, id, settlement, ending, delay),
            Decision::Move => self.unassign(io, id, &settlement, ending),
        }
    }

    fn finish_with(&mut self, io: &mut Io, id: CallId, settlement: Settlement, ending: Ending) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let mut outcome = if let Settlement::Answered(answered) = settlement {
            call.reach_worker();
            call.outcome_of(answered)
        } else {
            call.leave_run_behind(ending);
            Outcome::Unanswered(settlement.undelivered().unwrap_or(Undelivered::Terminated))
        };
        if call.is_aborted_unstarted(io, ending) {
            outcome = Outcome::local_error(failure::aborted());
        }
        self.finish(io, id, outcome);
    }

    fn resend(
        &mut self,
        io: &mut Io,
        id: CallId,
        settlement: Settlement,
        ending: Ending,
        delay: Delay,
    ) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let delay = match delay {
            Delay::None => Duration::ZERO,
            Delay::Eviction => EVICTION_DELAY,
            Delay::Refusal | Delay::Backoff => REFUSAL_DELAY,
            Delay::Retry if call.submission.retries == 0 => {
                return self.finish_with(io, id, settlement, ending);
            }
            Delay::Retry => {
                call.submission.retries -= 1;
                call.begin_retry();
                call.submission.retry_delay
            }
        };
        // A released job is not resubmitted to a named worker, unless it is aborted (specification, 15.3.13).
        if call.handle >= Handle::Released && !call.is_dispatched() && call.abort.is_none() {
            let reason = settlement.undelivered().unwrap_or(Undelivered::Discarded);
            return self.finish(io, id, Outcome::Unanswered(reason));
        }
        call.note_progress_gap(&settlement, ending);
        let loss = call.loss_note(&settlement, ending);
        call.deadlines.backoff = (!delay.is_zero()).then(|| io.after(delay));
        if let Some(loss) = loss {
            self.note(id, loss);
        }
        let input = if delay.is_zero() {
            Input::Resubmit
        } else {
            Input::Delay
        };
        self.apply(io, id, input);
    }

    /// Returns a call to the dispatcher, and says why.
    fn unassign(&mut self, io: &mut Io, id: CallId, settlement: &Settlement, ending: Ending) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the others count against the worker"
        )]
        let note = match ending.cause {
            Cause::Recalled if call.status.is_movable => Note::Reclaimed,
            Cause::Declined => {
                call.begin_retry();
                Note::Declined
            }
            Cause::Expired => {
                call.has_expired = true;
                Note::Expired
            }
            _ => call
                .loss_note(settlement, ending)
                .unwrap_or(Note::Unavailable),
        };
        call.note_progress_gap(settlement, ending);
        if let Settlement::Answered(answered) = settlement {
            call.handle_returned(note, &answered.response);
        } else {
            call.leave_run_behind(ending);
        }
        self.note(id, note);
        self.apply(io, id, Input::Recall);
    }

    pub(crate) fn handle_signal_settled(
        &mut self,
        io: &mut Io,
        (id, sequence, token): (CallId, u64, Option<Token>),
        failure: Option<Undelivered>,
        was_sent: bool,
    ) {
        if let Some(worker) = self.settle_remainder(io, (id, sequence), failure, was_sent) {
            return match failure {
                Some(Undelivered::Evicted) => self.arm_probe(io, &worker),
                _ => self.handle_room(&worker),
            };
        }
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
        if let Some(calls) = self
            .by_worker
            .get_mut(&worker)
            .filter(|calls| calls.all.contains(&id))
        {
            calls.ready.insert(id);
            self.arm_probe(io, &worker);
        }
    }
}
