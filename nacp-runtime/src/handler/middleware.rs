//! Functions that run around handlers.

use std::fmt;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_jobs::Failure;
use nacp_link::Answer;
use nacp_proto::{AppId, Headers, Payload};

use super::invocation::Invocation;
use super::{Handler, Timed, Wrappable, panicked, skipped};
use crate::driver::Driver;
use crate::driver::options::Middleware;
use crate::error::handler::HandlerError;
use crate::executor::SharedHandler;
use crate::executor::run_state::{Pass, Run};

type Handled = Result<Payload, HandlerError>;

/// What a [`Middleware`] holds.
#[derive(Clone)]
pub(super) struct Layer {
    function: Arc<dyn Fn(Incoming) -> BoxFuture<'static, Handled> + Send + Sync>,
    /// Makes a chain a handler. As a pointer, it keeps that code out of programs without middleware.
    pub(super) handler_of: fn(Chain) -> SharedHandler<Driver>,
}

impl Middleware {
    /// Erases the type of an async function.
    pub fn new<Fut>(function: impl Fn(Incoming) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
    {
        Self(Arc::new(Layer {
            function: Arc::new(move |request| Box::pin(function(request))),
            handler_of: Chain::into_handler,
        }))
    }

    /// Never returns `None`, since [`new`](Self::new) is the only constructor.
    pub(super) fn layer(&self) -> Option<Layer> {
        self.0.downcast_ref().cloned()
    }
}

/// What kind of handler a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum HandlerKind {
    /// An ability.
    Call,
    /// A job without streams.
    Job,
    /// An upload, a download or a two-way stream.
    Stream,
    /// A watch, which lasts as long as its client follows it.
    Watch,
}

/// A request on its way through middleware. To retry it, proceed with a clone.
#[derive(Clone)]
pub struct Incoming {
    invocation: Invocation,
    argument: Payload,
    chain: Arc<Chain>,
    /// The index of the next middleware.
    depth: usize,
}

impl Incoming {
    /// Returns the handler's name, such as `Files.size`.
    pub fn name(&self) -> &str {
        &self.invocation.run.name
    }

    /// Returns the handler's kind. It does not depend on how the caller has made the request.
    pub fn kind(&self) -> HandlerKind {
        self.chain.kind
    }

    /// Returns an error that refuses the request as unavailable, with the kind `overloaded`.
    ///
    /// An `any` client then sends a call or a job to another server, `forever()` sends it again later, and a watch reopens. A stream
    /// fails with the refusal. For a job with a key it is an ordinary refusal. If a clone of this request has reached the handler,
    /// the caller gets an ordinary failure, so that the handler does not run twice.
    #[doc(alias("unavailable", "overloaded"))]
    pub fn shed(&self, error: impl Into<String>) -> HandlerError {
        self.invocation.run.gate.set_shed();
        if self.invocation.key().is_some() {
            // It becomes the key's outcome, which a resubmission would only read again.
            HandlerError::shed_with_key(error.into())
        } else {
            HandlerError::overloaded(error.into())
        }
    }

    /// Completes if the caller gives up before the handler has started, which it then never does. Returns the error
    /// for that. Middleware that queues requests can select on it. It is cancel safe.
    pub async fn skipped(&self) -> HandlerError {
        self.invocation.abandoned().await;
        let run = &self.invocation.run;
        if !run.is_abandoned() || run.gate.is_entered() {
            return std::future::pending().await;
        }
        HandlerError::of(skipped(run))
    }

    /// Returns a test of whether the request has been aborted, abandoned or handed back, which can be used after it has proceeded.
    #[doc(hidden)]
    pub fn cancellation(&self) -> impl Fn() -> bool + Send + use<> {
        let run = Arc::clone(&self.invocation.run);
        move || {
            let input = run.input.lock();
            input.is_abandoned || input.interrupted.is_some()
        }
    }

    /// Returns the caller's app id.
    pub fn caller(&self) -> &AppId {
        self.invocation.caller()
    }

    /// Returns the request's headers.
    pub fn headers(&self) -> &Headers {
        self.invocation.headers()
    }

    /// Returns the encoded argument.
    pub const fn argument(&self) -> &Payload {
        &self.argument
    }

