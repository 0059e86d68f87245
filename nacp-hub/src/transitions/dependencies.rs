//! Jobs that wait for a batch (specification, 16.8.10).

use nacp_jobs::Failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::record::Verdict;
use nacp_link::Answer;
use nacp_proto::Payload;

use crate::catalog::{BatchEnding, BatchEvent};
use crate::hub::Hub;
use crate::job::state::State;
use crate::pending::AfterCommit;

impl Hub {
    pub(crate) fn handle_batch_event(&mut self, io: &mut Io, event: BatchEvent) {
        match event {
            BatchEvent::Ended(id, ending) => self.end_batch_wait(io, id, ending),
            BatchEvent::Vacant(vacancy) => self
                .ledger
                .after_commit(AfterCommit::Forget(Box::new(vacancy))),
        }
    }

    fn end_batch_wait(&mut self, io: &mut Io, id: JobId, ending: BatchEnding) {
        let job = self.ledger.job(id);
        let job = job.filter(|it| it.state().verdict().is_none());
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
            let answer = Failure::new(error)
                .of_kind(Failure::DEPENDENCY_FAILED)
                .failed();
            return self.finish(io, id, Verdict::Failed, answer);
        }
        if job.record.plan.as_ref().is_some_and(|it| it.is_placeholder) {
            return self.end_placeholder(io, id);
        }
        self.ledger.change_plan(id, &|plan| {
            plan.after.iter_mut().for_each(|after| after.is_met = true);
        });
        self.callers.publish(&self.ledger, id);
        if state == State::Waiting {
            self.requeue(io, id, None);
        }
    }

    /// Removes a placeholder whose dependency is met, so that no list of results has it.
    fn end_placeholder(&mut self, io: &mut Io, id: JobId) {
        self.ledger.remove_placeholder(io, id);
        self.callers.end_all(id, &Answer::ok(Payload::null()), 0);
        self.placement.drop_signals(id);
        self.callers.complete_controls(io, &self.ledger, id);
    }
}
