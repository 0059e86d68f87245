//! Signals on their way from callers and operators to attempts (specification, 16.1.5).

use nacp_link::{Answer, JobAction, Refused, RunningId};
use nacp_proto::{AppId, Payload, Signal};

use crate::failure;
use crate::hub::attempts::Channel;
use crate::hub::job::blame::Cause;
use crate::hub::job::record::Record;
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::{HubPurpose, HubTimer, Io, Purpose, Timer, is_transient};
use crate::mailbox::Mailbox;
use crate::owner::access;
use crate::owner::controls::{Operator, PendingControl};
use crate::record::Verdict;
use crate::wire::Control;

/// Returns whether an app that has named a job, by its key or its id, may be attached to it.
pub(super) fn may_wait(io: &Io, app: &AppId, record: &Record) -> bool {
    let (action, owner) = (JobAction::Watch, Some(&record.from));
    access::allows_by_key(io, app, action, &record.job_key(), owner)
        || access::allows(io, app, record.access(action), false)
}

/// Returns whether an app has started a job or may steer it. Knowing its key is not enough.
pub(super) fn may_manage(io: &Io, app: &AppId, record: &Record) -> bool {
    access::allows(
        io,
        app,
        record.access(JobAction::Control),
        record.from == *app,
    )
}

impl Hub {
    pub(super) fn allows(&self, io: &Io, app: &AppId, action: JobAction, id: JobId) -> bool {
        self.catalog
            .get(id)
            .map(|job| &job.record)
            .is_some_and(|record| {
                let is_attached = record.from == *app
                    || self.readers.of(id).any(|(_, reader)| reader.from == *app);
                access::allows(io, app, record.access(action), is_attached)
            })
    }

    /// Decides for an app that may also have shown that it knows the job's key.
    pub(super) fn allows_with_key(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        id: JobId,
        key: Option<&str>,
    ) -> bool {
        self.allows(io, app, action, id)
            || key.zip(self.catalog.get(id)).is_some_and(|(key, job)| {
                let key = access::scoped(io, app, job.record.name.clone(), key.into());
                key == job.record.job_key()
                    && access::allows_by_key(io, app, action, &key, Some(&job.record.from))
            })
    }