    /// Attaches a value, which later middleware and the handler's context return as `extension`. It hides an earlier one of its type.
    pub fn insert<T: Clone + Send + Sync + 'static>(&self, value: T) {
        self.invocation
            .run
            .input
            .lock()
            .middleware()
            .extensions
            .push(Arc::new(value));
    }

    /// Returns the verified user that sent the request, as `ctx.user()` does.
    pub fn user(&self) -> Option<nacp_link::UserId> {
        self.invocation.user()
    }

    /// Returns a clone of the [attached](Self::insert) value of this type, or else the [policy's](crate::Admission::value).
    pub fn extension<T: Clone + 'static>(&self) -> Option<T> {
        self.invocation.extension()
    }

    /// Runs the remaining middleware and the handler, and returns the encoded result.
    ///
    /// If a handler succeeds after moving its stream's sender to another task, this also waits until that stream has ended.
    ///
    /// A handler with streams runs at most once: a retry gets its first outcome. Unless it succeeds, its caller gets an error even if
    /// the middleware returns `Ok`. A result that a handler sends early with `respond` does not pass through middleware, and a retry
    /// after it fails.
    ///
    /// # Errors
    ///
    /// Returns their error, which includes an invalid argument, a panic of the handler, and a stream that was cut short.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the handler at its current `await`, and ends the requests that it has made `within` its context.
    pub async fn proceed(mut self) -> Result<Payload, HandlerError> {
        let run = Arc::clone(&self.invocation.run);
        self.invocation.pass = run.next_pass();
        let mut guard = CancelOnDrop(run, Some(self.invocation.pass));
        let handled = self.run_next().await;
        guard.1 = None;
        handled
    }

    async fn run_next(mut self) -> Handled {
        let chain = Arc::clone(&self.chain);
        if let Some(Layer { function: next, .. }) = chain.middleware.get(self.depth) {
            self.depth += 1;
            return next(self).await;
        }
        HandlerError::check(if chain.has_streams() {
            chain.handle_once(self.invocation, self.argument).await
        } else {
            chain.handle(self.invocation, self.argument).await
        })
    }
}

impl AsRef<Invocation> for Incoming {
    fn as_ref(&self) -> &Invocation {
        &self.invocation
    }
}

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Incoming")
            .field("name", &self.name())
            .field("caller", self.caller())
            .finish_non_exhaustive()
    }
}

/// Ends what has inherited from a pass, unless that has completed.
struct CancelOnDrop(Arc<Run>, Option<Pass>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let Self(run, Some(pass)) = self {
            run.input.lock().middleware().cancelled.push(*pass);
            run.input.wake();
        }
    }
}

/// A handler with its middleware, the outermost first.
pub(super) struct Chain {
    pub(super) middleware: Vec<Layer>,
    pub(super) handler: Arc<dyn Wrappable>,
    pub(super) kind: HandlerKind,
}

impl Chain {
    const fn has_streams(&self) -> bool {
        matches!(self.kind, HandlerKind::Stream | HandlerKind::Watch)
    }

    fn into_handler(self) -> SharedHandler<Driver> {
        Arc::new(Timed::new(Arc::new(self)))
    }

    async fn handle(&self, invocation: Invocation, argument: Payload) -> Answer {
        // Middleware may have queued the request.
        if invocation.run.is_abandoned() {
            return skipped(&invocation.run);
        }
        let run = Arc::clone(&invocation.run);
        if run.has_responded() || !run.gate.enter() {
            return Failure::new("the handler has already responded").failed();
        }
        let mut handling =
            AssertUnwindSafe(self.handler.call_untimed(invocation, argument)).catch_unwind();
        // Middleware may have moved the request to another task.
        poll_fn(|cx| run.enter(|| handling.poll_unpin(cx)))
            .await
            .unwrap_or_else(|panic| panicked(&*panic))
    }

    /// A second run would repeat output, and find its input gone.
    async fn handle_once(&self, invocation: Invocation, argument: Payload) -> Answer {
        let run = Arc::clone(&invocation.run);
        {
            let mut input = run.input.lock();
            let outcome = &mut input.middleware().stream_outcome;
            if let Some(earlier) = outcome {
                return Answer::clone(earlier);
            }
            let cancelled =
                Failure::new("middleware cancelled the handler before its streams were complete");
            *outcome = Some(cancelled.failed());
        }
        let answer = self.handle(invocation, argument).await;
        run.input.lock().middleware().stream_outcome = Some(answer.clone());
        answer
    }
}

impl Handler for Arc<Chain> {
    async fn call(&self, invocation: Invocation, argument: Payload) -> Answer {
        let run = Arc::clone(&invocation.run);
        let request = Incoming {
            invocation,
            argument,
            chain: Self::clone(self),
            depth: 0,
        };
        let result = match request.run_next().await {
            Ok(result) => result,
            Err(error) if run.gate.close_if_shed() => return error.after_start().into_answer(),
            Err(error) => return error.into_answer(),
        };
        // A success tells the caller that the streams are complete.
        match self
            .has_streams()
            .then(|| run.input.lock().middleware().stream_outcome.clone())
        {
            Some(None) => {
                Failure::new("middleware answered in place of a handler with streams").failed()
            }
            Some(Some(failure)) if failure.result().is_none() => failure,
            Some(Some(_)) | None => Answer::ok(result),
        }
    }
}
