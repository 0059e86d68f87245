//! Signals, cancelled requests, and the operator's view of jobs (specification, 15.6).

use nacp_link::{Answer, JobAction, Reason, RunningId, Settlement, Undelivered};
use nacp_proto::{AppId, Outcome, Payload, Signal, Text};

use crate::effect::Effect;
use crate::effect::mailbox::Interrupted;
use crate::failure::{self, Failure};
use crate::ids::{JobId, ReaderId, RunId};
use crate::io::{Io, Purpose, Timer};
use crate::owner::controls::{Operator, PendingControl};
use crate::owner::record::Field;
use crate::wire::Control;
use crate::wire::status::JobInfo;
use crate::worker::Worker;
use crate::worker::job::Job;
use crate::worker::state::{Input, State};

impl Worker {
    pub(crate) fn handle_signal(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        from: &AppId,
        signal: Signal,
    ) {
        let Some((reader, id)) = self.readers.find(request) else {
            return;
        };
        if self
            .jobs
            .get(id)
            .is_none_or(|job| job.allows(io, from, JobAction::Control, true))
        {
            return self.signal(io, id, from, signal);
        }
        // A signal has no response of its own that could carry the refusal.
        self.readers.dismiss(io, reader, failure::forbidden(), None);
        self.cancel_unkeyed(io, id, Undelivered::Discarded);
    }

    /// Returns the run that ends with a request, because its job has no key.
    pub(crate) fn unkeyed_run(&self, request: &RunningId) -> Option<RunId> {
        let (_, id) = self.readers.find(request)?;
        self.jobs.get(id).filter(|job| job.key.is_none())?.run()
    }

    /// Handles the end of a request's link. Returns `false` if the request is for neither a job nor a slot.
    pub(crate) fn handle_cancelled(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        reason: Undelivered,
    ) -> bool {
        let Some((reader, id)) = self.readers.find(request) else {
            return self.vacancies.dismiss(io, request);
        };
        self.linger_if_unkeyed(io, id);
        self.readers.lose(io, reader, reason);
        self.cancel_unkeyed(io, id, reason);
        true
    }

