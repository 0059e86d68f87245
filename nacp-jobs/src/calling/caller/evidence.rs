//! What a call knows about the end of its request, beyond what the link reports.

use nacp_link::{Answer, Answered, Evidence, Settlement};
use nacp_proto::{MessageId, Outcome as Verdict, Response};

use super::Note;
use super::call::{Call, Form, ProgressGap};
use super::state::{Stage, State, Streams};
use crate::decision::{Cause, Ending, Intent, Kind, Repeat, Routing, Started};
use crate::effect::Outcome;
use crate::failure::{self, Failure};
use crate::io::Io;
use crate::wire::Mode;

impl Call {
    /// Returns what a request is for if no other has preceded it.
    pub(super) fn first_intent(&self) -> Intent {
        let kind = match self.submission.has_streams {
            true => Kind::Stream,
            false => Kind::Job,
        };
        let routing = match self.stage {
            Stage::Open(routing) => routing,
            Stage::Reported => Routing::Named,
        };
        Intent {
            is_aborted: self.abort.is_some(),
            ..Intent::new(kind, routing, self.repeat)
        }
    }

    pub(super) fn intent(&self, request: &MessageId, ending: Ending) -> Intent {
        let mut intent = self.first_intent();
        let is_first = self.first.as_ref() == Some(request) && self.form.mode().is_none();
        if self.is_key_ignored() && ending.started != Started::No && ending.cause < Cause::Succeeded
        {
            intent.repeat = Repeat::Unsafe;
        } else if self.has_key() && !is_first {
            intent.repeat = Repeat::Resubmitted;
        }
        intent
    }

    /// Describes the end of the present request. One that has consumed input counts as started, since no other would get that.
    pub(super) fn ending(&self, settlement: &Settlement, evidence: Evidence) -> Ending {
        let is_proof = evidence == Evidence::Unsent || self.may_move();
        let mut ending = Ending::of(settlement, if is_proof { evidence } else { Evidence::None });
        let is_refused = matches!(ending.cause, Cause::Unavailable | Cause::Recalled);
        if self.streams != Streams::NotBegun {
            ending.started = Started::Yes;
        } else if is_refused && ending.started == Started::Maybe && self.is_at_most_once() {
            // It is never replayed to another instance, so the refusal speaks for all.
            ending.started = match self.signals.is_complete() {
                true => Started::No,
                false => Started::Yes,
            };
        }
        ending
    }

    /// Notes what the end of a request implies, whatever follows it.
    pub(super) fn record_end(&mut self, io: &mut Io, ending: Ending, evidence: Evidence) {
        self.is_in_doubt |= evidence == Evidence::None
            && matches!(
                ending.cause,
                Cause::Unavailable | Cause::Recalled | Cause::NotFound
            );
        if ending.started == Started::No {
            self.signals.take_back(io);
            if self.state == State::Accepted {
                // The worker has given the job up, so a join would find it expired.
                self.acceptance = None;
            }
        }
    }

    /// Returns whether the worker is notified that nobody waits for the request any more.
    fn is_abandoned_by(&self, ending: Ending) -> bool {
        ending.cause == Cause::Timeout && self.only_follows()
    }

    /// Call it if another request follows, whose progress updates are numbered from 0 again.
    pub(super) fn note_progress_gap(&mut self, settlement: &Settlement, ending: Ending) {
        let has_all = matches!(settlement, Settlement::Answered(it) if it.missed == Some(0));
        if !has_all && ending.started != Started::No {
            self.progress_gap = ProgressGap::Unreported;
        }
    }

