//! Handles the end of an attempt, and finds out why it has ended (specification, 16.3).

use nacp_jobs::failure::{self, Failure, FailureClass};
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::wire::detached;
use nacp_jobs::{is_transient, service};
use nacp_link::{ANSWER_LOST, Answer, Settlement, Undelivered};
use nacp_proto::{AppId, Outcome, Response, Text};

use crate::hub::Hub;
use crate::job::blame::{Cause, Company};
use crate::job::record::error_text;
use crate::job::state::State;

/// A worker chooses the reason for a failure, and the record keeps it in memory.
const MAX_REASON_BYTES: usize = 256;

pub(super) const NOT_STARTED: &str = "the worker disconnected before the start";

impl Hub {
    pub(crate) fn handle_attempt_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let Some((app, is_join)) = self.placement.detach(id, &settlement) else {
            return;
        };
        if let Settlement::Answered(answered) = settlement {
            return self.handle_attempt_response(io, id, &app, answered.response, is_join);
        }
        match settlement.undelivered() {
            Some(reason) if !is_transient(reason) && !is_join => {
                self.fail_undelivered(io, id, reason)
            }
            _ if !was_sent && !is_join => self.hand_over(io, id, NOT_STARTED),
            _ => self.placement.schedule(id),
        }
        self.placement.back_off(io, &app);
    }

    pub(super) fn fail_undelivered(&mut self, io: &mut Io, id: JobId, reason: Undelivered) {
        let error = format!("the attempt cannot be sent to the worker: {reason}");
        self.give_up(io, id, Cause::Failed, &error);
    }

    /// Fails a job whose input its worker cannot receive. The sender has had its confirmation, and a retry would run without that input.
    pub(crate) fn fail_oversized_input(&mut self, io: &mut Io, id: JobId) {
        let error = "an input exceeds the worker's `max_message_bytes`: retry the job, and send smaller ones";
        self.give_up(io, id, Cause::Hopeless, error);
    }

    fn handle_attempt_response(
        &mut self,
        io: &mut Io,
        id: JobId,
        app: &AppId,
        response: Response,
        is_join: bool,
    ) {
        self.placement.note_heard(app);
        // What callers are slow to read must not stay charged to the worker.
        let payload = match self.callers.readers.of(id).next() {
            Some(_) => detached(&response.payload),
            None => response.payload,
        };
        let (answer, failure) = match response.outcome {
            Outcome::Ok => (Answer::ok(payload), Failure::default()),
            Outcome::NotOk { why } => {
                let why = why
                    .filter(|why| why.len() <= MAX_REASON_BYTES)
                    .unwrap_or_else(|| Text::from_static("processor-failed"));
                let failure = Failure::read(&payload);
                (Answer::not_ok(why, payload), failure)
            }
        };
        let class = answer
            .why()
            .map(|why| FailureClass::of(Some(why), answer.payload()));
        let has_run = response.is_joined.is_some() || failure.is(ANSWER_LOST);
        let is_refusal = !has_run
            && !is_join
            && (class == Some(FailureClass::NotFound)
                || matches!(answer.why(), Some("forbidden" | "limit-reached")));
        let job = self.ledger.record(id);
        let is_service = job.is_some_and(|it| service::split(&it.name).is_some());
        if is_service && failure.is_shed {
            self.placement.handle_shed(id);
            self.hand_over(io, id, "the server has shed the job");
        } else if failure.is_unavailable || is_refusal {
            self.placement
                .handle_refusal(&self.ledger, id, app, &answer);
            // The job's owner reads the reason, and the worker has logged the text.
            let withheld = failure.error_id.as_deref().map(failure::withheld);
            let reason = withheld.or_else(|| error_text(&answer)).unwrap_or_default();
            self.hand_over(io, id, &reason);
        } else if is_join && !has_run {
            self.placement.weigh_suspects(&self.ledger, app);
            self.lose_attempt(io, id, "the worker no longer has the attempt");
        } else if let Err(error) = self
            .ledger
            .config()
            .check_size("result", answer.payload().len())
        {
            self.end_attempt(io, id, Cause::Hopeless, Answer::failed(&error));
        } else {
            let cause = match class {
                None => Cause::Succeeded,
                Some(FailureClass::Aborted) => Cause::Aborted,
                Some(_) if failure.is_permanent() => Cause::Hopeless,
                // A method's own error is its answer. Three of one user's must not mark the replica as broken.
                Some(_) if is_service && answer.payload().field("value").is_some() => {
                    Cause::Hopeless
                }
                Some(_)
                    if failure.is(Failure::TIMED_OUT) && self.ledger.timeout_of(id).is_some() =>
                {
                    Cause::TimedOut
                }
                Some(_) => Cause::Failed,
            };
            self.end_attempt(io, id, cause, answer);
        }
    }

    /// Ends an attempt of a lost worker, whose suspects have been [weighed](crate::placement::Placement::weigh_suspects).
    pub(super) fn lose_attempt(&mut self, io: &mut Io, id: JobId, reason: &str) {
        let company = self.placement.attempt(id).and_then(|it| it.company);
        let (cause, reason) = match self.ledger.state(id) {
            Some(State::Starting) => (Cause::HandedOver, NOT_STARTED),
            _ => (Cause::Lost(company.unwrap_or(Company::Suspects)), reason),
        };
        self.give_up(io, id, cause, reason);
    }

    /// Gives an attempt up at no cost to its job.
    pub(super) fn hand_over(&mut self, io: &mut Io, id: JobId, reason: &str) {
        self.give_up(io, id, Cause::HandedOver, reason);
    }

    /// Ends an attempt that has no outcome, and may still be running.
    pub(super) fn give_up(&mut self, io: &mut Io, id: JobId, cause: Cause, reason: &str) {
        if self.placement.attempts().unconfirmed.contains(&id) {
            return self.give_up_candidate(io, id, cause);
        }
        let (Some(attempt), Some(job)) = (self.placement.attempt(id), self.ledger.job(id)) else {
            return;
        };
        let (app, name, key) = (&attempt.worker, &job.record.name, job.record.key.as_str());
        if cause == Cause::HandedOver {
            tracing::info!(job = %name, key, worker = %app, reason, "handing a job over");
        } else {
            tracing::warn!(job = %name, key, worker = %app, attempt = attempt.number, reason, "ending an attempt");
        }
        let state = job.state();
        if let Some(release) = self.placement.disown(io, id, name) {
            self.ledger.after_commit(release);
        }
        let (cause, answer) = match cause {
            Cause::Lost(_) if state != State::Stopping => (
                cause,
                Failure::new(reason).of_kind(Failure::WORKER_LOST).failed(),
            ),
            // A stopping attempt had used up its time while its worker was well.
            Cause::Lost(_) | Cause::TimedOut => (Cause::TimedOut, failure::timed_out()),
            Cause::Succeeded
            | Cause::Aborted
            | Cause::Failed
            | Cause::Hopeless
            | Cause::HandedOver => (cause, Failure::new(reason).failed()),
        };
        self.end_attempt(io, id, cause, answer);
    }
}