    /// Ends the requests that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, io: &mut Io) {
        let denied = self.readers.iter().filter(|(_, reader)| {
            self.catalog
                .get(reader.job)
                .is_some_and(|job| !may_wait(io, &reader.from, &job.record))
        });
        for reader in denied.map(|(id, _)| id).collect::<Vec<_>>() {
            self.readers.dismiss(io, reader, failure::forbidden(), None);
        }
    }

    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(in crate::hub) fn handle_signal(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        from: &AppId,
        signal: &Signal,
    ) -> bool {
        let Some((reader, id)) = self.readers.find(request) else {
            return self.defer_signal(io, request, from, signal);
        };
        if self.catalog.get(id).is_none() || self.allows(io, from, JobAction::Control, id) {
            self.signal(io, id, from, signal.clone());
        } else {
            self.readers.dismiss(io, reader, failure::forbidden(), None);
        }
        true
    }

    pub(in crate::hub) fn signal(&mut self, io: &mut Io, id: JobId, from: &AppId, signal: Signal) {
        let Some(job) = self
            .catalog
            .get_mut(id)
            .filter(|job| !job.stage().is_finished())
        else {
            return;
        };
        let (state, record) = (job.state(), &mut job.record);
        match signal {
            _ if record.is_aborted => return,
            Signal::Abort => {
                if state.verdict() != Some(Verdict::Succeeded) {
                    tracing::info!(job = %record.name, key = record.key.as_str(), by = %from, "aborting a job");
                }
                return self.abort(io, id, from);
            }
            _ if state.verdict().is_some() => return,
            Signal::Pause | Signal::Resume => {
                let wants_pause = signal == Signal::Pause;
                record.pause = Some(wants_pause);
                self.store.save(id, record);
                if !state.has_attempt() {
                    if wants_pause != (state == State::Held) {
                        self.requeue(io, id, None);
                    }
                    return;
                }
            }
            Signal::Normal(_) => {}
        }
        self.forward(io, id, from, signal);
    }

    /// Aborts an unfinished job for the first time.
    pub(in crate::hub) fn abort(&mut self, io: &mut Io, id: JobId, from: &AppId) {
        let Some(job) = self.catalog.get_mut(id) else {
            return;
        };
        let (state, record) = (job.state(), &mut job.record);
        record.is_aborted = true;
        if state.verdict() == Some(Verdict::Succeeded) {
            // The success stands, unless it cannot be stored.
            return self.discard_oversized(io, id);
        }
        record.operators.get_or_insert_default().aborted_by = Some(from.clone());
        self.store.save(id, record);
        self.store.after_commit(Commit::Abort(id));
        self.discard_oversized(io, id);
        if !state.has_attempt() {
            return self.finish(io, id, Verdict::Aborted, failure::aborted());
        }
        if state == State::Starting {
            return self.end_attempt(io, id, Cause::Aborted, failure::aborted());
        }
        self.relay_parts(io, id);
        self.forward(io, id, from, Signal::Abort);
    }

    fn forward(&mut self, io: &Io, id: JobId, from: &AppId, signal: Signal) {
        let charge = io
            .node
            .account_of(from)
            .map(|account| account.charge(Mailbox::COST));
        self.mailboxes.entry(id).or_default().push(signal, charge);
        self.attempts.schedule(id);
    }

    /// Queues the last pause, resume or abort again, because the worker may not have it.
    pub(in crate::hub) fn repeat_controls(&mut self, id: JobId) {
        if let Some(mailbox) = self.mailboxes.get_mut(&id) {
            mailbox.retain_input();
        }
        let signal = match self
            .catalog
            .get(id)
            .map(|job| (job.record.is_aborted, job.record.pause))
        {
            Some((true, _)) => Signal::Abort,
            Some((false, Some(true))) => Signal::Pause,
            Some((false, Some(false))) => Signal::Resume,
            Some((false, None)) | None => return,
        };
        self.mailboxes.entry(id).or_default().push(signal, None);
    }

    pub(in crate::hub) fn handle_signal_lost(&mut self, io: &mut Io, id: JobId) {
        if let Some((attempt, worker)) = self.attempts.with_worker(id) {
            worker.back_off(io, &attempt.worker);
            self.repeat_controls(id);
            self.attempts.schedule(id);
        }
    }

    pub(in crate::hub) fn send_signals(
        &mut self,
        io: &mut Io,
        id: JobId,
        is_plain: bool,
    ) -> Result<(), Refused> {
        let (Some(attempt), Some(mailbox)) = (self.attempts.get(id), self.mailboxes.get_mut(&id))
        else {
            return Ok(());
        };
        // Input for a request that is then refused would be lost. A plain worker may never send a status.
        let Channel::Attached {
            request,
            is_accepted,
            ..
        } = &attempt.channel
        else {
            return Ok(());
        };
        while (*is_accepted || is_plain)
            && let Some(signal) = mailbox.front()
        {
            let sent = io.send(Purpose::Hub(HubPurpose::Signal(id)), |node, now, token| {
                node.signal(now, &attempt.worker, &request.0, signal, Some(token))
            });
            match sent {
                Ok(_) => {}
                Err(Refused::Undelivered(reason)) if !is_transient(reason) => {
                    tracing::warn!(worker = %attempt.worker, %reason, "dropping input that the worker cannot receive")
                }
                Err(refused) => return Err(refused),
            }
            mailbox.pop();
        }
        Ok(())
    }

    pub(crate) fn find_unfinished(&self, io: &Io, app: &AppId, control: &Control) -> Option<JobId> {
        let (job, key) = (&control.job, control.key.as_deref());
        // A caller that has joined knows the job by the id of its own request.
        let joined = self
            .readers
            .iter()
            .filter(|(_, reader)| reader.request == *job)
            .map(|(_, reader)| reader.job);
        let mut found = self.catalog.find_unarchived(job).into_iter().chain(joined);
        found.find(|id| {
            self.catalog
                .get(*id)
                .is_some_and(|job| !job.stage().is_finished())
                && self.allows_with_key(io, app, JobAction::Watch, *id, key)
        })
    }

    pub(crate) fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        (id, control): (JobId, &Control),
        signal: Signal,
        operator: Operator,
    ) {
        if !self.allows_with_key(io, app, JobAction::Control, id, control.key.as_deref()) {
            return operator.respond(io, failure::forbidden());
        }
        if let Err(refusal) = self.check_store()
            && !(signal == Signal::Abort && self.has_oversized(id))
        {
            return operator.respond(io, refusal);
        }
        let commit = match signal {
            Signal::Pause | Signal::Abort => {
                Commit::Control(id, PendingControl::new(operator, control))
            }
            Signal::Resume | Signal::Normal(_) => {
                Commit::Respond(operator, Answer::ok(Payload::null()))
            }
        };
        self.signal(io, id, app, signal);
        self.store.after_commit(commit);
    }

    pub(in crate::hub) fn await_control(
        &mut self,
        io: &mut Io,
        id: JobId,
        control: PendingControl,
    ) {
        self.controls
            .push(io, id, control, Timer::Hub(HubTimer::Control(id)));
        self.complete_controls(io, id);
    }

    pub(in crate::hub) fn complete_controls(&mut self, io: &mut Io, id: JobId) {
        match self.catalog.state(id) {
            Some(State::Finished(verdict)) => self.controls.end(io, id, verdict.stage()),
            Some(_) | None => {
                let state = || self.catalog.get(id).map(|job| job.status().state());
                self.controls.complete(io, id, state, self.is_closed);
            }
        }
    }
}
