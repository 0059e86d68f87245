//! A handler, and the wrappers in which the driver runs it.

mod cancelling;
mod delivering;
pub(crate) mod invocation;
pub(crate) mod middleware;
pub(crate) mod registration;

use std::any::Any;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Instant;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, maybe_done, select};
use nacp_jobs::Failure;
use nacp_link::Answer;
use nacp_proto::Payload;
use tokio::task::coop::unconstrained;

use crate::clock::now;
use crate::driver::Driver;
use crate::executor::pace::{Pace, Polls, SLOW_POLL};
use crate::executor::run_state::{Run, TimeSlice};
use crate::executor::{DynHandler, SharedHandler};
use crate::sync::mutex::Mutex;
use crate::sync::per_caller::PerCaller;
use invocation::Invocation;

/// Serves an ability or runs a job.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. A panic becomes an error response.
    fn call(
        &self,
        invocation: Invocation,
        argument: Payload,
    ) -> impl Future<Output = Answer> + Send;
}

/// Measures a handler's polls, and catches its panics.
struct Timed<H> {
    handler: H,
    polls: Polls,
    #[cfg(feature = "metrics")]
    durations: crate::monitor::metrics::Durations,
}

impl<H> Timed<H> {
    fn new(handler: H) -> Self {
        Self {
            handler,
            polls: Polls::new(),
            #[cfg(feature = "metrics")]
            durations: crate::monitor::metrics::Durations::default(),
        }
    }

    /// Runs one poll. `began` is given for the first.
    #[inline]
    fn poll(
        &self,
        run: &Run,
        began: Option<Instant>,
        poll: impl FnOnce() -> Poll<Answer>,
    ) -> Poll<Answer> {
        let since = began.unwrap_or_else(now);
        let polled = guarded(run, poll).unwrap_or_else(|panic| Poll::Ready(panicked(&*panic)));
        let took = now().saturating_duration_since(since);
        if took > SLOW_POLL {
            run.set_slow();
        }
        match began {
            Some(_) => self.polls.note_first(took),
            None => self.polls.note_later(took, polled.is_ready()),
        }
        polled
    }
}

/// Runs a handler's code, and catches its panic.
fn guarded<T>(run: &Run, code: impl FnOnce() -> T) -> std::thread::Result<T> {
    run.enter(|| catch_unwind(AssertUnwindSafe(code)))
}

impl<H: Handler> DynHandler<Driver> for Timed<H> {
    #[inline]
    fn start(
        self: Arc<Self>,
        driver: &Arc<Driver>,
        run: &Arc<Run>,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        let invocation = Invocation::new(driver, run);
        Box::pin(async move {
            #[cfg(feature = "metrics")]
            let driver = Arc::clone(invocation.driver());
            let (run, began) = (Arc::clone(&invocation.run), now());
            if run.job().is_some() {
                run.input.lock().slice = Some(TimeSlice::new(began));
            }
            let answer = 'handling: {
                // An await within the `match` would store the future twice.
                let call = match guarded(&run, || self.handler.call(invocation, argument)) {
                    Ok(call) => call,
                    Err(panic) => break 'handling panicked(&*panic),
                };
                // A fused future is dropped within its last poll, where a panic is caught.
                let (mut call, mut first, timed, run) =
                    (pin!(call.fuse()), Some(began), &*self, &*run);
                poll_fn(move |cx| timed.poll(run, first.take(), || call.as_mut().poll(cx))).await
            };
            #[cfg(feature = "metrics")]
            driver.record_handler(&self.durations, &run, began, &answer);
            blame_deadline(&run, answer)
        })
    }

    #[inline]
    fn pace(&self) -> Pace {
        self.polls.pace()
    }

    fn is_light(&self) -> bool {
        self.polls.is_light()
    }
}

/// A handler that can also run inside middleware, which is then timed together with it.
trait Wrappable: DynHandler<Driver> {
    fn call_untimed(&self, invocation: Invocation, argument: Payload) -> BoxFuture<'_, Answer>;

