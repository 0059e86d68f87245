//! Sends an attempt's checkpoints and log text to its hub, and then its response (specification, 16.3.5 to 16.3.8).

use nacp_link::{Settlement, Token, Undelivered};
use nacp_proto::{Outcome, Payload};

use super::attempt::Attempt;
use super::job::Job;
use super::state::{Input, State};
use super::unsent_log::Due;
use super::{Worker, shutting_down};
use crate::failure::Failure;
use crate::ids::{JobId, RunId};
use crate::io::{Io, Purpose, Timer, is_transient};
use crate::owner::readers::Ending;
use crate::wire::{self, Report};

impl Worker {
    fn attempt_mut(&mut self, id: JobId) -> Option<&mut Attempt> {
        self.jobs.get_mut(id)?.detail().attempt.as_deref_mut()
    }

    /// Changes the log of a run. Returns `false` if it is not an attempt.
    pub(crate) fn log(&mut self, io: &mut Io, run: RunId, text: &str, is_redrawn: bool) -> bool {
        let Some((id, job)) = self.job_of(run) else {
            return false;
        };
        let Some(attempt) = &mut job.detail().attempt else {
            return false;
        };
        match is_redrawn {
            true => attempt.log.redraw(text),
            false => attempt.log.append(io.now, text),
        }
        attempt.throttle(io, id);
        true
    }

    pub(super) fn report_checkpoint(&mut self, io: &mut Io, id: JobId, token: Token) {
        match self.attempt_mut(id).filter(|attempt| !attempt.is_released) {
            Some(attempt) => attempt.checkpoints.push(token),
            None => io.settle(token, Err(Undelivered::Discarded)),
        }
        self.advance_attempt(io, id);
    }

    /// Sends an attempt's next report or, after the last one, its response.
    pub(super) fn advance_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.attempt().is_some()) else {
            return;
        };
        if job.attempt().is_some_and(|attempt| attempt.is_released) {
            if !job.state.has_run() {
                self.apply(io, id, Input::Discard);
            }
            return;
        }
        let has_ended = matches!(job.state, State::Committing | State::Suspended);
        if send_report(io, id, job, has_ended) || !has_ended {
            return;
        }
        let detail = job.detail();
        let answer = detail
            .answer
            .clone()
            .unwrap_or_else(|| shutting_down().rejected());
        let ending = Ending {
            answer,
            parts: detail.next_part,
            reports: None,
        };
        for reader in self.readers.ids(id) {
            self.readers.end(reader, ending.clone());
        }
    }

    pub(crate) fn handle_report_due(&mut self, io: &mut Io, id: JobId) {
        if let Some(attempt) = self.attempt_mut(id) {
            attempt.is_throttled = false;
        }
        self.advance_attempt(io, id);
    }

    pub(crate) fn handle_report_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: &Settlement,
    ) {
        let Some(attempt) = self.attempt_mut(id) else {
            return;
        };
        attempt.request = None;
        if let Settlement::Answered(answered) = settlement {
            let failure = || Failure::read(&answered.response.payload);
            match &answered.response.outcome {
                Outcome::Ok => {
                    attempt.log.takes_drafts = answered.response.payload.decode().unwrap_or(false);
                    attempt.complete_report(io, Ok(()));
                }
                Outcome::NotOk { why } if why.as_deref() == Some(wire::SUPERSEDED) => {
                    return self.release_attempt(io, id);
                }
                Outcome::NotOk { .. } if failure().is_temporary() => attempt.throttle(io, id),
                Outcome::NotOk { why } => {
                    let (key, error) = (attempt.key.as_str(), failure().error);
                    tracing::warn!(
                        key,
                        why = why.as_deref(),
                        error,
                        "the hub refused a checkpoint"
                    );
                    attempt.complete_report(io, Err(Undelivered::Refused));
                }
            }
        } else {
            after_unanswered(io, id, attempt, settlement.undelivered());
        }
        self.advance_attempt(io, id);
    }
}

/// Sends or repeats a report if one is due. Returns whether one is unanswered or still due.
fn send_report(io: &mut Io, id: JobId, job: &mut Job, has_ended: bool) -> bool {
    let (hub, key, parts) = (
        job.header.from.clone(),
        job.key.clone().unwrap_or_default(),
        job.header.parts,
    );
    let detail = job.detail();
    let Some(attempt) = &mut detail.attempt else {
        return false;
    };
    if has_ended {
        attempt.log.finish_line(io.now);
    }
    let due = match attempt.log.due(io.now, has_ended) {
        _ if attempt.report.is_some() => None,
        _ if !attempt.checkpoints.is_empty() => Some(Due::Report),
        due => due.filter(|_| has_ended || !attempt.is_throttled),
    };
    let is_new = due.is_some();
    if let Some(due) = due {
        attempt.sequence += u64::from(due == Due::Report);
        if let Some(at) = attempt.log.deadline().filter(|_| due == Due::Draft) {
            io.wake_after(at - io.now, Timer::AttemptReport(id));
        }
        let tokens = std::mem::take(&mut attempt.checkpoints);
        let mut items = vec![wire::encode(&Report {
            key,
            sequence: attempt.sequence,
            parts,
            ..attempt.log.take(due)
        })];
        items.extend(detail.checkpoint.clone().filter(|_| !tokens.is_empty()));
        attempt.report = Some((Payload::array(&items), tokens));
    }
    if let Some((payload, _)) = &attempt.report
        && attempt.request.is_none()
        && (is_new || !attempt.is_throttled)
    {
        match io.call(
            Purpose::AttemptReport(id),
            &hub,
            wire::REPORT,
            payload.clone(),
        ) {
            Ok(request) => attempt.request = Some(request),
            Err(nacp_link::Refused::Full) => attempt.throttle(io, id),
            Err(nacp_link::Refused::Undelivered(reason)) => {
                after_unanswered(io, id, attempt, Some(reason))
            }
        }
    }
    // If the link has just refused a report, what waited behind it goes out after the throttle.
    attempt.report.is_some()
        || !attempt.checkpoints.is_empty()
        || attempt.log.due(io.now, has_ended).is_some()
}

fn after_unanswered(io: &mut Io, id: JobId, attempt: &mut Attempt, reason: Option<Undelivered>) {
    if let Some(reason) = reason.filter(|reason| !is_transient(*reason)) {
        attempt.fail_report(io, reason);
    }
    attempt.throttle(io, id);
}
