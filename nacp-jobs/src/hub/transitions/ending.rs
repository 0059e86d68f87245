//! Finds out why an attempt has ended (specification, 16.3).

use nacp_link::{ANSWER_LOST, Answer, Settlement, Undelivered};
use nacp_proto::{AppId, Outcome, Response, Text};

use super::{lifecycle, unconfirmed};
use crate::failure::{self, Failure, FailureClass};
use crate::hub::callers::Callers;
use crate::hub::job::blame::{Cause, Company};
use crate::hub::job::record::error_text;
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::{Io, is_transient};
use crate::wire::detached;

/// A worker chooses the reason for a failure, and the record keeps it in memory.
const MAX_REASON_BYTES: usize = 256;

pub(super) const NOT_STARTED: &str = "the worker disconnected before the start";

pub(in crate::hub) fn handle_attempt_settled(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    settlement: Settlement,
    was_sent: bool,
) {
    let Some((app, is_join)) = placement.detach(id, &settlement) else {
        return;
    };
    if let Settlement::Answered(answered) = settlement {
        let response = (answered.response, is_join);
        return handle_response(io, ledger, placement, callers, id, &app, response);
    }
    match settlement.undelivered() {
        Some(reason) if !is_transient(reason) && !is_join => {
            fail_undelivered(io, ledger, placement, callers, id, reason)
        }
        _ if !was_sent && !is_join => hand_over(io, ledger, placement, callers, id, NOT_STARTED),
        _ => placement.schedule(id),
    }
    placement.back_off(io, &app);
}

pub(super) fn fail_undelivered(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    reason: Undelivered,
) {
    let error = format!("the attempt cannot be sent to the worker: {reason}");
    give_up(io, ledger, placement, callers, id, Cause::Failed, &error);
}

fn handle_response(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    app: &AppId,
    (response, is_join): (Response, bool),
) {
    placement.note_heard(app);
    // What callers are slow to read must not stay charged to the worker.
    let payload = match callers.readers.of(id).next() {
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
    if failure.is_unavailable || is_refusal {
        placement.handle_refusal(ledger, id, app, &answer);
        let reason = error_text(&answer).unwrap_or_default();
        hand_over(io, ledger, placement, callers, id, &reason);
    } else if is_join && !has_run {
        placement.weigh_suspects(ledger, app);
        let reason = "the worker no longer has the attempt";
        lose(io, ledger, placement, callers, id, reason);
    } else if let Err(error) = ledger.config().check_size("result", answer.payload().len()) {
        let answer = Answer::failed(&error);
        lifecycle::end_attempt(io, ledger, placement, callers, id, Cause::Hopeless, answer);
    } else {
        let cause = match class {
            None => Cause::Succeeded,
            Some(FailureClass::Aborted) => Cause::Aborted,
            Some(_) if failure.is(Failure::BAD_ARGUMENT) || failure.is(Failure::PERMANENT) => {
                Cause::Hopeless
            }
            Some(_) if failure.is(Failure::TIMED_OUT) && ledger.timeout_of(id).is_some() => {
                Cause::TimedOut
            }
            Some(_) => Cause::Failed,
        };
        lifecycle::end_attempt(io, ledger, placement, callers, id, cause, answer);
    }
}

/// Ends an attempt of a lost worker, whose suspects have been [weighed](Placement::weigh_suspects).
pub(super) fn lose(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    reason: &str,
) {
    let company = placement.attempt(id).and_then(|attempt| attempt.company);
    let (cause, reason) = match ledger.state(id) {
        Some(State::Starting) => (Cause::HandedOver, NOT_STARTED),
        _ => (Cause::Lost(company.unwrap_or(Company::Suspects)), reason),
    };
    give_up(io, ledger, placement, callers, id, cause, reason);
}

/// Gives an attempt up at no cost to its job.
pub(super) fn hand_over(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    reason: &str,
) {
    let cause = Cause::HandedOver;
    give_up(io, ledger, placement, callers, id, cause, reason);
}

/// Ends an attempt that has no outcome, and may still be running.
pub(super) fn give_up(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    cause: Cause,
    reason: &str,
) {
    if placement.attempts().unconfirmed.contains(&id) {
        return unconfirmed::give_up_candidate(io, ledger, placement, callers, id, cause);
    }
    let (Some(attempt), Some(job)) = (placement.attempt(id), ledger.job(id)) else {
        return;
    };
    let (app, name, key) = (&attempt.worker, &job.record.name, job.record.key.as_str());
    if cause == Cause::HandedOver {
        tracing::info!(job = %name, key, worker = %app, reason, "handing a job over");
    } else {
        tracing::warn!(job = %name, key, worker = %app, attempt = attempt.number, reason, "ending an attempt");
    }
    let state = job.state();
    if let Some(release) = placement.disown(io, id, name) {
        ledger.after_commit(release);
    }
    let (cause, answer) = match cause {
        Cause::Lost(_) if state != State::Stopping => (
            cause,
            Failure::new(reason).of_kind(Failure::WORKER_LOST).failed(),
        ),
        // A stopping attempt had used up its time while its worker was well.
        Cause::Lost(_) | Cause::TimedOut => (Cause::TimedOut, failure::timed_out()),
        Cause::Succeeded | Cause::Aborted | Cause::Failed | Cause::Hopeless | Cause::HandedOver => {
            (cause, Failure::new(reason).failed())
        }
    };
    lifecycle::end_attempt(io, ledger, placement, callers, id, cause, answer);
}
