//! Signals on their way from callers and operators to attempts (specification, 16.1.5).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::{Operator, PendingControl};
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::wire::Control;
use nacp_jobs::{failure, service};
use nacp_link::{Answer, JobAction, RunningId};
use nacp_proto::{AppId, Payload, Signal};

use crate::hub::Hub;
use crate::job::blame::Cause;
use crate::job::state::State;
use crate::pending::AfterCommit;

/// An operator's signal to a job.
#[derive(Clone, Copy)]
pub(crate) struct Command<'a> {
    pub(crate) app: &'a AppId,
    pub(crate) control: &'a Control,
    pub(crate) signal: &'a Signal,
    pub(crate) operator: &'a Operator,
}

impl Hub {
    /// Returns `false` if the request is not for one of the hub's jobs.
    pub(crate) fn handle_signal(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        from: &AppId,
        signal: &Signal,
    ) -> bool {
        let Some((reader, id)) = self.callers.readers.find(request) else {
            return self.ledger.defer_signal(io, request, from, signal);
        };
        if self.callers.readers.is_relayed_watcher(reader) {
            let refusal = failure::understood(failure::forbidden());
            self.callers.readers.dismiss(io, reader, refusal, None);
        } else if self.ledger.job(id).is_none() || self.allows(io, from, JobAction::Control, id) {
            self.deliver_signal(io, id, from, signal.clone());
        } else {
            self.callers
                .readers
                .dismiss(io, reader, failure::forbidden(), None);
        }
        true
    }

    pub(super) fn deliver_signal(&mut self, io: &mut Io, id: JobId, from: &AppId, signal: Signal) {
        // A job that gets a signal leaves the archive, even though a finished one ignores it.
        self.ledger.unarchive(id);
        let Some(job) = self.ledger.job(id).filter(|job| !job.stage().is_finished()) else {
            return;
        };
        let (state, record) = (job.state(), &job.record);
        let user = service::split(&record.name).map(|_| record.payer());
        let (signal, charge) = self.callers.unread.admit(io, from, user, signal);
        match signal {
            _ if record.is_aborted => return,
            Signal::Abort => {
                if state.verdict() != Some(Verdict::Succeeded) {
                    tracing::info!(job = %record.name, key = record.key.as_str(), by = %from, "aborting a job");
                }
                return self.abort_job(io, id, from);
            }
            _ if state.verdict().is_some() => return,
            Signal::Pause | Signal::Resume => {
                let wants_pause = signal == Signal::Pause;
                if let Some(mut record) = self.ledger.edit(id) {
                    record.pause = Some(wants_pause);
                }
                if !state.has_attempt() {
                    if wants_pause != (state == State::Held) {
                        self.requeue(io, id, None);
                    }
                    return;
                }
            }
            Signal::Normal(_) => {}
        }
        self.placement.forward(id, signal, charge);
    }

    /// Aborts an unfinished job for the first time.
    pub(super) fn abort_job(&mut self, io: &mut Io, id: JobId, from: &AppId) {
        let Some(state) = self.ledger.state(id) else {
            return;
        };
        if state.verdict() == Some(Verdict::Succeeded) {
            // The success stands, unless it cannot be stored.
            self.ledger.note_late_abort(id);
            return self.discard_oversized(io, id);
        }
        if let Some(mut record) = self.ledger.edit(id) {
            record.is_aborted = true;
            record.operators.get_or_insert_default().aborted_by = Some(from.clone());
        }
        self.ledger.after_commit(AfterCommit::Abort(id));
        self.discard_oversized(io, id);
        if !state.has_attempt() {
            return self.finish_aborted(io, id);
        }
        if state == State::Starting {
            return self.end_attempt(io, id, Cause::Aborted, failure::aborted());
        }
        self.placement
            .relay_parts(io, &self.ledger, &mut self.callers, id);
        self.placement.forward(id, Signal::Abort, None);
    }

    pub(crate) fn serve_control(&mut self, io: &mut Io, id: JobId, command: Command<'_>) {
        let Command { app, control, .. } = command;
        let (signal, operator) = (command.signal.clone(), command.operator.clone());
        let key = control.key.as_deref();
        if !self.allows_with_key(io, app, JobAction::Control, id, key) {
            return operator.respond(io, failure::forbidden());
        }
        if let Err(refusal) = self.ledger.check_store()
            && !(signal == Signal::Abort && self.ledger.has_oversized(id))
        {
            return operator.respond(io, refusal);
        }
        let commit = match signal {
            Signal::Pause | Signal::Abort => {
                AfterCommit::Control(id, PendingControl::new(operator, control))
            }
            Signal::Resume | Signal::Normal(_) => {
                AfterCommit::Respond(operator, Answer::ok(Payload::null()))
            }
        };
        self.deliver_signal(io, id, app, signal);
        self.ledger.after_commit(commit);
    }
}
