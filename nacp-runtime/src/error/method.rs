//! The error of a method that has its own type of errors, and passes on others.

use std::error::Error;
use std::fmt;

use super::handler::{HandlerError, is_string};
use super::stream::StreamError;

/// What a service's method returns to use `?` both on its own errors of the type `E`, and on any other.
///
/// Its clients get an `E` as they do from a method that returns only that. Any other error is converted as for a [`HandlerError`]: it is
/// logged, callers outside the service get only an id, and over HTTP its status is 500. `E` must implement [`Error`].
#[derive(Debug)]
#[non_exhaustive]
pub enum MethodError<E> {
    /// The method's own error.
    Service(E),
    /// Any other.
    Other(HandlerError),
}

impl<E: Error + 'static, X: Into<Box<dyn Error + Send + Sync>>> From<X> for MethodError<E> {
    fn from(error: X) -> Self {
        let error = match error.into().downcast::<StreamError>().map(|it| *it) {
            // `send_from` has boxed the error of its source.
            Ok(StreamError::Source(source)) if source.is::<E>() => source,
            Ok(error) => error.into(),
            Err(error) => error,
        };
        match error.downcast() {
            Ok(own) => Self::Service(*own),
            Err(other) => Self::Other(HandlerError::passed_on(&*other, is_string::<X>())),
        }
    }
}

impl<E> From<HandlerError> for MethodError<E> {
    fn from(error: HandlerError) -> Self {
        Self::Other(error)
    }
}

impl<E: fmt::Display> fmt::Display for MethodError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(error) => error.fmt(f),
            Self::Other(error) => error.fmt(f),
        }
    }
}
