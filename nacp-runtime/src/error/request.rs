use std::fmt;

use nacp_jobs::{Failure, FailureClass, Outcome as JobOutcome};
use nacp_link::{Answer, Settlement, Undelivered};
use nacp_proto::{
    AppId, AppIdError, Outcome, Payload, PayloadError, PayloadReadError, Response, Text,
};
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
    /// No reachable worker offers the handler. Returned only with `fail_fast`.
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
    /// The remote app left or restarted, or it stayed unreachable or refused this app beyond the grace period. The request may have
    /// been handled.
    #[error("{}", told_gone(*.0))]
    Gone(Undelivered),
    /// No response arrived, for another reason. The request may have been handled.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
    /// The result cannot be deserialized as the requested type.
    #[error("cannot read the result: {0}")]
    Decode(PayloadReadError),
    /// The worker accepted the job and no longer has it: its outcome expired before this caller returned, or the key has
    /// succeeded and its result was evicted. The job was not run again.
    #[error("expired: {0}")]
    Expired(Rejection),
    /// A worker accepted the job, and the one that now has its name has no record of it: it is another server with its own store, the
    /// store was replaced, or the outcome was deleted or evicted before a restart. The job may still run at the first, and was not started again.
    #[error("unknown here: {0}")]
    UnknownHere(Rejection),
    /// The timeout expired, and this was the last refusal: of a load-balanced request, or of this app by one behind a gateway. A later
    /// attempt may still be handled.
    ///
    /// As for [`TimedOut`](Self::TimedOut), [`undelivered`](Self::undelivered) is `Timeout`, and [`rejection`](Self::rejection) is `None`.
    #[error("the request timed out; its last refusal was: {0}")]
    TimedOutAfterRefusal(Rejection),
    /// Under `forever`, the app did not come online within the request's timeout, or else the grace period. The request has not
    /// started, although a watch or a job with retries may have had earlier attempts. The text names the app and the last connection
    /// error. A load-balanced request fails so at its timeout, if no app is online.
    #[error("{0}")]
    Unreachable(Text),
    /// The client's header function has failed with this message, panicked, or timed out. The request was not sent.
    #[error("the header function failed: {0}")]
    HeaderFunction(Text),
}

/// An error response. It displays as its message, or as its reason code if it has no message.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rejection {
    /// The reason code (`whyNotOk`), such as `processor-failed` or `key-in-use`.
    pub why: Option<Text>,
    /// The response's payload: `{error: message}` if a handler failed.
    pub payload: Payload,
}

fn told_gone(reason: Undelivered) -> &'static str {
    if reason == Undelivered::SessionLost {
        "the app has restarted, or dropped the link after the grace period or at its memory_max (session-lost)"
    } else if reason == Undelivered::Unauthorized {
        "the app has refused this one through the gateway for too long (unauthorized)"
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
            | Self::UnknownHere(rejection)
            | Self::Expired(rejection) => Some(rejection),
            Self::App(_)
            | Self::Encode(_)
            | Self::Key
            | Self::Headers
            | Self::HeaderFunction(_)
            | Self::NoWorker
            | Self::UnknownApp(_)
            | Self::TimedOut
            | Self::TimedOutAfterRefusal(_)
            | Self::Gone(_)
            | Self::Unreachable(_)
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

    /// Returns whether the same request would fail again: the handler's error is [permanent](crate::HandlerError::permanent), the
    /// handler cannot read the argument, or the message is too large.
    pub fn is_permanent(&self) -> bool {
        let failure = self.rejection().and_then(Rejection::failure);
        failure.is_some_and(|it| it.is_permanent())
            || self.undelivered() == Some(Undelivered::TooLarge)
    }

    /// Returns the reason if the request ended without a response.
    pub const fn undelivered(&self) -> Option<Undelivered> {
        match self {
            Self::UnknownApp(_) => Some(Undelivered::NoRoute),
            Self::TimedOut | Self::TimedOutAfterRefusal(_) => Some(Undelivered::Timeout),
            Self::Unreachable(_) => Some(Undelivered::Unreachable),
            Self::Gone(reason) | Self::Undelivered(reason) => Some(*reason),
            Self::App(_)
            | Self::Encode(_)
            | Self::Key
            | Self::Headers
            | Self::HeaderFunction(_)
            | Self::NoWorker
            | Self::NotFound(_)
            | Self::Refused(_)
            | Self::Failed(_)
            | Self::Panicked(_)
            | Self::Aborted(_)
            | Self::Expired(_)
            | Self::UnknownHere(_)
            | Self::Decode(_) => None,
        }
    }

    /// Returns the error for a request to `app` that got no response.
    pub fn unanswered(app: &AppId, reason: Undelivered) -> Self {
        if reason == Undelivered::NoRoute {
            Self::UnknownApp(app.clone())
        } else {
            reason.into()
        }
    }

    /// Returns the error for any outcome but a response.
    pub(crate) fn of_loss(app: Option<&AppId>, outcome: JobOutcome) -> Self {
        match outcome {
            JobOutcome::Unanswered(reason) => match app {
                Some(app) => Self::unanswered(app, reason),
                None => reason.into(),
            },
            JobOutcome::TimedOutAfterRefusal(refusal) => {
                Self::TimedOutAfterRefusal(Rejection::of(*refusal))
            }
            JobOutcome::Unreachable(why) => Self::Unreachable(why),
            JobOutcome::NoWorker => Self::NoWorker,
            JobOutcome::Response { .. } | _ => Self::Undelivered(Undelivered::Discarded),
        }
    }
}

