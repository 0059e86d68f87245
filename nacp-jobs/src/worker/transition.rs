//! What happens when a job leaves one state and enters the next.

use nacp_link::{Answer, Undelivered};

use super::Worker;
use super::attempt::Attempt;
use super::job::Job;
use super::state::{Input, State, Stop};
use crate::effect::Effect;
use crate::effect::mailbox::Interrupted;
use crate::failure::{self, Failure};
use crate::ids::JobId;
use crate::io::{Io, Purpose};
use crate::owner::readers::Conclusion;
use crate::owner::record::Verdict;

impl Worker {
    /// Applies an input and those that follow from it at once. This is the only place where a job's state changes.
    pub(super) fn apply(&mut self, io: &mut Io, id: JobId, input: Input) {
        let mut next = Some(input);
        while let Some(input) = next
            && let Some(job) = self.jobs.get_mut(id)
            && let Some(to) = job.state.on(input)
        {
            let from = std::mem::replace(&mut job.state, to);
            job.step = job.step.wrapping_add(1);
            tracing::trace!(job = %job.name, key = job.caller_key(), ?from, ?input, ?to, "job transition");
            self.leave(io, id, from, to);
            next = self.enter(io, id, from, to);
        }
        self.publish(id);
        self.advance_attempt(io, id);
        self.complete_controls(io, id);
    }

