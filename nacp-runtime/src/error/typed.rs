//! Errors that keep their type between a handler and its caller (specification, 8.1.8).

use std::error::Error;
use std::{fmt, io};

use nacp_proto::Payload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::handler::HandlerError;
use super::method::MethodError;
use super::request::{Rejection, RequestError};
use super::stream::StreamError;

const FAILED: &str = "processor-failed";

/// The error of a service's client. `E` is the method's own error type, if it has one.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError<E = Untyped> {
    /// The method returned its own error.
    #[error("failed: {0}")]
    Service(E),
    /// The request failed in any other way. An error value that is not an `E`, such as a newer variant, is
    /// [`RequestError::Failed`] with its text.
    #[error(transparent)]
    Request(RequestError),
    /// A stream's source failed, or an item could not be sent or read. This variant is equal to no other value.
    #[error(transparent)]
    Stream(StreamError),
}

impl<E: PartialEq> PartialEq for CallError<E> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Service(a), Self::Service(b)) => a == b,
            (Self::Request(a), Self::Request(b)) => a == b,
            _ => false,
        }
    }
}

impl<E: DeserializeOwned> From<RequestError> for CallError<E> {
    fn from(error: RequestError) -> Self {
        if let RequestError::Failed(rejection) = &error
            && error.why() == Some(FAILED)
            && let Ok(TypedFailure { value, .. }) = rejection.payload.decode()
        {
            return Self::Service(value);
        }
        Self::Request(error)
    }
}

impl<E: DeserializeOwned> From<StreamError> for CallError<E> {
    fn from(error: StreamError) -> Self {
        if let StreamError::Job(error) = error {
            return error.into();
        }
        Self::Stream(error)
    }
}

/// The method's own error and a stream's become [`RequestError::Failed`].
impl<E: fmt::Display + Serialize> From<CallError<E>> for RequestError {
    fn from(error: CallError<E>) -> Self {
        match error {
            CallError::Service(error) => Self::Failed(HandlerError::typed(&error).into()),
            CallError::Request(error) => error,
            CallError::Stream(error) => Self::Failed(HandlerError::from(error).into()),
        }
    }
}

impl<E> From<CallError<E>> for io::Error
where
    CallError<E>: Error + Send + Sync + 'static,
{
    fn from(error: CallError<E>) -> Self {
        Self::other(error)
    }
}

/// Stands for the error type of a method that has none of its own. It has no values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(clippy::exhaustive_enums, reason = "it must stay empty")]
pub enum Untyped {}

/// What a service's method can fail with.
///
/// | The method returns | The client gets |
/// | --- | --- |
/// | an `E` that implements `Display`, `Serialize` and `Deserialize` | `CallError<E>` |
/// | [`MethodError<E>`], so that `?` works on any error | `CallError<E>` |
/// | [`CallError<E>`], so that `?` passes on the error of a nested call | `CallError<E>` |
/// | [`HandlerError`], so that `?` works on any error | `CallError`, with the text |
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be sent as a method's error",
    note = "implement `Display`, `Serialize` and `Deserialize` for it, or return `HandlerError`"
)]
pub trait ServiceError: 'static {
    /// The type that the client receives.
    type Value: DeserializeOwned + Send + 'static;

    /// Converts the error into its response.
    fn into_handler_error(self) -> HandlerError;

    /// As that, and gives the method's own error its HTTP status.
    #[doc(hidden)]
    fn with_status(self, _status_of: fn(&Self::Value) -> Option<u16>) -> HandlerError
    where
        Self: Sized,
    {
        self.into_handler_error()
    }
}

#[diagnostic::do_not_recommend]
impl<E: fmt::Display + Serialize + DeserializeOwned + Send + 'static> ServiceError for E {
    type Value = E;

    fn into_handler_error(self) -> HandlerError {
        HandlerError::typed(&self)
    }

    fn with_status(self, status_of: fn(&E) -> Option<u16>) -> HandlerError {
        HandlerError::typed_with(&self, status_of(&self))
    }
}

impl<E: fmt::Display + Serialize + DeserializeOwned + Send + 'static> ServiceError
    for CallError<E>
{
    type Value = E;

    fn into_handler_error(self) -> HandlerError {
        HandlerError::forward(self)
    }

    fn with_status(self, status_of: fn(&E) -> Option<u16>) -> HandlerError {
        match self {
            Self::Service(own) => own.with_status(status_of),
            Self::Request(_) | Self::Stream(_) => self.into_handler_error(),
        }
    }
}

#[diagnostic::do_not_recommend]
impl<E: fmt::Display + Serialize + DeserializeOwned + Send + 'static> ServiceError
    for MethodError<E>
{
    type Value = E;

    fn into_handler_error(self) -> HandlerError {
        self.with_status(|_| None)
    }

    fn with_status(self, status_of: fn(&E) -> Option<u16>) -> HandlerError {
        match self {
            Self::Service(own) => own.with_status(status_of),
            Self::Other(error) => error,
        }
    }
}

impl ServiceError for HandlerError {
    type Value = Untyped;

    fn into_handler_error(self) -> Self {
        self
    }
}

impl HandlerError {
    /// Creates a `processor-failed` error with the text and the value of `error`, which a client reads as [`CallError::Service`].
    ///
    /// If the value cannot be encoded, only the text is sent. Over HTTP its status is 409.
    pub fn typed(error: &(impl fmt::Display + Serialize)) -> Self {
        Self::typed_with(error, None)
    }

    fn typed_with(error: &(impl fmt::Display + Serialize), status: Option<u16>) -> Self {
        let failure = TypedFailure {
            error: error.to_string(),
            value: error,
            status,
        };
        match Payload::new(&failure) {
            Ok(payload) => Self::custom(FAILED, payload),
            Err(why) => {
                tracing::warn!(%why, "a typed error cannot be encoded, and is sent as text");
                Self::failed(failure.error)
            }
        }
    }

    /// Passes on the error of a nested call. If its handler failed, the code, the text and the value are unchanged.
    ///
    /// Other errors become `processor-failed` with their text, as with `?`. Passing on a refusal would tell the caller that this
    /// handler has done no work, and may safely run elsewhere.
    pub fn forward(error: impl Into<RequestError>) -> Self {
        let error = error.into();
        if let RequestError::Failed(Rejection {
            why: Some(why),
            payload,
        }) = error
        {
            return Self::custom(why, payload);
        }
        error.into()
    }
}

#[derive(Serialize, Deserialize)]
struct TypedFailure<E> {
    error: String,
    value: E,
    #[serde(
        rename = "httpStatus",
        skip_deserializing,
        skip_serializing_if = "Option::is_none"
    )]
    status: Option<u16>,
}
