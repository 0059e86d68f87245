//! Finds out why an attempt has ended, and carries out what [`blame`] makes of that (specification, 16.3).

use nacp_link::{ANSWER_LOST, Answer, Settlement, Undelivered};
use nacp_proto::{AppId, Outcome, Payload, Response, Signal, Text};
use sha2::{Digest as _, Sha256};

use super::lifecycle::error_text;
use crate::failure::{self, Failure, FailureClass};
use crate::hub::attempts::Channel;
use crate::hub::attempts::Kind;
use crate::hub::job::blame::{self, Allowance, Cause, Company, Next};
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::{Io, is_transient};
use crate::record::Verdict;
use crate::wire::{self, detached};

/// A worker chooses the reason for a failure, and the record keeps it in memory.
const MAX_REASON_BYTES: usize = 256;

pub(super) const NOT_STARTED: &str = "the worker disconnected before the start";

impl Hub {
    pub(in crate::hub) fn handle_attempt_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let Some(attempt) = self.attempts.get_mut(id) else {
            return;
        };
        let channel = std::mem::replace(&mut attempt.channel, Channel::Detached);
        let is_join = matches!(channel, Channel::Attached { is_join: true, .. });
        let app = attempt.worker.clone();
        if let Settlement::Answered(answered) = settlement {
            return self.handle_response(io, id, &app, answered.response, is_join);
        }
        self.scheduler.deliver(&app, &mut attempt.claim);
        match settlement.undelivered() {
            Some(reason) if !is_transient(reason) && !is_join => {
                self.fail_undelivered(io, id, reason)
            }
            _ if !was_sent && !is_join => self.give_up(io, id, Cause::HandedOver, NOT_STARTED),
            _ => self.attempts.schedule(id),
        }
        self.attempts
            .workers
            .change_or_insert(&app)
            .back_off(io, &app);
    }

    pub(super) fn fail_undelivered(&mut self, io: &mut Io, id: JobId, reason: Undelivered) {
        let error = format!("the attempt cannot be sent to the worker: {reason}");
        self.give_up(io, id, Cause::Failed, &error);
    }

    fn handle_response(
        &mut self,
        io: &mut Io,
        id: JobId,
        app: &AppId,
        response: Response,
        is_join: bool,
    ) {
        self.attempts.workers.change_or_insert(app).silent_ticks = 0;
        // What callers are slow to read must not stay charged to the worker.
        let payload = match self.readers.of(id).next() {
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
            self.handle_refusal(io, id, app, &answer);
        } else if is_join && !has_run {
            self.weigh_suspects(app);
            self.lose(io, id, "the worker no longer has the attempt");
        } else if let Err(error) = self.config.check_size("result", answer.payload().len()) {
            self.end_attempt(io, id, Cause::Hopeless, Answer::failed(&error));
        } else {
            let cause = match class {
                None => Cause::Succeeded,
                Some(FailureClass::Aborted) => Cause::Aborted,
                Some(_) if failure.is(Failure::BAD_ARGUMENT) || failure.is(Failure::PERMANENT) => {
                    Cause::Hopeless
                }
                Some(_) if failure.is(Failure::TIMED_OUT) && self.timeout_of(id).is_some() => {
                    Cause::TimedOut
                }
                Some(_) => Cause::Failed,
            };
            self.end_attempt(io, id, cause, answer);
        }
    }

    fn handle_refusal(&mut self, io: &mut Io, id: JobId, app: &AppId, answer: &Answer) {
        let Some(job) = self.catalog.get(id) else {
            return;
        };
        let is_full = answer.why() == Some("limit-reached");
        self.scheduler.note_refusal(app, &job.record.name, is_full);
        let mut delay = None;
        if answer.why() == Some("forbidden") {
            tracing::warn!(job = %job.record.name, key = job.record.key.as_str(), worker = %app, "the worker does not let the hub start this job");
            // The refusal may concern only this job, which must not block those behind it.
            delay = Some(self.config.lease);
        }
        if let Some(attempt) = self.attempts.get_mut(id) {
            attempt.delay_after = delay;
        }
        self.give_up(
            io,
            id,
            Cause::HandedOver,
            &error_text(answer).unwrap_or_default(),
        );
    }

    pub(in crate::hub) fn weigh_suspects(&mut self, app: &AppId) {
        let is_sent = |id| self.catalog.state(id) != Some(State::Starting);
        self.attempts.weigh_suspects(app, is_sent);
    }

    /// Ends an attempt of a lost worker, whose suspects have been [weighed](Self::weigh_suspects).
    pub(in crate::hub) fn lose(&mut self, io: &mut Io, id: JobId, reason: &str) {
        let company = self.attempts.get(id).and_then(|attempt| attempt.company);
        match self.catalog.state(id) {
            Some(State::Starting) => self.give_up(io, id, Cause::HandedOver, NOT_STARTED),
            _ => self.give_up(
                io,
                id,
                Cause::Lost(company.unwrap_or(Company::Suspects)),
                reason,
            ),
        }
    }

    /// Ends an attempt that has no outcome, and may still be running.
    pub(super) fn give_up(&mut self, io: &mut Io, id: JobId, cause: Cause, reason: &str) {
        if self.attempts.unconfirmed.contains(&id) {
            return self.give_up_candidate(io, id, cause);
        }
        let (Some((attempt, worker)), Some(job)) =
            (self.attempts.with_worker(id), self.catalog.get(id))
        else {
            return;
        };
        let (app, name, key) = (&attempt.worker, &job.record.name, job.record.key.as_str());
        if cause == Cause::HandedOver {
            tracing::info!(job = %name, key, worker = %app, reason, "handing a job over");
        } else {
            tracing::warn!(job = %name, key, worker = %app, attempt = attempt.number, reason, "ending an attempt");
        }
        worker.resync(io, app);
        if worker.kind != Some(Kind::Leasing) {
            if let Channel::Attached { request, .. } = &attempt.channel
                && io.wire(app) == 0
            {
                // A foreign worker cannot be joined. If this fails, the end of the link stops the run.
                let _ = io
                    .node
                    .signal(io.now, app, &request.0, &Signal::Abort, None);
            }
            let release = Commit::Release(app.clone(), attempt.key.clone(), Some(name.clone()));
            self.store.after_commit(release);
        }
        let (cause, answer) = match cause {
            Cause::Lost(_) if job.state() != State::Stopping => (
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

    /// The only place where an attempt stops being current. `answer` is the job's outcome if nothing follows.
    pub(in crate::hub) fn end_attempt(
        &mut self,
        io: &mut Io,
        id: JobId,
        cause: Cause,
        answer: Answer,
    ) {
        let Some(mut attempt) = self.attempts.remove(id) else {
            return;
        };
        if let Channel::Attached { request, .. } = &attempt.channel {
            io.abandon(&attempt.worker, request);
        }
        for part in &attempt.parts {
            io.respond(
                &part.receipt,
                Answer::not_ok(wire::SUPERSEDED, Payload::empty()),
            );
        }
        self.close_log(id, &mut attempt);
        self.note_duration(io, id, &attempt, cause);
        let Some(record) = self.catalog.get(id).map(|job| &job.record) else {
            return;
        };
        let (slot, now) = ((&attempt.worker, &record.name), self.clock.now(io));
        self.scheduler.vacate(
            slot,
            (record.ticket(id), attempt.claim),
            cause.evidence(),
            now,
        );
        let allowance = Allowance {
            policy: self.catalog.policy(&record.name),
            max_losses: self.config.max_losses,
            is_aborted: record.is_aborted,
        };
        let (tally, next) = cause.charge(record.tally(), allowance);
        if let Some(record) = self.catalog.record_mut(id) {
            record.set_tally(tally);
            record.reservation = None;
            record.total_parts = attempt.next_part.max(record.parts);
            if let Some(last) = record.attempts.last_mut() {
                last.ended_at = Some(self.clock.date(io.now));
                (last.end, last.error) = (Some(cause.end()), error_text(&answer));
            }
        }
        match next {
            Next::Finish(Verdict::Aborted) if cause != Cause::Aborted => {
                self.finish(io, id, Verdict::Aborted, failure::aborted())
            }
            Next::Finish(Verdict::Failed) if matches!(cause, Cause::Lost(_)) => {
                let (max, last) = (self.config.max_losses, error_text(&answer));
                let error = format!(
                    "the job has lost its worker too often (`max_losses` is {max}); the last time, {}",
                    last.unwrap_or_default()
                );
                let answer = Failure::new(&error).of_kind(Failure::WORKER_LOST).failed();
                self.finish(io, id, Verdict::Failed, answer)
            }
            Next::Finish(verdict) => self.finish(io, id, verdict, answer),
            Next::Requeue => self.requeue(io, id, attempt.delay_after),
            Next::Retry(delay) => {
                let delay = blame::jittered(delay, random(&attempt.key));
                self.requeue(io, id, Some(delay));
            }
        }
        self.store
            .after_commit(Commit::Release(attempt.worker, attempt.key, None));
    }
}

/// Derives a random number from an attempt key, which has a random part.
fn random(key: &str) -> u16 {
    let hash = Sha256::digest(key);
    u16::from_be_bytes([hash[0], hash[1]])
}
