use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use nacp_jobs::Submission;
use nacp_link::Refused;
use nacp_proto::{Payload, RequestKind};
use serde::de::DeserializeOwned;

use super::outgoing::{Outgoing, setters};
use crate::budget::cooperate_on_error;
use crate::{CallError, HandlerError, QueuedRequest, RequestError, ServiceError, settled_result};

/// A future for the result of a method that returns `Result<R, E>`. It fails with a [`CallError`].
///
/// The request is sent on the first poll or, under backpressure, in call order. A clone is a new, unsent request.
///
/// # Cancel safety
///
/// Dropping the future cancels the call. A service does not start the method once it knows that, and a method that has started
/// sees it as `given_up`.
#[must_use = "requests do nothing unless awaited"]
pub struct MethodCall<R, E = HandlerError> {
    outgoing: Outgoing,
    stage: Stage,
    types: PhantomData<fn() -> (R, E)>,
}

impl<R, E> MethodCall<R, E> {
    setters!();
}

impl<R, E> From<Outgoing> for MethodCall<R, E> {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            outgoing,
            stage: Stage::New,
            types: PhantomData,
        }
    }
}

impl<R, E> From<MethodCall<R, E>> for Outgoing {
    fn from(call: MethodCall<R, E>) -> Self {
        call.outgoing
    }
}

impl<R, E> Clone for MethodCall<R, E> {
    fn clone(&self) -> Self {
        self.outgoing.clone().into()
    }
}

impl<R: DeserializeOwned, E: ServiceError> Future for MethodCall<R, E> {
    type Output = Result<R, CallError<E::Value>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let payload = ready!(this.stage.poll(&this.outgoing, cx))?;
        Poll::Ready(Ok(payload
            .decode_with_path()
            .map_err(RequestError::Decode)?))
    }
}

impl<R, E> fmt::Debug for MethodCall<R, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MethodCall").finish_non_exhaustive()
    }
}

enum Stage {
    New,
    Queued(QueuedRequest),
    /// The mutex is never locked: it only makes the call `Sync`.
    Boxed(Mutex<BoxFuture<'static, Result<Payload, RequestError>>>),
}

impl Stage {
    fn poll(
        &mut self,
        outgoing: &Outgoing,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Payload, RequestError>> {
        loop {
            match self {
                Self::New => *self = Self::send(outgoing),
                Self::Queued(queued) => {
                    return queued
                        .poll_settled(cx)
                        .map(|settlement| settled_result(queued.to(), settlement));
                }
                Self::Boxed(future) => {
                    let future = future.get_mut().unwrap_or_else(PoisonError::into_inner);
                    return future.as_mut().poll(cx);
                }
            }
        }
    }

    fn send(outgoing: &Outgoing) -> Self {
        if outgoing.parent.is_none()
            && outgoing.route.to.is_some()
            && let Ok(request) = &outgoing.request(RequestKind::Ability)
        {
            match outgoing.route.driver.try_request(request) {
                Ok(queued) => return Self::Queued(queued),
                Err(Refused::Undelivered(reason)) => {
                    let error = RequestError::unanswered(&request.to, reason);
                    return Self::boxed(cooperate_on_error(Err(error)));
                }
                Err(Refused::Full) => {}
            }
        }
        let outgoing = outgoing.clone();
        Self::boxed(async move { outgoing.unless_abandoned(call(&outgoing)).await })
    }

    fn boxed(future: impl Future<Output = Result<Payload, RequestError>> + Send + 'static) -> Self {
        Self::Boxed(Mutex::new(Box::pin(future)))
    }
}

/// Makes a call that may have to wait for capacity or for a worker.
async fn call(outgoing: &Outgoing) -> Result<Payload, RequestError> {
    let request = cooperate_on_error(outgoing.request(RequestKind::Ability)).await?;
    if let Some(Ok(to)) = &outgoing.route.to {
        return settled_result(to, outgoing.route.driver.request(request).await);
    }
    let mut call = outgoing.submit(Submission::new(request)).await?;
    call.cancel_on_drop();
    call.result_of(call.outcome().await)
}
