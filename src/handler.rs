use async_trait::async_trait;
use futures_util::FutureExt as _;
use nacp_jobs::Failure;
use nacp_link::{ANSWER_LOST, Answer};
use nacp_proto::{Payload, PayloadError, Text};
use nacp_runtime::{Handler, Invocation};

use crate::{AbilityContext, JobContext, Rejection};

/// Handles the requests for one ability.
///
/// Requests run concurrently. A panic fails only its own request, with `processor-failed`.
/// [`Builder::ability`](crate::Builder::ability) turns an async closure over serde types into a handler.
///
/// # Start order
///
/// One caller's handlers, abilities and jobs alike, start in the order in which the requests arrive, which is send order
/// unless a gateway dropped a request and it was retransmitted. A short handler runs until it first yields before the next
/// one starts. There are four exceptions:
///
/// - A handler that has repeatedly been slow does not delay the next start: in 4 of its last 32 requests,
///   it ran for over 200 µs before it first yielded. Its requests run in parallel, so their first statements can race.
/// - Any other handler that blocks its thread delays the next start by about 50 ms at most, if a worker thread is free.
/// - A job that takes more than 50 ms to store is overtaken by requests that are not stored.
/// - A job that is paused, or queued by [`at_most`](crate::Builder::at_most), does not delay later requests.
///
/// Use [`sequential`](crate::Builder::sequential) where one request must end before the next begins.
///
/// # Computing and blocking
///
/// A handler may compute or block. While the runtime has a free worker thread, that thread takes over the app's I/O and timers
/// within about 10 ms. Otherwise they wait until a handler yields, so call [`pause_point`](JobContext::pause_point)
/// regularly in a job, and move a step that can take seconds to [`spawn_blocking`](tokio::task::spawn_blocking) or
/// [`block_in_place`](tokio::task::block_in_place). Peers disconnect an app that is silent for their ACK timeout.
///
/// Short ability calls that arrive together share a task for about 10 ms at most, even if one of them blocks. Tokio cannot
/// move one of your own tasks that a handler has just woken off its thread, unless the handler uses `block_in_place`.
#[async_trait]
pub trait AbilityHandler: Send + Sync + 'static {
    /// Handles one request.
    ///
    /// # Errors
    ///
    /// The error is sent to the caller.
    async fn handle(&self, ctx: AbilityContext, payload: Payload) -> Result<Payload, HandlerError>;
}

/// Handles the requests for one job, which can report progress and receive signals.
///
/// Concurrency, start order and panics are as for an [`AbilityHandler`].
#[async_trait]
pub trait JobHandler: Send + Sync + 'static {
    /// Runs one request.
    ///
    /// # Errors
    ///
    /// The error is sent to the caller.
    async fn run(&self, ctx: JobContext, payload: Payload) -> Result<Payload, HandlerError>;
}

/// An error that a handler returns to its caller.
///
/// `?` converts any [`std::error::Error`], string or `anyhow` error into this type, which therefore
/// cannot implement `Error` itself. The caller receives the message and its source chain, so keep
/// secrets out of both.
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

    /// Creates a `processor-failed` error of the kind `permanent`, which neither a hub nor a caller of 0.2.3 or later retries.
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
    pub(crate) fn answer_lost(error: &PayloadError) -> Self {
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
}

impl<E: Into<Box<dyn std::error::Error + Send + Sync>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        let error = error.into();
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
        Self::failed(text)
    }
}

impl std::fmt::Debug for HandlerError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HandlerError")
            .field("why", &self.answer.why())
            .field("error", &Rejection::from(self.clone()).to_string())
            .finish()
    }
}

impl From<HandlerError> for Rejection {
    fn from(error: HandlerError) -> Self {
        Self::of(error.answer)
    }
}

// The driver's side of a handler is instantiated for these two only, which keeps it out of users' builds.
pub(crate) struct BoxedAbility(pub(crate) Box<dyn AbilityHandler>);
pub(crate) struct BoxedJob(pub(crate) Box<dyn JobHandler>);

impl Handler for BoxedAbility {
    fn call(&self, invocation: Invocation, argument: Payload) -> impl Future<Output = Answer> {
        let handling = self.0.handle(AbilityContext { invocation }, argument);
        handling.map(|result| result.map_or_else(|error| error.answer, Answer::ok))
    }
}

impl Handler for BoxedJob {
    async fn call(&self, invocation: Invocation, argument: Payload) -> Answer {
        let result = self.0.run(JobContext { invocation }, argument).await;
        result.map_or_else(|error| error.answer, Answer::ok)
    }
}
