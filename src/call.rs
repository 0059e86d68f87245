//! Ability calls.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use nacp_jobs::is_key;
use nacp_link::Refused;
use nacp_proto::{
    AppId, AppIdError, Headers, MAX_HEADERS, Payload, PayloadError, RequestKind, Text, headers_len,
};
use nacp_runtime::{Driver, QueuedRequest, RequestError, cooperate_on_error, settled_result};
use serde::de::DeserializeOwned;

/// A future for an ability's result. The request is sent on the first poll or, under backpressure, in call order once the
/// link has capacity.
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
    stage: Stage,
    result: PhantomData<fn() -> R>,
}

enum Stage {
    New(Arc<Driver>, Result<nacp_link::Request, RequestError>),
    Queued(QueuedRequest),
    /// The link had no capacity. The mutex is never locked: it only makes the request `Sync`.
    Waiting(Mutex<BoxFuture<'static, Result<Payload, RequestError>>>),
}

impl Stage {
    #[inline]
    fn send(driver: &Arc<Driver>, request: &nacp_link::Request) -> Self {
        match driver.try_request(request) {
            Ok(queued) => Self::Queued(queued),
            Err(Refused::Undelivered(reason)) => {
                Self::failed(RequestError::unanswered(&request.to, reason))
            }
            Err(Refused::Full) => Self::waiting(Arc::clone(driver), request.clone()),
        }
    }

    #[cold]
    fn waiting(driver: Arc<Driver>, request: nacp_link::Request) -> Self {
        Self::Waiting(Mutex::new(Box::pin(async move {
            let to = request.to.clone();
            settled_result(&to, driver.request(request).await)
        })))
    }

    #[cold]
    fn failed(error: RequestError) -> Self {
        Self::Waiting(Mutex::new(Box::pin(cooperate_on_error(Err(error)))))
    }
}

impl<R> Request<R> {
    #[inline]
    pub(crate) fn new(
        driver: Arc<Driver>,
        to: Result<AppId, AppIdError>,
        name: &str,
        payload: Result<Payload, PayloadError>,
    ) -> Self {
        Self {
            stage: Stage::New(driver, call(RequestKind::Ability, to, name, payload)),
            result: PhantomData,
        }
    }

    /// Sets a timeout, counted from the first poll, which cancels the call as dropping it does. By default the request waits
    /// as long as its link exists.
    #[inline]
    pub fn timeout(mut self, limit: Duration) -> Self {
        if let Stage::New(_, Ok(request)) = &mut self.stage {
            request.limit = Some(limit);
        }
        self
    }

    /// Attaches up to 8 KiB of metadata, such as `traceparent`, which the handler reads from its context. Foreign peers do not
    /// receive it.
    pub fn headers(mut self, headers: Headers) -> Self {
        if let Stage::New(_, request) = &mut self.stage {
            set_headers(request, headers);
        }
        self
    }

    #[inline]
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Result<Payload, RequestError>> {
        if let Stage::New(driver, request) = &mut self.stage {
            self.stage = match request {
                Ok(request) => Stage::send(driver, request),
                Err(error) => Stage::failed(error.clone()),
            };
        }
        match &mut self.stage {
            Stage::Queued(queued) => queued
                .poll_settled(cx)
                .map(|settlement| settled_result(queued.to(), settlement)),
            Stage::Waiting(answer) => {
                let answer = answer.get_mut().unwrap_or_else(PoisonError::into_inner);
                answer.as_mut().poll(cx)
            }
            Stage::New(..) => Poll::Pending,
        }
    }
}

impl<R: DeserializeOwned> Future for Request<R> {
    type Output = Result<R, RequestError>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let payload = ready!(self.poll_answer(cx))?;
        Poll::Ready(Ok(payload.decode()?))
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
pub struct RawRequest(pub(crate) Request<()>);

impl RawRequest {
    /// Sets a timeout; see [`Request::timeout`].
    pub fn timeout(self, limit: Duration) -> Self {
        Self(self.0.timeout(limit))
    }

    /// Attaches metadata; see [`Request::headers`].
    pub fn headers(self, headers: Headers) -> Self {
        Self(self.0.headers(headers))
    }
}

impl Future for RawRequest {
    type Output = Result<Payload, RequestError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_answer(cx)
    }
}

pub(crate) fn set_key(request: &mut Result<nacp_link::Request, RequestError>, key: Text) {
    if let Ok(good) = request {
        if is_key(&key) {
            good.key = Some(key);
        } else {
            *request = Err(RequestError::Key);
        }
    }
}

pub(crate) fn set_headers(
    request: &mut Result<nacp_link::Request, RequestError>,
    headers: Headers,
) {
    if let Ok(good) = request {
        if headers_len(&headers) > MAX_HEADERS {
            *request = Err(RequestError::Headers);
        } else {
            good.headers = headers;
        }
    }
}

/// Builds a request, or returns the first error among its parts.
#[inline]
pub(crate) fn call(
    kind: RequestKind,
    to: Result<AppId, AppIdError>,
    name: &str,
    payload: Result<Payload, PayloadError>,
) -> Result<nacp_link::Request, RequestError> {
    Ok(nacp_link::Request {
        to: to?,
        kind,
        target: name.into(),
        payload: payload?,
        limit: None,
        key: None,
        headers: Headers::default(),
    })
}
