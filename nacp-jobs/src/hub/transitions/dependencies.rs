//! Jobs that wait for a batch (specification, 16.8.10).

use nacp_link::Answer;
use nacp_proto::Payload;

use super::lifecycle;
use crate::failure::Failure;
use crate::hub::callers::Callers;
use crate::hub::catalog::{BatchEnding, BatchEvent};
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::pending::Commit;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::Io;
use crate::record::Verdict;

pub(in crate::hub) fn handle_batch_event(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    event: BatchEvent,
) {
    match event {
        BatchEvent::Ended(id, ending) => end_wait(io, ledger, placement, callers, id, ending),
        BatchEvent::Vacant(vacancy) => ledger.after_commit(Commit::Forget(Box::new(vacancy))),
    }
}

fn end_wait(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    ending: BatchEnding,
) {
    let job = ledger.job(id).filter(|it| it.state().verdict().is_none());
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
        return lifecycle::finish(io, ledger, placement, callers, id, Verdict::Failed, answer);
    }
    if job.record.plan.as_ref().is_some_and(|it| it.is_placeholder) {
        return end_placeholder(io, ledger, placement, callers, id);
    }
    ledger.change_plan(io, id, &|plan| {
        plan.after.iter_mut().for_each(|after| after.is_met = true);
    });
    callers.publish(ledger, id);
    if state == State::Waiting {
        lifecycle::requeue(io, ledger, placement, callers, id, None);
    }
}

/// Removes a placeholder whose dependency is met, so that no list of results has it.
fn end_placeholder(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
) {
    ledger.remove_placeholder(io, id);
    callers.end_all(id, &Answer::ok(Payload::null()), 0);
    placement.drop_signals(id);
    callers.complete_controls(io, ledger, id);
}
