//! A handler, and the wrappers in which the driver runs it.

use std::any::Any;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, maybe_done};
use nacp_jobs::Failure;
use nacp_link::Answer;
use nacp_proto::Payload;
use tokio::task::coop::unconstrained;

use super::invocation::Invocation;
use crate::clock::now;
use crate::pace::{Pace, Polls, SLOW_POLL, TimeSlice};
use crate::per_caller::PerCaller;

/// Serves an ability or runs a job.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. A panic becomes an error response.
    fn call(
        &self,
        invocation: Invocation,
        argument: Payload,
    ) -> impl Future<Output = Answer> + Send;
}

pub(super) type SharedHandler = Arc<dyn DynHandler>;

pub(super) trait DynHandler: Send + Sync {
    /// Runs no user code until the future is polled.
    fn start(
        self: Arc<Self>,
        invocation: Invocation,
        argument: Payload,
    ) -> BoxFuture<'static, Answer>;

    fn pace(&self) -> Pace;

    /// Returns whether its requests may share a task after their first poll.
    fn is_light(&self) -> bool {
        false
    }
}

/// Measures a handler's polls, and catches its panics.
pub(super) struct Timed<H> {
    handler: H,
    polls: Polls,
}

impl<H> Timed<H> {
    pub(super) const fn new(handler: H) -> Self {
        let polls = Polls::new();
        Self { handler, polls }
    }
}

impl<H: Handler> DynHandler for Timed<H> {
    fn start(
        self: Arc<Self>,
        invocation: Invocation,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        Box::pin(async move {
            #[cfg(feature = "metrics")]
            let driver = Arc::clone(invocation.driver());
            let (run, began, mut is_first) = (Arc::clone(&invocation.run), now(), true);
            if run.job().is_some() {
                run.input.lock().slice = Some(TimeSlice::new(began));
            }
            let mut call = pin!(
                AssertUnwindSafe(async { self.handler.call(invocation, argument).await })
                    .catch_unwind()
            );
            let caught = poll_fn(|cx| {
                let since = if is_first { began } else { now() };
                let poll = run.enter(|| call.as_mut().poll(cx));
                let took = now().saturating_duration_since(since);
                if took > SLOW_POLL {
                    run.set_slow();
                }
                if std::mem::take(&mut is_first) {
                    self.polls.note_first(took);
                } else {
                    self.polls.note_later(took, poll.is_ready());
                }
                poll
            });
            let answer = caught.await.unwrap_or_else(|panic| panicked(&*panic));
            #[cfg(feature = "metrics")]
            driver.record_handler(&run, began, &answer);
            answer
        })
    }

    fn pace(&self) -> Pace {
        self.polls.pace()
    }

    fn is_light(&self) -> bool {
        self.polls.is_light()
    }
}

/// Runs each caller's requests one after another.
pub(super) struct Sequential {
    handler: SharedHandler,
    /// Tokio's mutex is fair.
    turns: Mutex<PerCaller<tokio::sync::Mutex<()>>>,
}

impl Sequential {
    pub(super) fn new(handler: SharedHandler) -> Self {
        let turns = Mutex::default();
        Self { handler, turns }
    }
}

impl DynHandler for Sequential {
    fn start(
        self: Arc<Self>,
        invocation: Invocation,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        let locking = turns.get(invocation.caller()).lock_owned();
        drop(turns);
        // The first poll takes the place in the mutex's queue.
        let mut turn = Box::pin(maybe_done(unconstrained(locking)));
        turn.as_mut().now_or_never();
        Box::pin(async move {
            tokio::select! {
                biased;
                reason = invocation.interrupted() => return Failure::new(reason.to_string()).failed(),
                () = &mut turn => {}
            }
            // `turn` holds the guard until this future ends.
            Arc::clone(&self.handler).start(invocation, argument).await
        })
    }

    fn pace(&self) -> Pace {
        self.handler.pace()
    }
}

/// Stands in for a handler that does not exist.
pub(super) struct Missing(pub(super) Answer);

impl DynHandler for Missing {
    fn start(self: Arc<Self>, _: Invocation, _: Payload) -> BoxFuture<'static, Answer> {
        Box::pin(std::future::ready(self.0.clone()))
    }

    fn pace(&self) -> Pace {
        Pace::Short
    }
}

fn panicked(panic: &(dyn Any + Send)) -> Answer {
    let owned = || panic.downcast_ref::<String>().map(String::as_str);
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(owned)
        .unwrap_or("no message");
    tracing::error!(message = %text, "a handler panicked");
    Failure::new(format!("the handler panicked: {text}"))
        .of_kind(Failure::PANICKED)
        .failed()
}
