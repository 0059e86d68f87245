//! Handlers: their registration, what they call while they run, and how they end.

use nacp_link::{Answer, Token, Undelivered};
use nacp_proto::{Payload, Text};

use crate::failure::{self, Failure};
use crate::ids::{HandlerId, JobId, RunId};
use crate::io::Io;
use crate::stream::Streaming;
use crate::worker::Worker;
use crate::worker::job::Job;
use crate::worker::runs::Output;
use crate::worker::slots::SharedSlots;
use crate::worker::state::{Input, State, Stop};
use crate::worker::suspects::is_crashing;

impl Worker {
    pub(crate) fn add_handler(
        &mut self,
        io: &mut Io,
        name: Text,
        limit: Option<usize>,
        shared: Option<SharedSlots>,
    ) -> HandlerId {
        let handler = self.slots.add_handler(io, name.clone(), limit, shared);
        // The new handler may decode what the old one could not.
        let may_retry = |job: &Job| job.name == name && !is_crashing(job);
        for id in self.jobs.select(&may_retry) {
            self.release(io, id);
        }
        self.resume_restored(io);
        handler
    }

    pub(crate) fn has_handler(&self, name: &str) -> bool {
        self.slots.has_handler(name)
    }

    pub(crate) fn remove_handler(&mut self, io: &mut Io, name: &str) {
        self.slots.remove_handler(io, name);
    }

    pub(crate) fn set_streaming(&mut self, handler: HandlerId, streaming: Streaming) {
        self.slots.set_streaming(handler, streaming);
    }

    pub(crate) fn set_cancellable(&mut self, handler: HandlerId) {
        self.slots.set_cancellable(handler);
    }

    pub(crate) fn is_cancellable(&self, handler: HandlerId) -> bool {
        self.slots.is_cancellable(handler)
    }

    pub(crate) fn streaming(&self, handler: HandlerId) -> Option<Streaming> {
        self.slots.streaming(handler)
    }

    pub(crate) fn progress(&mut self, io: &mut Io, run: RunId, payload: &Payload) {
        if let Some((id, job)) = self.runs.job_of(run, &mut self.jobs) {
            job.detail().progress = Some(payload.clone());
            self.readers.progress(io, id, payload);
        }
    }

    /// Changes the log of a run. Returns `false` if it is not an attempt.
    pub(crate) fn log(&mut self, io: &mut Io, run: RunId, text: &str, is_redrawn: bool) -> bool {
        let Some((id, job)) = self.runs.job_of(run, &mut self.jobs) else {
            return false;
        };
        let Some(attempt) = job.attempt_mut() else {
            return false;
        };
        attempt.log(io, id, text, is_redrawn);
        true
    }

    pub(crate) fn send_item(
        &mut self,
        io: &mut Io,
        run: RunId,
        payload: Payload,
        is_part: bool,
        token: Token,
    ) {
        let output = Output {
            token,
            payload,
            is_part,
        };
        self.runs
            .send_item(io, run, output, &mut self.jobs, &mut self.readers);
    }

    pub(crate) fn cancel_item(&mut self, io: &mut Io, run: RunId, token: Token) {
        self.runs
            .cancel_item(io, run, token, &mut self.jobs, &mut self.readers);
    }

    pub(crate) fn checkpoint(&mut self, io: &mut Io, run: RunId, state: Payload, token: Token) {
        if self.shutdown.is_abandoned() {
            return io.settle(token, Err(Undelivered::Terminated));
        }
        let job = self.runs.job_of(run, &mut self.jobs);
        let Some((id, job)) = job.filter(|(_, job)| job.key.is_some()) else {
            return io.settle(token, Ok(()));
        };
        self.runs.checkpoint(run, job, state);
        match job.attempt_mut() {
            Some(attempt) => {
                attempt.checkpoint(io, token);
                self.advance_attempt(io, id);
            }
            None => self.store.save_checkpoint(io, id, job, token),
        }
    }

    pub(crate) fn pause_point(&mut self, io: &mut Io, run: RunId) {
        if let Some((id, job)) = self.runs.job_of(run, &mut self.jobs)
            && job.wants_pause
        {
            self.apply(io, id, Input::Pause);
        }
    }

    pub(crate) fn handle_decode_error(&mut self, run: RunId, error: &str) {
        self.runs.handle_decode_error(run, error);
    }

    pub(crate) fn respond(&mut self, io: &mut Io, run: RunId, result: Payload, token: Token) {
        let job = self.runs.job_of(run, &mut self.jobs);
        let Some((id, job)) = job
            .filter(|(_, job)| job.attempt().is_none_or(|attempt| !attempt.is_released()))
            .filter(|(_, job)| job.state != State::Stopping(Stop::Timeout))
        else {
            return io.settle(token, Err(Undelivered::Discarded));
        };
        job.set_answer(Answer::ok(result));
        job.detail().on_response = Some(token);
        self.runs.linger(io, id, &self.jobs, &self.readers);
        self.apply(io, id, Input::Succeed);
    }

    pub(crate) fn handle_returned(&mut self, io: &mut Io, id: RunId, answer: Answer) {
        let decode_error = self.runs.take_decode_error(id);
        if let Some((job, _)) = self.runs.job_of(id, &mut self.jobs) {
            self.conclude(io, job, answer, decode_error);
        }
        if let Some(handler) = self.runs.remove(id) {
            self.slots.release(io, handler);
        }
    }

    fn conclude(&mut self, io: &mut Io, id: JobId, answer: Answer, decode_error: Option<String>) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        if answer.result().is_some() {
            job.set_answer(answer);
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
            job.set_answer(if job.is_aborted() {
                failure::after_abort(answer)
            } else {
                answer
            });
        }
        self.apply(io, id, Input::Fail);
    }
}
