//! Jobs that wait for a batch (specification, 16.8.10).

use std::num::NonZeroU64;

use nacp_link::Answer;

use crate::failure::Failure;
use crate::hub::catalog::{BatchEnding, BatchEvent, Group, Losses};
use crate::hub::job::record::Record;
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::Io;
use crate::record::Verdict;

impl Hub {
    /// Returns whether a job must keep its age to wait for `batch`, because other jobs may be waiting for it.
    pub(in crate::hub) fn keeps_age(&self, record: &Record, batch: &str) -> bool {
        record.is_in(batch) || self.catalog.batches().is_awaited(record)
    }

    /// Refuses to let a job wait for a batch if its age would make it miss a member.
    pub(in crate::hub) fn check_age(
        &self,
        id: JobId,
        record: &Record,
        after: Option<(&str, bool)>,
    ) -> Result<(), Answer> {
        let batches = self.catalog.batches();
        match after {
            Some(after)
                if self.keeps_age(record, after.0) && batches.would_miss(id, record, after) =>
            {
                Err(Answer::rejected(&format!(
                    "the job `{}` cannot wait for the younger jobs of the batch `{}`, since other jobs may wait for it: run it once they are done",
                    record.key, after.0
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// As [`check_age`](Self::check_age), for the dependency that a job has.
    pub(in crate::hub) fn check_revival(&self, id: JobId) -> Result<(), Answer> {
        let Some(job) = self.catalog.get(id) else {
            return Ok(());
        };
        let after = job.record.dependency().filter(|after| !after.is_met);
        self.check_age(id, &job.record, after.map(|it| (&*it.batch, it.is_any)))
    }

    /// Lets a job that is being retried wait for all of its batch, if it can.
    pub(super) fn renew_age(&mut self, io: &Io, id: JobId) {
        let is_free = |record: &Record| {
            let batch = record.awaited_batch();
            batch.is_some_and(|batch| !self.keeps_age(record, batch))
        };
        if self.catalog.get(id).is_some_and(|job| is_free(&job.record)) {
            let order = NonZeroU64::new(self.store.next_job().0);
            self.change_plan(io, id, |plan| plan.order = order);
        }
    }

    /// Adds what a batch has stored. Call it once all jobs are restored.
    pub(in crate::hub) fn restore_losses(&mut self, io: &Io, group: Group, losses: Losses) {
        let (boot, date) = (self.retention.boot(), self.clock.date(io.now));
        let left = losses
            .empty
            .as_ref()
            .map(|it| self.retention.remaining(boot, it.since, date));
        let expiry = left.map(|left| self.clock.after(io, left));
        // A full store is given losses ahead of its format.
        self.store.require_format(4);
        for id in self
            .catalog
            .batches_mut()
            .restore_losses(group, losses, expiry)
        {
            self.catalog.regain(id);
        }
    }

    pub(in crate::hub) fn handle_batch_event(&mut self, io: &mut Io, event: BatchEvent) {
        match event {
            BatchEvent::Ended(id, ending) => self.end_wait(io, id, ending),
            BatchEvent::Vacant(vacancy) => {
                self.store.after_commit(Commit::Forget(Box::new(vacancy)))
            }
        }
    }

    fn end_wait(&mut self, io: &mut Io, id: JobId, ending: BatchEnding) {
        let job = self
            .catalog
            .get(id)
            .filter(|it| it.state().verdict().is_none());
        let Some((job, after)) = job.and_then(|job| Some((job, job.record.dependency()?))) else {
            return;
        };
        let (state, batch) = (job.state(), &after.batch);
        let error = match ending {
            _ if after.is_any => None,
            BatchEnding::Succeeded => None,
            BatchEnding::Unsuccessful => {
                Some(format!("a job of the batch `{batch}` has not succeeded"))
            }
            BatchEnding::Lost => Some(format!(
                "the batch `{batch}` has lost a job that had not succeeded: submit that job again before a retry, or use a new batch"
            )),
            BatchEnding::Unknown => Some(format!("the hub no longer has the batch `{batch}`")),
        };
        if let Some(error) = error {
            let answer = Failure::new(error).of_kind(Failure::DEPENDENCY_FAILED);
            return self.finish(io, id, Verdict::Failed, answer.failed());
        }
        if job.record.plan.as_ref().is_some_and(|it| it.is_placeholder) {
            return self.end_placeholder(io, id);
        }
        self.change_plan(io, id, |plan| {
            plan.after.iter_mut().for_each(|after| after.is_met = true);
        });
        if state == State::Waiting {
            self.requeue(io, id, None);
        }
    }
}