    /// Ends the requests that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, io: &mut Io) {
        for (id, reader) in self.jobs.revoked_readers(io, &self.readers) {
            self.linger_if_unkeyed(io, id);
            self.readers.dismiss(io, reader, failure::forbidden(), None);
            self.cancel_unkeyed(io, id, Undelivered::Discarded);
        }
    }

    /// An unfinished job with a key has limits of its own.
    fn linger_if_unkeyed(&mut self, io: &mut Io, id: JobId) {
        if self.jobs.get(id).is_some_and(|job| job.key.is_none()) {
            self.runs.linger(io, id, &self.jobs, &self.readers);
        }
    }

    /// A job without a key ends with its request.
    fn cancel_unkeyed(&mut self, io: &mut Io, id: JobId, reason: Undelivered) {
        if self.jobs.get(id).is_some_and(|job| job.key.is_none()) {
            self.interrupt_and_discard(io, id, Interrupted::Cancelled(reason));
        }
    }

    fn interrupt_and_discard(&mut self, io: &mut Io, id: JobId, reason: Interrupted) {
        if let Some(run) = self.jobs.get(id).and_then(Job::run) {
            self.runs
                .interrupt(io, run, reason, &mut self.jobs, &mut self.readers);
        }
        self.apply(io, id, Input::Discard);
    }

    /// Responds to a job without a key at once, and stops its handler.
    pub(super) fn cut_short(
        &mut self,
        io: &mut Io,
        id: JobId,
        reason: Interrupted,
        answer: Answer,
    ) {
        self.linger_if_unkeyed(io, id);
        for reader in self.readers.ids(id) {
            let token = io.token(Purpose::OptionalResponse);
            self.readers
                .dismiss(io, reader, answer.clone(), Some(token));
        }
        self.interrupt_and_discard(io, id, reason);
    }

    pub(crate) fn expire_run(&mut self, io: &mut Io, run: RunId) {
        if let Some((id, _)) = self.runs.job_of(run, &mut self.jobs) {
            self.abort(io, id);
            self.cut_short(io, id, Interrupted::Aborted, Failure::deadline_exceeded());
        }
    }

    pub(crate) fn abort_run(&mut self, io: &mut Io, run: RunId) {
        if let Some((id, _)) = self.runs.job_of(run, &mut self.jobs) {
            self.abort(io, id);
        }
    }

    /// Aborts a job as its caller would.
    fn abort(&mut self, io: &mut Io, id: JobId) {
        if let Some(from) = self.jobs.get(id).map(|job| job.header.from.clone()) {
            self.signal(io, id, &from, Signal::Abort);
        }
    }

    pub(crate) fn handle_status_settled(
        &mut self,
        io: &mut Io,
        reader: ReaderId,
        settlement: &Settlement,
    ) {
        self.readers.handle_status_settled(io, reader, settlement);
        // The caller has withdrawn its request before it could learn that it should abort the job.
        if let Settlement::Answered(answered) = settlement
            && matches!(&answered.response.outcome, Outcome::NotOk { why: Some(why) } if *why == Reason::HasNoConsumer.as_str())
            && let Some(id) = self.readers.job_of(reader)
            && self.jobs.get(id).is_some_and(|job| job.is_cancellable)
        {
            self.abort(io, id);
        }
    }

    pub(super) fn signal(&mut self, io: &mut Io, id: JobId, from: &AppId, signal: Signal) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        let user = (job.origin()).map(|it| it.user.as_ref().unwrap_or(&it.from).clone());
        let (signal, mut charge) = self.unread.admit(io, from, user, signal);
        let is_abort = signal == Signal::Abort;
        if is_abort && job.has_succeeded() {
            job.is_abort_deferred = true;
            return self.discard_oversized(io, id);
        }
        let is_ignored = match is_abort {
            true => job.is_aborted(),
            false => job.state == State::Committing || job.is_unreadable(),
        };
        if is_ignored {
            return;
        }
        if job.run().is_none() {
            job.detail().mailbox.push(signal.clone(), charge.take());
        }
        let wants_pause =
            matches!(signal, Signal::Pause | Signal::Resume).then(|| signal == Signal::Pause);
        io.emit(Effect::Signal {
            request: job.header.id.clone(),
            run: job.run(),
            signal,
            charge,
        });
        if is_abort {
            self.store.set_aborted(id, job);
            self.apply(io, id, Input::Abort);
            self.discard_oversized(io, id);
        } else if let Some(wants_pause) = wants_pause {
            self.set_paused(io, id, wants_pause);
        }
    }

    fn set_paused(&mut self, io: &mut Io, id: JobId, wants_pause: bool) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        let is_starting = job.state == State::Starting;
        self.store.set_paused(job, wants_pause);
        if !wants_pause {
            self.release(io, id);
            self.apply(io, id, Input::Resume);
        } else if is_starting {
            self.apply(io, id, Input::Pause);
        }
    }

    /// Discards the values of an aborted job that a failing store may have no room for (specification, 15.4.8).
    ///
    /// Call it when a job has been aborted and when a write has failed, since either may come first.
    pub(super) fn discard_oversized(&mut self, io: &mut Io, id: JobId) {
        let job = self.jobs.get(id);
        let Some(job) = job.filter(|job| job.is_aborted() || job.is_abort_deferred) else {
            return;
        };
        let blocks = |field| self.store.is_blocked_by(job, field);
        if job.state == State::Committing {
            if blocks(Field::Result) {
                self.replace_outcome(io, id);
            }
        } else if blocks(Field::Checkpoint) || blocks(Field::Progress) {
            // An aborted job never resumes.
            self.store.discard_checkpoint(io, id, job);
        }
    }

    /// Ends a job as aborted, in place of an outcome that no caller has seen.
    fn replace_outcome(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        tracing::warn!(job = %job.name, key = job.key.as_deref(), "discarding the result of an aborted job, which cannot be stored");
        job.detail().answer = None;
        if let Some(token) = job.detail().on_response.take() {
            io.settle(token, Err(Undelivered::Discarded));
        }
        if job.is_aborted() {
            self.apply(io, id, Input::Abort);
        } else {
            let app = io.node.app_id().clone();
            self.signal(io, id, &app, Signal::Abort);
        }
    }

    /// Stops a job that a dispatcher has moved to another worker, unless another app waits for it here.
    pub(crate) fn supersede(
        &mut self,
        io: &mut Io,
        dispatcher: &AppId,
        name: Text,
        key: Text,
    ) -> Result<(), Answer> {
        let key = &self.resolve(io, dispatcher, name, key);
        if !self.may(io, dispatcher, JobAction::Control, key) {
            return Err(failure::forbidden());
        }
        if let Some(id) = self.jobs.find(key)
            && self
                .readers
                .of(id)
                .all(|(_, reader)| reader.from == *dispatcher || !io.is_online(&reader.from))
        {
            tracing::warn!(job = %key.name, key = key.key.as_str(), %dispatcher, "stopping a job that has moved to another worker");
            self.apply(io, id, Input::Supersede);
        }
        Ok(())
    }

    pub(crate) fn list(&self, io: &Io, app: &AppId) -> Vec<JobInfo> {
        self.jobs.list(io, app, &self.readers, &self.clock)
    }

    pub(crate) fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        control: &Control,
        signal: Signal,
        operator: Operator,
    ) {
        let found = self.find_controlled(io, app, control);
        let found = found.and_then(|id| Some((id, self.jobs.get(id)?)));
        let Some((id, job)) = found else {
            return operator.respond(io, failure::not_running(&control.job));
        };
        if !job.allows_operator(io, app, JobAction::Control, id, &self.readers) {
            return operator.respond(io, failure::forbidden());
        }
        let (is_abort, is_pause) = (signal == Signal::Abort, signal == Signal::Pause);
        if let Some(reason) = job
            .quarantine_reason()
            .filter(|_| job.is_unreadable() && !is_abort)
        {
            return operator.respond(
                io,
                Failure::new(reason).of_kind(Failure::QUARANTINED).failed(),
            );
        }
        if !is_abort && !is_pause {
            self.signal(io, id, app, signal);
            return operator.respond(io, Answer::ok(Payload::null()));
        }
        // The signal may end the job at once.
        let pending = PendingControl::new(operator, control);
        self.controls.push(io, id, pending, Timer::Control(id));
        self.signal(io, id, app, signal);
        self.complete_controls(io, id);
    }

    pub(crate) fn find_controlled(&self, io: &Io, app: &AppId, control: &Control) -> Option<JobId> {
        self.jobs
            .find_by_request(io, app, &control.job, &self.readers)
    }

    pub(crate) fn complete_controls(&mut self, io: &mut Io, id: JobId) {
        let is_last = self.shutdown.has_terminated();
        let state = || self.jobs.get(id).map(|job| job.status(false).state());
        self.controls.complete(io, id, state, is_last);
    }
}
