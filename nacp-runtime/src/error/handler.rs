use std::any::type_name;
use std::borrow::Cow;
use std::error::Error;

use nacp_jobs::{Failure, Interrupted};
use nacp_link::{ANSWER_LOST, Answer};
use nacp_proto::{Payload, PayloadError, Text};

use super::request::Rejection;
use super::stream::StreamError;

/// An error that a handler returns to its caller.
///
/// `?` converts any [`std::error::Error`], string or `anyhow` error into this type, which therefore
/// cannot implement `Error` itself.
///
/// A string and the text of a constructor reach every caller. Any other error that `?` converts is *internal*, since it may quote a
/// database's URL or another user's data. It is logged with its sources and a random id. A caller with a principal, a stranger, a page
/// and an HTTP client get only that id, unless they may control every job.
///
/// To send more than text, use [`typed`](Self::typed) or [`forward`](Self::forward).
#[derive(Clone)]
pub struct HandlerError {
    answer: Answer,
}

impl HandlerError {
    /// Creates a `processor-failed` error with this message.
    pub fn failed(error: impl Into<String>) -> Self {
        Self {
            answer: Failure::new(error).failed(),
        }
    }

    /// Creates a `processor-failed` error of the kind `permanent`, which neither a hub nor a caller retries.
    pub fn permanent(error: impl Into<String>) -> Self {
        Self {
            answer: Failure::new(error).of_kind(Failure::PERMANENT).failed(),
        }
    }

    /// Creates a `processor-rejected` error, for a request that was refused before any work began.
    pub fn rejected(error: impl Into<String>) -> Self {
        Self {
            answer: Failure::new(error).rejected(),
        }
    }

    /// Rejects an argument that any other worker would also reject. The error has the kind `bad-argument`, and a hub does not
    /// retry it.
    pub fn bad_argument(error: &(impl std::fmt::Display + ?Sized)) -> Self {
        let text = format!("cannot read the argument: {error}");
        Self {
            answer: Failure::new(text).of_kind(Failure::BAD_ARGUMENT).rejected(),
        }
    }

    /// Reports that the handler succeeded but its result cannot be encoded.
    pub fn answer_lost(error: &PayloadError) -> Self {
        let text = format!("cannot encode the answer: {error}");
        Self {
            answer: Failure::new(text).of_kind(ANSWER_LOST).rejected(),
        }
    }

    /// Creates an error with an application-defined reason code and payload.
    pub fn custom(why: impl Into<Text>, payload: Payload) -> Self {
        Self {
            answer: Answer::not_ok(why, payload),
        }
    }

    pub(crate) fn overloaded(error: String) -> Self {
        let mut failure = Failure::new(error).of_kind(Failure::OVERLOADED);
        failure.is_unavailable = true;
        Self {
            answer: failure.rejected(),
        }
    }

    pub(crate) fn shed_with_key(error: String) -> Self {
        let mut failure = Failure::new(error);
        failure.is_shed = true;
        Self {
            answer: failure.rejected(),
        }
    }

    /// Turns the refusal of a shed request into a failure, which no caller repeats.
    pub(crate) fn after_start(self) -> Self {
        match self.answer.payload().decode::<Failure>() {
            Ok(failure) if failure.is_unavailable || failure.is_shed => Self::failed(failure.error),
            _ => self,
        }
    }

    pub(crate) const fn of(answer: Answer) -> Self {
        Self { answer }
    }

    pub(crate) fn check(answer: Answer) -> Result<Payload, Self> {
        match answer.result() {
            Some(_) => Ok(answer.into_payload()),
            None => Err(Self { answer }),
        }
    }

    /// Converts the error into a response for the link layer.
    pub fn into_answer(self) -> Answer {
        self.answer
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::passed_on(&*error.into(), is_string::<E>())
    }
}

/// `TypeId` would need `E: 'static`, which a borrowed string is not.
pub(super) fn is_string<E>() -> bool {
    let strings = [
        type_name::<String>(),
        type_name::<&str>(),
        type_name::<Cow<'_, str>>(),
    ];
    strings.contains(&type_name::<E>())
}

impl HandlerError {
    /// Converts an error as `?` does.
    pub(super) fn passed_on(error: &(dyn Error + 'static), is_string: bool) -> Self {
        let mut text = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            // Many errors already include their source in their message.
            if !text.contains(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            source = cause.source();
        }
        if is_string || is_callers_doing(error) {
            return Self::failed(text);
        }
        let id = error_id();
        tracing::error!(error_id = %id, error = Failure::redact(&text), "a handler failed");
        let mut failure = Failure::new(text);
        failure.error_id = Some(id);
        Self::of(failure.failed())
    }
}

/// Returns whether an error only says that the job was stopped, or what its caller did to a stream.
fn is_callers_doing(error: &(dyn Error + 'static)) -> bool {
    let stream = error.downcast_ref::<StreamError>();
    error.is::<Interrupted>()
        || stream.is_some_and(|it| !matches!(it, StreamError::Job(_) | StreamError::Source(_)))
}

/// Returns an id by which a caller's error is found in the log.
pub(crate) fn error_id() -> Text {
    // The id is no secret, so a repeated one does little harm.
    Text::format(format_args!(
        "{:016x}",
        getrandom::u64().unwrap_or_default()
    ))
}

/// Shows the whole message, even an internal one.
impl std::fmt::Display for HandlerError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(&Rejection::from(self.clone()), f)
    }
}

impl std::fmt::Debug for HandlerError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HandlerError")
            .field("why", &self.answer.why())
            .field("error", &self.to_string())
            .finish()
    }
}

impl From<HandlerError> for Rejection {
    fn from(error: HandlerError) -> Self {
        Self::of(error.answer)
    }
}
