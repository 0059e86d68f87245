//! Drops a handler when nobody waits for it (specification, 8.5).

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_jobs::Failure;
use nacp_link::Answer;
use nacp_proto::Payload;

use super::invocation::Invocation;
use super::{Handler, Wrappable, blame_deadline};

/// It is inside any middleware, which has not asked to be cancelled, and sees an error instead.
pub(super) struct Cancelling {
    pub(super) handler: Arc<dyn Wrappable>,
    pub(super) has_streams: bool,
}

impl Handler for Cancelling {
    // An `async fn` would keep room for the argument in every idle watch.
    fn call(
        &self,
        invocation: Invocation,
        argument: Payload,
    ) -> impl Future<Output = Answer> + Send {
        let mut handling = self.handler.call_unguarded(invocation.clone(), argument);
        async move {
            if invocation.key().is_some() {
                return handling.await;
            }
            let mut abandoned: Option<BoxFuture<'_, ()>> = None;
            let returned = poll_fn(|cx| {
                if abandoned
                    .as_mut()
                    .is_some_and(|it| it.poll_unpin(cx).is_ready())
                {
                    return Poll::Ready(None);
                }
                match handling.poll_unpin(cx) {
                    // A handler that does not wait needs no timer.
                    Poll::Pending if abandoned.is_none() => abandoned
                        .insert(abandonment(&invocation))
                        .poll_unpin(cx)
                        .map(|()| None),
                    Poll::Pending => Poll::Pending,
                    Poll::Ready(answer) => Poll::Ready(Some(answer)),
                }
            });
            if let Some(answer) = returned.await {
                return answer;
            }
            // What follows an early response was never waited for. A job with streams cannot send one.
            if invocation.run.has_responded() && !self.has_streams {
                handling.await
            } else {
                let failure = Failure::new("the handler was cancelled");
                blame_deadline(&invocation.run, failure.failed())
            }
        }
    }
}

/// Waits until nobody waits for the handler. Without a deadline it omits the timer, which would be a tenth of an idle watch.
fn abandonment(invocation: &Invocation) -> BoxFuture<'_, ()> {
    if invocation.deadline().is_some() {
        return Box::pin(invocation.abandoned());
    }
    Box::pin(invocation.unwanted())
}
