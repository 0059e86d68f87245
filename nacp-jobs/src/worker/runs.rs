//! Running handlers, and what they call.

use std::collections::VecDeque;

use nacp_link::{Answer, Refused, Tell, Token, Undelivered};
use nacp_proto::Payload;

use super::job::Job;
use super::state::{Input, State, Stop};
use super::{Phase, Worker};
use crate::effect::{Effect, Start};
use crate::failure::{self, Failure};
use crate::ids::{HandlerId, JobId, RunId};
use crate::io::{Io, Purpose};
use crate::mailbox::Interrupted;
use crate::owner::readers::{Item, Receipt};

/// One execution of a handler. It holds a slot until it returns, even if it has responded early.
#[derive(Debug)]
pub(super) struct Run {
    job: JobId,
    handler: HandlerId,
    /// Whether a graceful shutdown waits for it after the links have closed.
    pub(super) outlives_node: bool,
    interrupted: Option<Interrupted>,
    /// Why the handler could not decode its checkpoint.
    decode_error: Option<String>,
    /// The item that the readers have been offered, and the best receipt so far.
    current: Option<(Item, Result<(), Undelivered>)>,
    /// The first part that failed for the handler, which will send it again after its checkpoint.
    unconfirmed: Option<u64>,
    /// Items behind the current one, each with whether it is a part.
    waiting: VecDeque<(Token, Payload, bool)>,
}

impl Run {
    pub(super) fn current_part(&self) -> Option<&Item> {
        self.current
            .as_ref()
            .map(|(item, _)| item)
            .filter(|item| item.number.is_some())
    }
}

/// The error for a handler whose output can reach no caller any more.
fn refusal(interrupted: Option<Interrupted>) -> Undelivered {
    match interrupted {
        Some(Interrupted::Cancelled(reason)) => reason,
        Some(Interrupted::Aborted) | None => Undelivered::Discarded,
    }
}

impl Worker {
    pub(super) fn start_run(&mut self, io: &mut Io, id: JobId) -> Option<RunId> {
        let job = self.jobs.get_mut(id)?;
        let (run, handler) = (RunId(io.next_id()), job.handler?);
        let is_limited = self.slots.acquire(handler);
        let state = Run {
            job: id,
            handler,
            outlives_node: is_limited || (job.key.is_some() && self.store.is_open()),
            interrupted: None,
            decode_error: None,
            current: None,
            unconfirmed: None,
            waiting: VecDeque::new(),
        };
        self.runs.insert(run, state);
        job.detail().run = Some(run);
        job.detail().next_part = job.header.parts;
        io.emit(Effect::Start(Box::new(Start {
            run,
            handler,
            name: job.name.clone(),
            key: job
                .attempt()
                .map(|attempt| &attempt.key)
                .or(job.key.as_ref())
                .cloned(),
            attempt: job.attempt().map_or(1, |attempt| attempt.number),
            from: job.header.from.clone(),
            request: job.header.id.clone(),
            headers: job.header.headers.clone(),
            deadline: job.deadline,
            // Only a keyed job can start again.
            argument: if job.key.is_some() {
                job.argument.clone()
            } else {
                std::mem::take(&mut job.argument)
            },
            checkpoint: job.checkpoint().cloned(),
            mailbox: std::mem::take(&mut job.detail().mailbox),
            opening: job.detail().opening.take(),
        })));
        Some(run)
    }

    /// Returns the job of a run that has not responded.
    pub(super) fn job_of(&mut self, run: RunId) -> Option<(JobId, &mut Job)> {
        let id = self.runs.get(&run)?.job;
        Some((
            id,
            self.jobs.get_mut(id).filter(|job| job.run() == Some(run))?,
        ))
    }

