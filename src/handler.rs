use async_trait::async_trait;
use futures_util::FutureExt as _;
use nacp_link::Answer;
use nacp_proto::Payload;
use nacp_runtime::{Handler, Invocation};

use crate::{AbilityContext, HandlerError, JobContext};

/// Handles the requests for one ability.
///
/// Requests run concurrently. A panic fails only its own request, with `processor-failed`.
/// [`Builder::ability`](crate::Builder::ability) turns an async closure over serde types into a handler.
#[doc(hidden)]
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
/// Concurrency and panics are as for an [`AbilityHandler`].
#[doc(hidden)]
#[async_trait]
pub trait JobHandler: Send + Sync + 'static {
    /// Runs one request.
    ///
    /// # Errors
    ///
    /// The error is sent to the caller.
    async fn run(&self, ctx: JobContext, payload: Payload) -> Result<Payload, HandlerError>;
}

// The driver's side of a handler is instantiated for these two only, which keeps it out of users' builds.
pub(crate) struct BoxedAbility(pub(crate) Box<dyn AbilityHandler>);
pub(crate) struct BoxedJob(pub(crate) Box<dyn JobHandler>);

impl Handler for BoxedAbility {
    fn call(&self, invocation: Invocation, argument: Payload) -> impl Future<Output = Answer> {
        let handling = self.0.handle(AbilityContext { invocation }, argument);
        handling.map(|result| result.map_or_else(HandlerError::into_answer, Answer::ok))
    }
}

impl Handler for BoxedJob {
    async fn call(&self, invocation: Invocation, argument: Payload) -> Answer {
        let result = self.0.run(JobContext { invocation }, argument).await;
        result.map_or_else(HandlerError::into_answer, Answer::ok)
    }
}
