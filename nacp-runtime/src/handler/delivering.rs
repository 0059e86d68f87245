use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use nacp_jobs::{Failure, StreamOwner};
use nacp_link::Answer;
use nacp_proto::Payload;

use super::invocation::Invocation;
use super::{Handler, Wrappable};
use crate::driver::Flush;
use crate::pending::streams::Half;

/// Reports a handler's start, and holds its success until its output has ended, so that middleware and metrics see a stream that is
/// cut short.
pub(super) struct Delivering(pub(super) Arc<dyn Wrappable>);

impl Handler for Delivering {
    // An `async fn` would keep room for the argument and the answer in every idle stream.
    fn call(
        &self,
        invocation: Invocation,
        argument: Payload,
    ) -> impl Future<Output = Answer> + Send {
        let mut future = self.0.call_unguarded(invocation.clone(), argument);
        let (mut is_first, mut has_returned) = (true, false);
        poll_fn(move |cx| {
            let polled = future.as_mut().poll(cx);
            let has_failed = matches!(&polled, Poll::Ready(answer) if answer.result().is_none());
            if has_failed || has_returned {
                return polled;
            }
            if std::mem::take(&mut is_first) {
                report_start(&invocation);
            }
            let success = ready!(polled);
            has_returned = true;
            future = Box::pin(deliver(invocation.clone(), success));
            future.as_mut().poll(cx)
        })
    }
}

async fn deliver(invocation: Invocation, success: Answer) -> Answer {
    match poll_fn(|cx| poll_success(&invocation, cx)).await {
        Ok(()) => success,
        Err(failure) => failure.failed(),
    }
}

fn report_start(invocation: &Invocation) {
    if let Some(job) = invocation.run.job() {
        invocation.driver().feed(Flush::Later, |state, now| {
            state.endpoint.handle_started(now, job.run)
        });
    }
}

fn poll_success(invocation: &Invocation, cx: &Context<'_>) -> Poll<Result<(), Failure>> {
    let Some(job) = invocation.run.job() else {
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
    if polled.is_pending() {
        invocation.run.set_delivering();
    }
    polled
}
