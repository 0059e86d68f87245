//! Ability calls and their errors.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use nacp_jobs::{Failure, FailureClass, is_key};
use nacp_link::{Answer, Refused, Settlement, Undelivered};
use nacp_proto::{
    AppId, AppIdError, Headers, MAX_HEADERS, Outcome as Answered, Payload, PayloadError,
    PayloadReadError, RequestKind, Response, Text, headers_len,
};
use nacp_runtime::{Driver, QueuedRequest, cooperate_on_error};
use serde::de::DeserializeOwned;
use thiserror::Error;

/// The error returned by a failed call or job.
#[derive(Debug, Clone, PartialEq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The destination is not a valid app id.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The argument cannot be serialized.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// The idempotency key is empty or longer than 256 bytes.
    #[error("the key must have 1 to 256 bytes")]
    Key,
    /// The headers exceed 8 KiB.
    #[error("headers must not exceed 8 KiB")]
    Headers,
    /// There is no route to the app: no link exists and no gateway knows it.
    #[error("no route to app `{0}`: connect to it or to its gateway")]
    UnknownApp(AppId),
    /// No reachable worker offers the handler. Returned only with [`now_or_never`](crate::AnyRequest::now_or_never).
    #[error("no worker is available")]
    NoWorker,
    /// The remote app has no such ability or job.
    #[error("not found: {0}")]
    NotFound(Rejection),
    /// The remote app refused the request, or could not send the response.
    #[error("refused: {0}")]
    Refused(Rejection),
    /// The handler returned an error.
    #[error("failed: {0}")]
    Failed(Rejection),
    /// The handler panicked.
    #[error("failed: {0}")]
    Panicked(Rejection),
    /// The job was aborted.
    #[error("aborted: {0}")]
    Aborted(Rejection),
    /// The timeout expired. The request may still be handled.
    #[error("the request timed out")]
    TimedOut,
    /// The remote app left, restarted or stayed unreachable beyond the grace period. The request may have been handled.
    #[error("{}", told_gone(*.0))]
    Gone(Undelivered),
    /// No response arrived, for another reason. The request may have been handled.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
    /// The result cannot be deserialized as the requested type.
    #[error("cannot read the result: {0}")]
    Decode(PayloadReadError),
    /// The worker accepted the job and no longer has it: its outcome expired before this caller returned, or the store was
    /// replaced. The job was not run again.
    #[error("expired: {0}")]
    Expired(Rejection),
}

/// An error response. It displays as its message, or as its reason code if it has no message.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rejection {
    /// The reason code (`whyNotOk`), such as `processor-failed` or `key-in-use`.
    pub why: Option<Text>,
    /// The response's payload: `{error: message}` if a handler failed.
    pub payload: Payload,
}

fn told_gone(reason: Undelivered) -> &'static str {
    if reason == Undelivered::SessionLost {
        "the app has dropped the link: it reached its memory_max, the grace period ended, or it restarted (session-lost)"
    } else {
        "the app has left, or was unreachable for too long (peer-gone)"
    }
}

impl RequestError {
    /// Returns the error response, if there was one.
    pub const fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::NotFound(rejection)
            | Self::Refused(rejection)
            | Self::Failed(rejection)
            | Self::Panicked(rejection)
            | Self::Aborted(rejection)
            | Self::Expired(rejection) => Some(rejection),
            Self::App(_)
            | Self::Encode(_)
            | Self::Key
            | Self::Headers
            | Self::NoWorker
            | Self::UnknownApp(_)
            | Self::TimedOut
            | Self::Gone(_)
            | Self::Undelivered(_)
            | Self::Decode(_) => None,
        }
    }

    /// Returns the error response's reason code, `whyNotOk`.
    pub fn why(&self) -> Option<&str> {
        self.rejection()?.why.as_deref()
    }

    /// Returns the remote handler's error message.
    pub fn remote_error(&self) -> Option<String> {
        Some(self.rejection()?.failure()?.error)
    }

    /// Returns the reason if the request ended without a response.
    pub const fn undelivered(&self) -> Option<Undelivered> {
        match self {
            Self::UnknownApp(_) => Some(Undelivered::NoRoute),
            Self::TimedOut => Some(Undelivered::Timeout),
            Self::Gone(reason) | Self::Undelivered(reason) => Some(*reason),
            Self::App(_)
            | Self::Encode(_)
            | Self::Key
            | Self::Headers
            | Self::NoWorker
            | Self::NotFound(_)
            | Self::Refused(_)
            | Self::Failed(_)
            | Self::Panicked(_)
            | Self::Aborted(_)
            | Self::Expired(_)
            | Self::Decode(_) => None,
        }
    }

    /// Returns the error for a request to `app` that got no response.
    pub(crate) fn unanswered(app: &AppId, reason: Undelivered) -> Self {
        if reason == Undelivered::NoRoute {
            Self::UnknownApp(app.clone())
        } else {
            reason.into()
        }
    }
}

