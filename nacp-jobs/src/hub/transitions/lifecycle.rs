//! What happens when a hub's job leaves one state and enters the next (specification, 16.1 and 16.3).

use std::time::Duration;

use nacp_link::Answer;
use nacp_proto::AppId;
use sha2::{Digest as _, Sha256};

use super::reserving;
use crate::failure::{self, Failure};
use crate::hub::callers::Callers;
use crate::hub::catalog::Job;
use crate::hub::job::blame::{self, Cause, Next};
use crate::hub::job::record::error_text;
use crate::hub::job::state::{Input, State};
use crate::hub::ledger::{DEADLINE_BATCH, Ledger};
use crate::hub::pending::Commit;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::Io;
use crate::record::Verdict;

/// Applies an input. Returns whether it has had an effect.
pub(super) fn apply(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    input: Input,
) -> bool {
    apply_until(io, ledger, placement, callers, id, input, None)
}

/// The only place where a job's state changes. `deadline` ends a wait or a retention period.
fn apply_until(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    input: Input,
    deadline: Option<u64>,
) -> bool {
    let Some((job, to)) = ledger
        .job(id)
        .and_then(|job| Some((job, job.state().on(input)?)))
    else {
        return false;
    };
    let (from, record) = (job.state(), &job.record);
    tracing::trace!(job = %record.name, key = record.key.as_str(), ?from, ?input, ?to, "job transition");
    if from == State::Queued {
        placement.dequeue(id, record);
        if record.reservation.is_some() {
            reserving::withdraw_reservation(ledger, placement, id);
        }
    } else if to == State::Queued {
        placement.enqueue(ledger, id, record);
    }
    let due = || placement.attempt(id).filter(|_| to == State::Running)?.due;
    ledger.enter(io, id, to, deadline.or_else(due));
    callers.publish(ledger, id);
    callers.complete_controls(io, ledger, id);
    true
}

/// Lets a job that has no attempt wait for the next one.
pub(in crate::hub) fn requeue(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    delay: Option<Duration>,
) {
    let Some(Job { record, .. }) = ledger.job(id) else {
        return;
    };
    let (is_paused, awaits_batch) = (record.pause == Some(true), record.awaited_batch().is_some());
    let blocked_until = placement.attempts().lingering.until(id, ledger.now(io));
    let early = ledger.early_plan(io, id).map(|plan| plan.due());
    let (input, deadline) = match (delay.filter(|delay| !delay.is_zero()), blocked_until) {
        _ if is_paused => (Input::Hold, None),
        _ if awaits_batch => (Input::Wait, None),
        _ if early.is_some() => (Input::Schedule, early.flatten()),
        (Some(delay), _) => (Input::Delay, Some(ledger.clock().after(io, delay))),
        (None, Some(until)) => (Input::Block, Some(until)),
        (None, None) => (Input::Queue, None),
    };
    apply_until(io, ledger, placement, callers, id, input, deadline);
}

/// The only place where an attempt stops being current. `answer` is the job's outcome if nothing follows.
pub(in crate::hub) fn end_attempt(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    cause: Cause,
    answer: Answer,
) {
    let Some(mut attempt) = placement.end_attempt(io, ledger, id, cause) else {
        return;
    };
    let Some(next) = ledger.end_attempt(io, id, &mut attempt, cause, &answer) else {
        return;
    };
    match next {
        Next::Finish(Verdict::Aborted) if cause != Cause::Aborted => {
            finish_aborted(io, ledger, placement, callers, id)
        }
        Next::Finish(Verdict::Failed) if matches!(cause, Cause::Lost(_)) => {
            let (max, last) = (ledger.config().max_losses, error_text(&answer));
            let error = format!(
                "the job has lost its worker too often (`max_losses` is {max}); the last time, {}",
                last.unwrap_or_default()
            );
            let answer = Failure::new(&error).of_kind(Failure::WORKER_LOST).failed();
            finish(io, ledger, placement, callers, id, Verdict::Failed, answer)
        }
        Next::Finish(verdict) => finish(io, ledger, placement, callers, id, verdict, answer),
        Next::Requeue => requeue(io, ledger, placement, callers, id, attempt.delay_after),
        Next::Retry(delay) => {
            let delay = blame::jittered(delay, random(&attempt.key));
            requeue(io, ledger, placement, callers, id, Some(delay));
        }
    }
    ledger.after_commit(Commit::Release(attempt.worker, attempt.key, None));
}

/// Stores the outcome of a job that has no attempt.
pub(super) fn finish(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    verdict: Verdict,
    answer: Answer,
) {
    if !ledger.set_outcome(id, verdict, &answer) {
        return;
    }
    apply(io, ledger, placement, callers, id, Input::Finish(verdict));
    ledger.after_commit(Commit::Finish(id, verdict, answer));
    placement.drop_signals(id);
}

pub(in crate::hub) fn finish_aborted(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
) {
    let answer = failure::aborted();
    finish(io, ledger, placement, callers, id, Verdict::Aborted, answer);
}

/// Call it when a job has been aborted and when a write has failed, since either may come first (specification, 16.1.9).
pub(in crate::hub) fn discard_oversized(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
) {
    if ledger.discard_oversized(id) {
        finish_aborted(io, ledger, placement, callers, id);
    }
}

pub(in crate::hub) fn handle_finish_committed(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    verdict: Verdict,
    answer: &Answer,
) {
    let expiry = ledger.clock().after(io, ledger.config().keep_results);
    let input = Input::Committed(verdict);
    if apply_until(io, ledger, placement, callers, id, input, Some(expiry))
        && let Some(job) = ledger.job(id)
    {
        callers.end_all(id, answer, job.record.total_parts);
        ledger.regain(id);
        // One goes in any case, so that evictions keep up with a write that finishes many jobs.
        if ledger.evict(io) {
            ledger.trim(io);
        }
    }
}

/// As [`revive`], and logs it.
pub(in crate::hub) fn retry_one(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    by: &AppId,
    from_start: bool,
) {
    if let Some(Job { record, .. }) = ledger.job(id) {
        tracing::info!(job = %record.name, key = record.key.as_str(), %by, "retrying a job");
    }
    revive(io, ledger, placement, callers, id, by, from_start);
}

/// Queues a failed or aborted job again.
pub(in crate::hub) fn revive(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    by: &AppId,
    from_start: bool,
) {
    if !ledger.clear_outcome(io, id, by, from_start) {
        return;
    }
    requeue(io, ledger, placement, callers, id, None);
    ledger.after_commit(Commit::Accept(id));
}

pub(in crate::hub) fn handle_deadlines(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
) {
    placement.handle_timeout(ledger.now(io));
    ledger.trim(io);
    let (now, date) = (ledger.now(io), ledger.clock().certain_date(io.now));
    for _ in 0..DEADLINE_BATCH {
        let Some(id) = ledger.pop_due(now, date) else {
            return;
        };
        if placement.request_list(id) {
            apply(io, ledger, placement, callers, id, Input::Expire);
        } else {
            requeue(io, ledger, placement, callers, id, None);
        }
    }
}

/// Derives a random number from an attempt key, which has a random part.
fn random(key: &str) -> u16 {
    let hash = Sha256::digest(key);
    u16::from_be_bytes([hash[0], hash[1]])
}
