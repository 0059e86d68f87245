use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use nacp_jobs::{Failure, StreamOwner};
use nacp_link::Answer;
use nacp_proto::Payload;

use crate::driver::handler::{Handler, Wrappable};
use crate::driver::{Flush, Invocation};
use crate::pending::streams::Half;

/// Holds a handler's success until its output has ended, so that middleware and metrics see a stream that is cut short.
pub(in crate::driver) struct Delivering(pub(in crate::driver) Arc<dyn Wrappable>);

impl Handler for Delivering {
    async fn call(&self, invocation: Invocation, argument: Payload) -> Answer {
        let answer = self.0.call_untimed(invocation.clone(), argument).await;
        if answer.result().is_none() {
            return answer;
        }
        match poll_fn(|cx| poll_success(&invocation, cx)).await {
            Ok(()) => answer,
            Err(failure) => failure.failed(),
        }
    }
}

fn poll_success(invocation: &Invocation, cx: &Context<'_>) -> Poll<Result<(), Failure>> {
    let (input, Some(job)) = (&invocation.run.input, invocation.run.job()) else {
        return Poll::Ready(Ok(()));
    };
    let key = (StreamOwner::Run(job.run), Half::Delivery);
    // The replaced waker is dropped outside the lock.
    let (polled, _replaced) = invocation.driver().feed(Flush::Later, |state, now| {
        let polled = state.endpoint.poll_success(now, job.run);
        let wait = || state.pending.streams.insert(key, cx.waker().clone());
        let replaced = polled.is_pending().then(wait);
        (polled, replaced)
    });
    if polled.is_pending() && !std::mem::replace(&mut input.lock().is_delivering, true) {
        input.wake();
    }
    polled
}