    /// Returns the error to report if a response shows that the worker cannot run this kind of job.
    pub(super) fn unsupported(
        &self,
        io: &Io,
        response: &Response,
        ending: Ending,
    ) -> Option<Answer> {
        let is_opening = self.submission.has_streams && self.streams == Streams::NotBegun;
        let refusal = match &response.outcome {
            Verdict::NotOk { why } => Failure::unsupported(why.as_deref(), &response.payload),
            Verdict::Ok => None,
        };
        if is_opening && ending.started != Started::No {
            // A foreign app may have one handler for all names, whose success would pass for an empty output.
            let is_foreign = !self.is_native && !io.is_native(self.worker());
            return (is_foreign || refusal.is_some()).then(failure::no_streams);
        }
        refusal.filter(|_| self.submission.needs_hub() && response.is_joined.is_none())
    }

    /// Returns whether a request of another form may get a different response (specification, 15.3.8 and 15.3.9).
    pub(super) fn needs_other_form(&self, io: &Io, response: &Response, ending: Ending) -> bool {
        // The request was replayed to a worker that has restarted without a store.
        let is_forgotten = ending.cause == Cause::Expired
            && self.form == Form::Marked(Mode::Join)
            && !self.has_expired
            && (self.acceptance.as_ref())
                .is_some_and(|it| !it.is_stored && it.instance != self.instance);
        // The job failed before the abort arrived, and another caller's retry would revive it. Or it is stored and waits for a
        // handler, and only a marked request can reach it.
        let is_abort_missed = self.abort.is_some()
            && matches!(
                ending.cause,
                Cause::Failed | Cause::Permanent | Cause::NotFound
            )
            && !matches!(self.form, Form::Unmarked | Form::Marked(Mode::Abort))
            && self.mode(io).is_some()
            && self.is_native;
        self.is_mark_unknown(response) || is_forgotten || is_abort_missed
    }

    /// Only the request that directly follows a refused mark does without one.
    pub(super) fn choose_next_form(&mut self, settlement: &Settlement) {
        if matches!(settlement, Settlement::Answered(it) if self.is_mark_unknown(&it.response)) {
            self.form = Form::Unmarked;
        } else if self.form == Form::Unmarked {
            self.form = Form::Own;
        }
    }

    /// The request may have been replayed to a foreign app, or the worker drives a bare node.
    fn is_mark_unknown(&self, response: &Response) -> bool {
        matches!(&response.outcome, Verdict::NotOk { why } if failure::is_ambiguous(why.as_deref(), &response.payload))
            && response.is_joined.is_none()
            && self.form.mode().is_some()
            && !self.submission.needs_hub()
    }

    /// Returns whether the job was aborted, and no worker has it.
    pub(super) fn is_aborted_unstarted(&self, io: &Io, ending: Ending) -> bool {
        let is_unstarted = match ending.started {
            Started::No => !self.has_key(),
            Started::Maybe => {
                ending.cause == Cause::NotFound && (self.is_dispatched() || self.mode(io).is_some())
            }
            Started::Yes => false,
        };
        self.abort.is_some() && is_unstarted
    }

    /// Returns what the dispatcher must know if the request has no response, and may have run.
    pub(super) fn loss_note(&self, settlement: &Settlement, ending: Ending) -> Option<Note> {
        let reason = settlement.undelivered()?;
        (ending.started != Started::No).then_some(Note::Lost {
            reason,
            was_queued: self.status.place.is_some(),
        })
    }

    /// Notes that a dispatched request without a response may still run. Its worker cancels it only on dropping the link too.
    pub(super) fn leave_run_behind(&mut self, ending: Ending) {
        if self.is_dispatched()
            && ending.started != Started::No
            && ending.cause != Cause::SessionLost
            && !self.is_abandoned_by(ending)
        {
            self.leave_behind(self.worker().clone());
        }
    }

    pub(super) fn outcome_of(
        &self,
        Answered {
            response, missed, ..
        }: Answered,
    ) -> Outcome {
        let numbers_parts = !self.has_key() || self.is_native;
        Outcome::Response {
            outcome: response.outcome,
            payload: response.payload,
            is_joined: response.is_joined,
            missed: missed.filter(|_| self.progress_gap == ProgressGap::None),
            missed_parts: (self.parts.missed()).filter(|_| numbers_parts && missed.is_some()),
        }
    }
}
