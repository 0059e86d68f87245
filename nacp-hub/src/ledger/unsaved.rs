//! The changes to a job that cause no write, each with its reason.

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_proto::Payload;

use super::Ledger;
use crate::job::plan::Plan;

impl Ledger {
    /// A write for each update would be too many, so the next tick [saves](Self::save) the latest.
    pub(crate) fn note_progress(&mut self, id: JobId, update: Payload) {
        if let Some(record) = self.catalog.record_mut(id) {
            record.progress = Some(Box::new([update]));
        }
    }

    /// Notes an abort of a success that is being committed. It matters only if that write fails, and the new outcome then saves it.
    pub(crate) fn note_late_abort(&mut self, id: JobId) {
        if let Some(record) = self.catalog.record_mut(id) {
            record.is_aborted = true;
        }
    }

    /// Returns the plan of a job that must not start yet. Once its time has come, no step of the clock holds it back again.
    ///
    /// That is saved with the change of stage that follows. Without one, a restart looks at the clock again.
    pub(crate) fn early_plan(&mut self, io: &Io, id: JobId) -> Option<&Plan> {
        let plan = self.catalog.record_mut(id)?.plan.as_deref_mut()?;
        plan.is_early &= match plan.due() {
            Some(due) => due > self.clock.now(io),
            None => plan.start_at > Some(self.clock.certain_date(io.now)),
        };
        plan.is_early.then_some(plan)
    }

    /// Notes that a job's acceptance is committed, which the record does not store.
    pub(crate) fn confirm_accept(&mut self, id: JobId) {
        self.catalog.regain(id);
        if let Some(job) = self.catalog.get_mut(id) {
            job.is_accepted = true;
        }
    }

    /// The same for its abort.
    pub(crate) fn confirm_abort(&mut self, id: JobId) {
        if let Some(job) = self.catalog.get_mut(id) {
            job.is_abort_committed = true;
        }
    }
}
