use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use serde::de::DeserializeOwned;

use super::detached::DetachedCall;
use super::outgoing::Outgoing;
use super::outgoing_call::OutgoingCall;
use crate::{CallError, HandlerError, RequestError, ServiceError, request_options};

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
    call: OutgoingCall,
    types: PhantomData<fn() -> (R, E)>,
}

impl<R, E> MethodCall<R, E> {
    request_options!(call: timeout, header, headers, within, among, fail_fast, idempotent);
}

impl<R, E> From<Outgoing> for MethodCall<R, E> {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            call: OutgoingCall::repeatable(outgoing),
            types: PhantomData,
        }
    }
}

impl<R, E> From<MethodCall<R, E>> for Outgoing {
    fn from(method: MethodCall<R, E>) -> Self {
        method.call.outgoing
    }
}

impl<R, E> TryFrom<MethodCall<R, E>> for DetachedCall {
    type Error = RequestError;

    fn try_from(method: MethodCall<R, E>) -> Result<Self, RequestError> {
        method.call.try_into()
    }
}

impl<R, E> Clone for MethodCall<R, E> {
    fn clone(&self) -> Self {
        self.call.outgoing.clone().into()
    }
}

impl<R: DeserializeOwned, E: ServiceError> Future for MethodCall<R, E> {
    type Output = Result<R, CallError<E::Value>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let payload = ready!(Pin::new(&mut self.call).poll(cx))?;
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
