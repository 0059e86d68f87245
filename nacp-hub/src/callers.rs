//! The apps that wait for a hub's jobs: callers for an outcome, and operators for a pause or an abort to take effect.

use nacp_jobs::failure;
use nacp_jobs::ids::{JobId, ReaderId};
use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::{Controls, PendingControl};
use nacp_jobs::owner::readers::{Conclusion, Readers};
use nacp_jobs::owner::unread::UnreadInput;
use nacp_jobs::owner::{access, scope};
use nacp_jobs::wire::relay::Relayed;
use nacp_jobs::wire::{Control, Status};
use nacp_link::{Answer, JobAction, Requested};
use nacp_proto::AppId;

use crate::awaited::{HubPurpose, HubTimer};
use crate::catalog::Job;
use crate::config::HubConfig;
use crate::job::state::State;
use crate::ledger::Ledger;
use crate::rights::may_wait;

#[derive(Debug, Default)]
pub(crate) struct Callers {
    pub(crate) readers: Readers,
    pub(crate) unread: UnreadInput,
    controls: Controls,
}

impl Callers {
    pub(crate) fn allows(
        &self,
        io: &Io,
        ledger: &Ledger,
        app: &AppId,
        action: JobAction,
        id: JobId,
    ) -> bool {
        ledger.record(id).is_some_and(|record| {
            let is_attached = self.readers.of(id).any(|(_, reader)| reader.from == *app);
            access::allows(io, app, action, record.subject(), is_attached)
        })
    }

    /// Decides for an app that may also have shown that it knows the job's key.
    pub(crate) fn allows_with_key(
        &self,
        io: &Io,
        ledger: &Ledger,
        app: &AppId,
        action: JobAction,
        id: JobId,
        key: Option<&str>,
    ) -> bool {
        self.allows(io, ledger, app, action, id)
            || key.zip(ledger.job(id)).is_some_and(|(key, job)| {
                let record = &job.record;
                record.key == key
                    && scope::is_reached(io, app, record.scope.as_ref())
                    && access::allows_by_key(io, app, action, &record.job_key(), Some(&record.from))
            })
    }

    /// Marks a reader as that of a replica's client.
    pub(crate) fn attach_relayed(
        &mut self,
        io: &mut Io,
        config: &HubConfig,
        (reader, request): (ReaderId, &Requested),
        relayed: &Relayed,
    ) {
        self.readers.set_relayed(reader, relayed.may_return);
        // One user's joins must not fill the link that all users of a replica share.
        if self.readers.count() <= config.max_jobs {
            io.node.jobs().set_exempt(&request.running, true);
        }
    }

    pub(crate) fn may_retry(
        &self,
        io: &Io,
        ledger: &Ledger,
        app: &AppId,
        id: JobId,
        key: Option<&str>,
    ) -> bool {
        let may_start = |Job { record, .. }: &Job| {
            access::allows_by_key(
                io,
                app,
                JobAction::Start,
                &record.job_key(),
                Some(&record.from),
            )
        };
        self.allows_with_key(io, ledger, app, JobAction::Control, id, key)
            && ledger.job(id).is_some_and(may_start)
    }

    pub(crate) fn find_unfinished(
        &self,
        io: &Io,
        ledger: &Ledger,
        app: &AppId,
        control: &Control,
    ) -> Option<JobId> {
        let (job, key) = (&control.job, control.key.as_deref());
        // A caller that has joined knows the job by the id of its own request.
        let joined = self
            .readers
            .iter()
            .filter(|(_, reader)| reader.request == *job)
            .map(|(_, reader)| reader.job);
        let mut found = ledger
            .catalog()
            .find_unarchived(job)
            .into_iter()
            .chain(joined);
        found.find(|id| {
            ledger
                .job(*id)
                .is_some_and(|job| !job.stage().is_finished())
                && self.allows_with_key(io, ledger, app, JobAction::Watch, *id, key)
        })
    }

    /// Ends the requests that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, io: &mut Io, ledger: &Ledger) {
        let denied = self.readers.iter().filter(|(_, reader)| {
            ledger
                .job(reader.job)
                .is_some_and(|job| !may_wait(io, &reader.from, &job.record))
        });
        for reader in denied.map(|(id, _)| id).collect::<Vec<_>>() {
            self.readers.dismiss(io, reader, failure::forbidden(), None);
        }
    }

    /// Sends a job's status to the callers that do not have it.
    pub(crate) fn publish(&mut self, ledger: &Ledger, id: JobId) {
        if let Some(job) = ledger
            .job(id)
            .filter(|job| job.is_accepted && !job.stage().is_finished())
        {
            for reader in self.readers.ids(id) {
                let status = Status {
                    probe_ms: ledger.config().probe_interval(),
                    ..job.status()
                };
                self.readers.set_status(reader, status);
            }
        }
    }

    /// Gives one caller a job's outcome, which follows so many parts.
    pub(crate) fn end(&mut self, reader: ReaderId, id: JobId, answer: Answer, parts: u64) {
        let is_failure = answer.result().is_none();
        let reports = is_failure.then_some(HubPurpose::Reported(id).into());
        let ending = Conclusion {
            answer,
            parts,
            reports,
        };
        self.readers.end(reader, ending);
    }

    pub(crate) fn end_all(&mut self, id: JobId, answer: &Answer, parts: u64) {
        for reader in self.readers.ids(id) {
            self.end(reader, id, answer.clone(), parts);
        }
    }

    pub(crate) fn await_control(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        id: JobId,
        control: PendingControl,
    ) {
        self.controls
            .push(io, id, control, HubTimer::Control(id).into());
        self.complete_controls(io, ledger, id);
    }

    pub(crate) fn complete_controls(&mut self, io: &mut Io, ledger: &Ledger, id: JobId) {
        match ledger.state(id) {
            Some(State::Finished(verdict)) => self.controls.end(io, id, verdict.stage()),
            Some(_) | None => {
                let state = || ledger.job(id).map(|job| job.status().state());
                self.controls.complete(io, id, state, ledger.is_closed());
            }
        }
    }

    pub(crate) fn complete_all_controls(&mut self, io: &mut Io, ledger: &Ledger) {
        for id in self.controls.jobs() {
            self.complete_controls(io, ledger, id);
        }
    }
}
