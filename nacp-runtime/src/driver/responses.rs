//! Passes on what handlers return.

use std::sync::Arc;

use nacp_link::Answer;
use nacp_proto::Payload;

use super::emit::emit_response;
use super::{Driver, Flush};
use crate::executor::run_state::Run;
use crate::executor::scheduler::Scheduler;
use crate::executor::{Answers, Host};

impl Host for Driver {
    fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    fn respond(self: &Arc<Self>, answers: Answers, may_batch: bool) {
        let flush = if may_batch { Flush::Soon } else { Flush::Now };
        respond_all(self, flush, answers);
    }

    #[inline]
    fn respond_or_gather(self: &Arc<Self>, run: &Run, answer: Answer) -> bool {
        claim_response(self, run, &answer);
        let flush = match run.job() {
            // Yielding would put this response behind the next slow poll.
            _ if run.is_slow() => Flush::Now,
            Some(_) => Flush::Soon,
            None => Flush::AfterGathering(&run.from),
        };
        let may_gather = matches!(flush, Flush::AfterGathering(_));
        self.feed(flush, |state, now| {
            state.serving.finish(now, &mut state.endpoint, run, answer);
            // Handlers with a task each often finish together, and would otherwise write one by one.
            let gathers =
                may_gather && state.flusher.gathering().is_none() && state.serving.has_calls();
            if gathers {
                state.flusher.gather(Some(run.from.clone()));
            }
            gathers
        })
    }

    fn end_gathering(self: &Arc<Self>) {
        self.feed(Flush::Now, |state, _| state.flusher.gather(None));
    }
}

pub(super) fn respond_all(driver: &Arc<Driver>, flush: Flush<'_>, mut answers: Answers) {
    for (run, answer) in &answers {
        claim_response(driver, run, answer);
    }
    driver.feed(flush, |state, now| {
        // The runs are freed after the lock is released.
        for (run, answer) in &mut answers {
            let answer = std::mem::replace(answer, Answer::ok(Payload::empty()));
            state.serving.finish(now, &mut state.endpoint, run, answer);
        }
    });
}

/// Publishes a run's first response on the bus. Returns `false` for a later one.
#[inline]
pub(crate) fn claim_response(driver: &Arc<Driver>, run: &Run, answer: &Answer) -> bool {
    let is_first = run.claim_response();
    if is_first {
        emit_response(driver, &run.id, run.kind, answer);
    }
    is_first
}