    /// Sends an attempt's next report or, after the last one, its response. Discards a released attempt once its handler has ended.
    pub(super) fn advance_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.attempt().is_some()) else {
            return;
        };
        if job.attempt().is_some_and(Attempt::is_released) {
            if !job.state.has_running_handler() {
                self.apply(io, id, Input::Discard);
            }
        } else if let Some(ending) = job.report(io, id) {
            for reader in self.readers.ids(id) {
                self.readers.end(reader, ending.clone());
            }
        }
    }

    /// Ends a job without an outcome.
    pub(super) fn discard(&mut self, io: &mut Io, id: JobId, answer: Answer) {
        if let Some(job) = self.jobs.get_mut(id) {
            let request = job.header.id.clone();
            job.set_answer(answer.clone());
            io.emit(Effect::Skipped { request, answer });
            self.apply(io, id, Input::Discard);
        }
    }

    fn leave(&mut self, io: &mut Io, id: JobId, from: State, to: State) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        self.slots.handle_transition(id, job, from);
        if from == State::Quarantined {
            job.detail().quarantine = None;
        }
        if from.has_running_handler()
            && !to.has_running_handler()
            && let Some(run) = job.detail().run.take()
        {
            self.runs.fail_items(io, run);
        }
        // An interrupted handler can still crash the process.
        if !matches!(
            to,
            State::Isolating
                | State::Queued
                | State::Starting
                | State::Running
                | State::Stopping(_)
        ) {
            self.clear_suspect(io, id);
        }
    }

    /// Returns the input that follows without waiting.
    fn enter(&mut self, io: &mut Io, id: JobId, from: State, to: State) -> Option<Input> {
        let job = self.jobs.get_mut(id)?;
        match to {
            State::AwaitingHandler => self.slots.has_handler(&job.name).then_some(Input::Enqueue),
            State::Isolating => {
                self.slots.bind(job);
                self.suspects.insert(id).then_some(Input::Enqueue)
            }
            State::Queued => {
                if from.has_running_handler() {
                    job.set_starts(0);
                }
                self.slots.enqueue(id, job);
                // Starting here keeps jobs and abilities in the order of their requests.
                let is_next = self.slots.next_job(job.handler?) == Some(id);
                (is_next && self.shutdown.is_serving()).then_some(Input::Slot)
            }
            State::Starting => {
                job.set_starts(job.header.starts.saturating_add(1));
                if job.wants_pause {
                    return Some(Input::Pause);
                }
                self.store.save_header(job);
                self.store.await_commit(id, job)
            }
            State::Held | State::Paused | State::Suspended => {
                // Neither a pause nor a graceful stop is evidence of a crash.
                self.store.reset_starts(job);
                None
            }
            State::Running if from == State::Starting => {
                let handler = job.handler?;
                let is_limited = self.slots.acquire(handler);
                let outlives_node = is_limited || (job.key.is_some() && self.store.is_open());
                self.runs.start(io, id, job, handler, outlives_node);
                None
            }
            State::Running => None,
            State::Stopping(stop) => {
                let run = job.run()?;
                let reason = match stop {
                    Stop::Abort => Interrupted::Aborted,
                    Stop::Drain => Interrupted::Cancelled(Undelivered::Terminated),
                    Stop::Timeout | Stop::Superseded | Stop::Restart => {
                        Interrupted::Cancelled(Undelivered::Discarded)
                    }
                };
                self.runs
                    .interrupt(io, run, reason, &mut self.jobs, &mut self.readers);
                None
            }
            State::Quarantined => {
                let (key, reason) = (job.caller_key(), job.quarantine_reason());
                tracing::error!(job = %job.name, key, reason, "job quarantined; it stays in the store");
                self.slots.unbind(io, job);
                self.report_quarantine(io, id);
                None
            }
            State::Committing => self.enter_committing(io, id, from),
            State::Finished | State::Discarded => {
                self.finish(io, id, to == State::Finished);
                None
            }
        }
    }

    fn enter_committing(&mut self, io: &mut Io, id: JobId, from: State) -> Option<Input> {
        let job = self.jobs.get_mut(id)?;
        if !from.has_running_handler() {
            let (request, answer) = (job.header.id.clone(), failure::aborted());
            job.set_answer(answer.clone());
            io.emit(Effect::Skipped { request, answer });
        }
        if from == State::Stopping(Stop::Timeout) {
            job.set_answer(failure::timed_out());
        }
        let answer = job.detail().answer.as_deref()?.clone();
        let verdict = job.verdict(&answer);
        if verdict == Verdict::Failed {
            log_failure(job, &answer);
        }
        if job.attempt().is_some() {
            // Its hub commits the outcome, and then releases it.
            self.controls.end(io, id, verdict.stage());
            return None;
        }
        if job.key.is_some() {
            let mut outcome = self.outcomes.record(io, &self.clock, job, &answer);
            // Its callers have not learned of an abort that a crash interrupted.
            outcome.summary.is_reported &=
                from.has_running_handler() || from == State::Committing || !job.is_abort_committed;
            job.detail().outcome = Some(Box::new(outcome));
            self.store.save_outcome(job);
        }
        self.store.await_commit(id, job)
    }

    /// Removes a job and responds to its readers.
    fn finish(&mut self, io: &mut Io, id: JobId, has_outcome: bool) {
        let Some(mut job) = self.jobs.remove(id) else {
            return;
        };
        self.slots.unbind(io, &mut job);
        let detail = std::mem::take(job.detail());
        let key = job.job_key().filter(|_| detail.attempt.is_none());
        if let Some(mut attempt) = detail.attempt {
            attempt.release(io, &job.header.from);
            self.hubs.remove(&job);
        }
        let answer = detail.answer.map(|it| *it).unwrap_or_else(|| {
            Failure::new("another worker has taken over this job")
                .unavailable()
                .rejected()
        });
        if has_outcome {
            self.controls.end(io, id, job.verdict(&answer).stage());
        }
        let mut token = detail.on_response;
        match (key, detail.outcome.filter(|_| has_outcome)) {
            (Some(key), Some(outcome)) => {
                let (parts, is_failure) = (outcome.summary.parts, answer.result().is_none());
                let fresh = self.outcomes.period();
                let retained =
                    self.outcomes
                        .retain(io, key, *outcome, fresh, &self.jobs, &mut self.store);
                let ending = Conclusion {
                    answer,
                    parts,
                    reports: is_failure.then_some(Purpose::Report(retained)),
                };
                for reader in self.readers.ids(id) {
                    self.readers.end(reader, ending.clone());
                }
            }
            (key, _) => {
                if let Some(key) = key {
                    self.outcomes.revert(&key, &mut self.store);
                }
                for reader in self.readers.ids(id) {
                    self.readers
                        .dismiss(io, reader, answer.clone(), token.take());
                }
            }
        }
        if let Some(token) = token {
            io.settle(token, Ok(()));
        }
    }

    /// Lets the next crash suspect run.
    pub(super) fn clear_suspect(&mut self, io: &mut Io, id: JobId) {
        if let Some(next) = self.suspects.remove(id) {
            self.apply(io, next, Input::Enqueue);
        }
    }

    /// Gives the readers of a quarantined job the reason.
    pub(super) fn report_quarantine(&mut self, io: &mut Io, id: JobId) {
        let job = self.jobs.get_mut(id);
        let Some((reason, reported)) = job.and_then(|job| job.detail().quarantine.as_deref_mut())
        else {
            return;
        };
        let answer = Failure::new(format!("quarantined: {reason}"))
            .of_kind(Failure::QUARANTINED)
            .failed();
        for reader in self.readers.ids(id) {
            reported.get_or_insert(io.now);
            self.readers.dismiss(io, reader, answer.clone(), None);
        }
    }

    pub(super) fn quarantine(&mut self, io: &mut Io, id: JobId, reason: String) {
        if let Some(job) = self.jobs.get_mut(id) {
            job.detail().quarantine = Some(Box::new((reason, None)));
            self.apply(io, id, Input::Quarantine);
        }
    }

    /// Tries a quarantined job again, if its record is readable.
    pub(super) fn release(&mut self, io: &mut Io, id: JobId) {
        let is_releasable =
            |job: &&mut Job| job.state == State::Quarantined && !job.is_unreadable();
        if let Some(job) = self.jobs.get_mut(id).filter(is_releasable) {
            self.store.reset_starts(job);
            self.apply(io, id, Input::Release);
        }
    }
}

fn log_failure(job: &Job, answer: &Answer) {
    let failure = Failure::read(answer.payload());
    let (key, error) = (job.caller_key(), Failure::redact(&failure.error));
    let attempt = job.attempt().map(Attempt::number);
    if failure.is_unavailable {
        tracing::info!(job = %job.name, key, attempt, reason = error, "job handed back");
    } else {
        tracing::warn!(job = %job.name, key, attempt, why = answer.why(), error, "job failed");
    }
}
