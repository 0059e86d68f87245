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