    pub(super) fn interrupt(&mut self, io: &mut Io, id: RunId, reason: Interrupted) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        if run.interrupted.is_none() || reason == Interrupted::Aborted {
            run.interrupted = Some(reason);
            io.emit(Effect::Interrupt { run: id, reason });
        }
        self.stream(io, id);
    }

    pub(crate) fn progress(&mut self, io: &mut Io, run: RunId, payload: &Payload) {
        if let Some((id, job)) = self.job_of(run) {
            job.detail().progress = Some(payload.clone());
            self.readers.progress(io, id, payload);
        }
    }

    pub(crate) fn send_item(
        &mut self,
        io: &mut Io,
        id: RunId,
        payload: Payload,
        is_part: bool,
        token: Token,
    ) {
        match self.send_unqueued(io, id, &payload, is_part, token) {
            Some(Ok(())) => return,
            Some(Err(Refused::Undelivered(reason))) => return io.settle(token, Err(reason)),
            Some(Err(Refused::Full)) | None => {}
        }
        let has_job = self.job_of(id).is_some();
        match self.runs.get_mut(&id).filter(|_| has_job) {
            Some(run) => run.waiting.push_back((token, payload, is_part)),
            None => return io.settle(token, Err(Undelivered::Discarded)),
        }
        self.streaming.insert(id);
        self.stream(io, id);
    }

    /// Pipelines the items of a job without a key, which has one reader and no position to agree on.
    fn send_unqueued(
        &mut self,
        io: &mut Io,
        run: RunId,
        payload: &Payload,
        is_part: bool,
        token: Token,
    ) -> Option<Result<(), Refused>> {
        let is_next = !self.streaming.contains(&run);
        let (id, job) = self
            .job_of(run)
            .filter(|(_, job)| is_next && job.key.is_none())?;
        if !is_part {
            job.detail().progress = Some(payload.clone());
        }
        let request = &self.readers.of(id).next()?.1.running;
        Some(if is_part {
            io.send(Purpose::Part(token), |node, now, token| {
                node.tell(now, request, (Tell::Part, payload), Some(token))
            })
            .map(drop)
        } else {
            io.node.process(io.now, request, payload, Some(token))
        })
    }

    /// Withdraws an item unless a reader has been sent it.
    pub(crate) fn cancel_item(&mut self, io: &mut Io, id: RunId, token: Token) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        run.waiting.retain(|(waiting, ..)| *waiting != token);
        let retracted = run.current.take_if(|(item, receipt)| {
            item.token == token && receipt.is_err() && self.readers.retract(run.job, token)
        });
        if let Some(number) = retracted.and_then(|(item, _)| item.number)
            && let Some((_, job)) = self.job_of(id)
        {
            job.detail().next_part = number;
        }
        self.stream(io, id);
    }

    /// Completes the current item if it has been consumed, and offers the next.
    pub(super) fn stream(&mut self, io: &mut Io, id: RunId) {
        while let Some(run) = self.runs.get_mut(&id)
            && let Some(job) = self.jobs.get_mut(run.job)
        {
            if let Some((item, receipt)) = &run.current {
                // A hub holds a part until it has a caller, which must not delay a handover.
                let is_handing_over = job.attempt().is_some() && run.interrupted.is_some();
                let result = match (job.key.is_some(), item.number, *receipt) {
                    _ if !is_handing_over && self.readers.is_awaited(io, run.job, item.token) => {
                        return;
                    }
                    (true, None, _) => Ok(()),
                    (true, Some(_), Err(_)) if run.interrupted.is_none() => return,
                    (true, Some(_), Err(_)) => Err(refusal(run.interrupted)),
                    (_, _, receipt) => receipt,
                };
                io.settle(item.token, result);
                if result.is_err() {
                    run.unconfirmed = run.unconfirmed.or(item.number);
                }
                run.current = None;
            }
            let Some((token, payload, is_part)) = run.waiting.pop_front() else {
                break;
            };
            let detail = job.detail();
            let item = Item {
                token,
                payload,
                number: is_part.then_some(detail.next_part),
            };
            if is_part {
                detail.next_part = detail.next_part.saturating_add(1);
            } else {
                detail.progress = Some(item.payload.clone());
            }
            self.readers.offer_all(io, run.job, &item);
            run.current = Some((item, Err(Undelivered::Discarded)));
        }
        self.streaming.remove(&id);
    }

    pub(super) fn handle_receipt(&mut self, io: &mut Io, (job, token, result): Receipt) {
        if let Some(id) = self.jobs.get(job).and_then(|job| job.run())
            && let Some((item, best)) = self.runs.get_mut(&id).and_then(|run| run.current.as_mut())
            && item.token == token
        {
            *best = best.or(result);
            self.stream(io, id);
        }
    }

    /// Stops a handler's waiting for its readers.
    pub(super) fn fail_items(&mut self, io: &mut Io, id: RunId) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        self.streaming.remove(&id);
        let reason = refusal(run.interrupted);
        if let Some((item, _)) = run.current.take() {
            io.settle(item.token, Err(reason));
        }
        for (token, ..) in run.waiting.drain(..) {
            io.settle(token, Err(reason));
        }
    }

    pub(crate) fn checkpoint(&mut self, io: &mut Io, run: RunId, state: Payload, token: Token) {
        if self.phase == Phase::Abandoned {
            return io.settle(token, Err(Undelivered::Terminated));
        }
        let unconfirmed = self
            .runs
            .get(&run)
            .and_then(|run| run.unconfirmed.or_else(|| run.current_part()?.number));
        let Some((id, job)) = self.job_of(run).filter(|(_, job)| job.key.is_some()) else {
            return io.settle(token, Ok(()));
        };
        job.set_starts(0);
        job.header.parts = unconfirmed.unwrap_or_else(|| job.detail().next_part);
        job.detail().checkpoint = Some(state);
        if let Some(run) = self.runs.get_mut(&run) {
            // The handler has recovered, so a later failure is an ordinary one.
            run.decode_error = None;
        }
        if self.jobs.get(id).is_some_and(|job| job.attempt().is_some()) {
            return self.report_checkpoint(io, id, token);
        }
        if let Some(job) = self.jobs.get(id) {
            self.store.save_checkpoint(io, id, job, token);
        }
    }

    pub(crate) fn pause_point(&mut self, io: &mut Io, run: RunId) {
        if let Some((id, _)) = self.job_of(run).filter(|(_, job)| job.wants_pause) {
            self.apply(io, id, Input::Pause);
        }
    }

    pub(crate) fn handle_decode_error(&mut self, run: RunId, error: &str) {
        if let Some(run) = self.runs.get_mut(&run) {
            run.decode_error = Some(format!("cannot read the checkpoint: {error}"));
        }
    }

    pub(crate) fn respond(&mut self, io: &mut Io, run: RunId, result: Payload, token: Token) {
        let Some((id, job)) = self
            .job_of(run)
            .filter(|(_, job)| job.attempt().is_none_or(|attempt| !attempt.is_released))
            .filter(|(_, job)| job.state != State::Stopping(Stop::Timeout))
        else {
            return io.settle(token, Err(Undelivered::Discarded));
        };
        job.detail().answer = Some(Answer::ok(result));
        job.detail().on_response = Some(token);
        self.apply(io, id, Input::Succeed);
    }

    pub(crate) fn handle_returned(&mut self, io: &mut Io, id: RunId, answer: Answer) {
        let decode_error = self
            .runs
            .get_mut(&id)
            .and_then(|run| run.decode_error.take());
        if let Some((job, _)) = self.job_of(id) {
            self.conclude(io, job, answer, decode_error);
        }
        let Some(Run { handler, .. }) = self.runs.remove(&id) else {
            return;
        };
        self.slots.release(io, handler);
    }

    fn conclude(&mut self, io: &mut Io, id: JobId, answer: Answer, decode_error: Option<String>) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        if answer.result().is_some() {
            job.detail().answer = Some(answer);
            return self.apply(io, id, Input::Succeed);
        }
        let failure = Failure::read(answer.payload());
        let decode_error =
            decode_error.or_else(|| failure.is(Failure::BAD_ARGUMENT).then_some(failure.error));
        // Another release accepted this job, and may return.
        if let Some(reason) =
            decode_error.filter(|_| job.is_restored && job.state.on(Input::Quarantine).is_some())
        {
            self.store.reset_starts(job);
            return self.quarantine(io, id, reason);
        }
        if job.state.on(Input::Fail) == Some(State::Committing) {
            job.detail().answer = Some(if job.is_aborted() {
                failure::after_abort(answer)
            } else {
                answer
            });
        }
        self.apply(io, id, Input::Fail);
    }
}
