//! Ability calls.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use nacp_proto::Payload;
use nacp_runtime::{DetachedCall, Outgoing, OutgoingCall, RequestError, request_options};
use serde::de::DeserializeOwned;

/// A future for an ability's result. The request is sent on the first poll or, under backpressure, in call order once the
/// link has capacity. Without a [`timeout`](Self::timeout), it waits as long as its link exists.
///
/// A request that waits for capacity blocks later ones, like a waiter on a tokio mutex. Keep polling it, or drop it, before
/// you await another request to the same app.
///
/// # Cancel safety
///
/// Dropping the future cancels the call: an untransmitted request is withdrawn, and a response is ignored. A transmitted
/// request may still be handled, once; a native peer's handler [learns of it](crate::AbilityContext::given_up).
#[must_use = "requests do nothing unless awaited"]
pub struct Request<R> {
    call: OutgoingCall,
    result: PhantomData<fn() -> R>,
}

impl<R> Request<R> {
    #[inline]
    pub(crate) fn new(outgoing: Outgoing) -> Self {
        Self {
            call: outgoing.into(),
            result: PhantomData,
        }
    }

    request_options!(call: timeout, header, headers, within, idempotent);
}

impl<R: DeserializeOwned> Future for Request<R> {
    type Output = Result<R, RequestError>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let payload = ready!(Pin::new(&mut self.call).poll(cx))?;
        Poll::Ready(Ok(payload.decode()?))
    }
}

impl<R> TryFrom<Request<R>> for DetachedCall {
    type Error = RequestError;

    fn try_from(request: Request<R>) -> Result<Self, RequestError> {
        request.call.try_into()
    }
}

impl<R> fmt::Debug for Request<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request").finish_non_exhaustive()
    }
}

/// A [`Request`] that returns the undecoded payload.
#[derive(Debug)]
#[must_use = "requests do nothing unless awaited"]
pub struct RawRequest {
    pub(crate) call: OutgoingCall,
}

impl RawRequest {
    request_options!(call: timeout, header, headers, within, idempotent);
}

impl TryFrom<RawRequest> for DetachedCall {
    type Error = RequestError;

    fn try_from(request: RawRequest) -> Result<Self, RequestError> {
        request.call.try_into()
    }
}

impl Future for RawRequest {
    type Output = Result<Payload, RequestError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.call).poll(cx)
    }
}