#[doc(hidden)]
impl From<Undelivered> for RequestError {
    fn from(reason: Undelivered) -> Self {
        if reason == Undelivered::Timeout {
            Self::TimedOut
        } else if matches!(
            reason,
            Undelivered::PeerGone | Undelivered::SessionLost | Undelivered::Unauthorized
        ) {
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
            FailureClass::Expired if rejection.is_of_kind(Failure::UNKNOWN_HERE) => {
                Self::UnknownHere(rejection)
            }
            FailureClass::Expired => Self::Expired(rejection),
            FailureClass::Refused => Self::Refused(rejection),
            FailureClass::Panicked => Self::Panicked(rejection),
            FailureClass::Aborted => Self::Aborted(rejection),
            // The two sides reach the deadline at almost the same moment, and the error must not depend on which is first.
            FailureClass::Failed if rejection.is_of_kind(Failure::DEADLINE_EXCEEDED) => {
                Self::TimedOut
            }
            FailureClass::Failed | _ => Self::Failed(rejection),
        }
    }
}

impl Rejection {
    /// Converts an error response of the link layer.
    pub fn of(answer: Answer) -> Self {
        Self {
            why: answer.why().map(Text::new),
            payload: answer.into_payload(),
        }
    }

    pub(crate) fn is_unavailable(&self) -> bool {
        self.failure().is_some_and(|it| it.is_unavailable)
    }

    fn is_of_kind(&self, kind: &str) -> bool {
        self.failure()
            .is_some_and(|it| it.kind.as_deref() == Some(kind))
    }

    fn failure(&self) -> Option<Failure> {
        self.payload.decode().ok()
    }
}

impl std::error::Error for Rejection {}

/// Includes the message, because `unwrap` and a `main` that returns the error print this form.
impl fmt::Debug for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Rejection");
        fields.field("why", &self.why);
        if let Some(failure) = self.failure() {
            fields.field("error", &failure.error);
        }
        fields.field("payload", &self.payload).finish()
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

/// Converts the settlement of a request to `app` into its result.
///
/// # Errors
///
/// Fails unless it is a successful response.
#[inline]
pub fn settled_result(app: &AppId, settlement: Settlement) -> Result<Payload, RequestError> {
    match settlement {
        Settlement::Answered(answered) => {
            let Response {
                outcome, payload, ..
            } = answered.response;
            response_result(outcome, payload)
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

/// Converts a response into its result.
///
/// # Errors
///
/// Fails if it is an error response.
#[inline]
pub fn response_result(outcome: Outcome, payload: Payload) -> Result<Payload, RequestError> {
    match outcome {
        Outcome::Ok => Ok(payload),
        Outcome::NotOk { why } => Err(Rejection { why, payload }.into()),
    }
}