#[doc(hidden)]
impl From<Undelivered> for RequestError {
    fn from(reason: Undelivered) -> Self {
        if reason == Undelivered::Timeout {
            Self::TimedOut
        } else if matches!(reason, Undelivered::PeerGone | Undelivered::SessionLost) {
            Self::Gone(reason)
        } else {
            Self::Undelivered(reason)
        }
    }
}

impl From<PayloadReadError> for RequestError {
    fn from(error: PayloadReadError) -> Self {
        Self::Decode(error)
    }
}

impl From<Rejection> for RequestError {
    fn from(rejection: Rejection) -> Self {
        match FailureClass::of(rejection.why.as_deref(), &rejection.payload) {
            FailureClass::NotFound => Self::NotFound(rejection),
            FailureClass::Expired => Self::Expired(rejection),
            FailureClass::Refused => Self::Refused(rejection),
            FailureClass::Panicked => Self::Panicked(rejection),
            FailureClass::Aborted => Self::Aborted(rejection),
            FailureClass::Failed | _ => Self::Failed(rejection),
        }
    }
}

impl Rejection {
    pub(crate) fn of(answer: Answer) -> Self {
        Self {
            why: answer.why().map(Text::new),
            payload: answer.into_payload(),
        }
    }

    fn failure(&self) -> Option<Failure> {
        self.payload.decode().ok()
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = self.why.as_deref().unwrap_or("without a reason");
        match self.failure() {
            // These codes add nothing to the prefix of `RequestError`.
            Some(told) if matches!(why, "processor-failed" | "processor-rejected") => {
                f.write_str(&told.error)
            }
            Some(told) => write!(f, "{why}: {}", told.error),
            None if why == "key-in-use" => {
                write!(f, "{why}: the job with this key has another argument")
            }
            None => f.write_str(why),
        }
    }
}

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

    fn waiting(driver: Arc<Driver>, request: nacp_link::Request) -> Self {
        Self::Waiting(Mutex::new(Box::pin(async move {
            let to = request.to.clone();
            answer(&to, driver.request(request).await)
        })))
    }

    fn failed(error: RequestError) -> Self {
        Self::Waiting(Mutex::new(Box::pin(cooperate_on_error(Err(error)))))
    }
}

impl<R> Request<R> {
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
                .map(|settlement| answer(queued.to(), settlement)),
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

/// Converts the settlement of a request to `app` into its result.
fn answer(app: &AppId, settlement: Settlement) -> Result<Payload, RequestError> {
    match settlement {
        Settlement::Answered(answered) => {
            let Response {
                outcome, payload, ..
            } = answered.response;
            result(outcome, payload)
        }
        Settlement::Undelivered(reason) | Settlement::Unanswered(reason) => {
            Err(RequestError::unanswered(app, reason))
        }
        // None of the others settles a request.
        Settlement::Delivered | Settlement::Connected(_) | Settlement::DialFailed(_) | _ => {
            Err(RequestError::Undelivered(Undelivered::Terminated))
        }
    }
}

pub(crate) fn result(outcome: Answered, payload: Payload) -> Result<Payload, RequestError> {
    match outcome {
        Answered::Ok => Ok(payload),
        Answered::NotOk { why } => Err(Rejection { why, payload }.into()),
    }
}