    /// Returns a smaller future, for a wrapper whose own panics are caught.
    fn call_unguarded(&self, invocation: Invocation, argument: Payload) -> BoxFuture<'_, Answer>;
}

impl<H: Handler> Wrappable for Timed<H> {
    fn call_untimed(&self, invocation: Invocation, argument: Payload) -> BoxFuture<'_, Answer> {
        // Within the future, a panic of `call` itself is caught like any other.
        Box::pin(async { self.handler.call(invocation, argument).await })
    }

    fn call_unguarded(&self, invocation: Invocation, argument: Payload) -> BoxFuture<'_, Answer> {
        Box::pin(self.handler.call(invocation, argument))
    }
}

/// Starts a request only if its caller still waits (specification, 8.1.9).
struct SkipAbandoned(SharedHandler<Driver>);

impl DynHandler<Driver> for SkipAbandoned {
    fn start(
        self: Arc<Self>,
        driver: &Arc<Driver>,
        run: &Arc<Run>,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        if run.is_abandoned() {
            return Box::pin(std::future::ready(skipped(run)));
        }
        Arc::clone(&self.0).start(driver, run, argument)
    }

    fn pace(&self) -> Pace {
        self.0.pace()
    }

    fn is_light(&self) -> bool {
        self.0.is_light()
    }
}

/// A refusal would make a dispatcher try another worker.
fn skipped(run: &Run) -> Answer {
    tracing::debug!("skipping a request whose caller has given up");
    let failure = Failure::new("the caller gave up before the handler started");
    blame_deadline(run, failure.failed())
}

/// Reports a failure of no known kind as a timeout once the deadline has passed (specification, 8.1.10). The deadline has probably
/// caused it, and it can reach the caller before its own timer has fired.
#[inline]
fn blame_deadline(run: &Run, answer: Answer) -> Answer {
    match Failure::is_without_kind(&answer) && run.has_expired() {
        true => Failure::deadline_exceeded(),
        false => answer,
    }
}

/// Runs each caller's requests one after another.
struct Sequential {
    handler: SharedHandler<Driver>,
    /// Tokio's mutex is fair.
    turns: Mutex<PerCaller<tokio::sync::Mutex<()>>>,
}

impl Sequential {
    fn new(handler: SharedHandler<Driver>) -> Self {
        let turns = Mutex::default();
        Self { handler, turns }
    }
}

impl DynHandler<Driver> for Sequential {
    fn start(
        self: Arc<Self>,
        driver: &Arc<Driver>,
        run: &Arc<Run>,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        let invocation = Invocation::new(driver, run);
        let locking = self.turns.lock().get(&run.from).lock_owned();
        // The first poll takes the place in the mutex's queue.
        let mut turn = Box::pin(maybe_done(unconstrained(locking)));
        turn.as_mut().now_or_never();
        Box::pin(async move {
            tokio::select! {
                biased;
                reason = invocation.interrupted() => return Failure::new(reason.to_string()).failed(),
                () = &mut turn => {}
            }
            // `turn` holds the guard until the handler returns. Its output may take much longer.
            let (driver, run) = (invocation.driver(), &invocation.run);
            let handling = Arc::clone(&self.handler).start(driver, run, argument);
            let delivering = run.input.wait_for(|it| it.is_delivering.then_some(()));
            match select(handling, pin!(delivering)).await {
                Either::Left((answer, _)) => answer,
                Either::Right(((), handling)) => {
                    drop(turn);
                    handling.await
                }
            }
        })
    }

    fn pace(&self) -> Pace {
        self.handler.pace()
    }
}

fn panicked(panic: &(dyn Any + Send)) -> Answer {
    let owned = || panic.downcast_ref::<String>().map(String::as_str);
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(owned)
        .unwrap_or("no message");
    let id = crate::error::handler::error_id();
    tracing::error!(error_id = %id, panic = text, "a handler panicked");
    Failure::new(format!("the handler panicked: internal error {id}"))
        .of_kind(Failure::PANICKED)
        .failed()
}
