//! What a running handler shares with the driver.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

use nacp_jobs::{Interrupted, Mailbox, RunId, Start};
use nacp_link::{Answer, ArgumentCharge, PolicyValue, Requested, RunningId, Undelivered, UserId};
use nacp_proto::{AppId, Charge, Headers, MessageId, Payload, RequestKind, Signal, Text};

use super::gate::Gate;
use crate::clock::now;
use crate::sync::mutex::Mutex;
use crate::sync::watched::Watched;

pub(crate) struct Run {
    pub(crate) from: AppId,
    pub(crate) id: MessageId,
    pub(crate) kind: RequestKind,
    pub(crate) name: Text,
    pub(crate) deadline: Option<Instant>,
    headers: Option<Box<Headers>>,
    pub(crate) owner: Owner,
    /// Taken when the handler ends, since a clone of its context may live much longer.
    charge: Mutex<Option<ArgumentCharge>>,
    has_responded: AtomicBool,
    /// Mirrors the input, whose lock would cost too much for each item of a stream.
    is_held: AtomicBool,
    is_slow: AtomicBool,
    wants_yield: AtomicBool,
    pub(crate) gate: Gate,
    passes: AtomicU32,
    /// Most ability calls never need it.
    pub(crate) input: LazyLock<Box<Watched<Input>>>,
}

/// Omits the values of headers, which may be credentials.
impl fmt::Debug for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Run")
            .field("from", &self.from)
            .field("id", &self.id)
            .field("name", &self.name)
            .field("deadline", &self.deadline)
            .field("owner", &self.owner)
            .field("headers", &self.headers().keys())
            .finish_non_exhaustive()
    }
}

thread_local! {
    /// The run whose handler this thread is polling. It is only compared.
    static POLLED: Cell<*const Run> = const { Cell::new(std::ptr::null()) };
}

/// Identifies one call of `proceed` in middleware. Cancelling it must not affect a retry of the same request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Pass(u32);

/// Where a handler's response goes.
#[derive(Debug)]
pub(crate) enum Owner {
    Node(RunningId),
    Worker(Box<Job>),
}

#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) run: RunId,
    pub(crate) key: Option<Text>,
    pub(crate) attempt: u32,
    pub(crate) checkpoint: Option<Box<Payload>>,
}

/// What has been delivered to a handler.
#[derive(Debug, Default)]
pub(crate) struct Input {
    pub(crate) interrupted: Option<Interrupted>,
    /// The caller has dropped the call.
    pub(crate) is_abandoned: bool,
    /// `None` for an ability.
    pub(crate) slice: Option<TimeSlice>,
    pub(crate) is_paused: bool,
    /// The handler has returned, and only its output is awaited.
    pub(crate) is_delivering: bool,
    /// Counts resumes, so that a pause which follows one at once is recognised as new.
    pub(crate) resumes: u64,
    pub(crate) mailbox: Mailbox,
    pub(crate) middleware: Option<Box<MiddlewareState>>,
}

/// Kept apart, since most runs have no middleware, and no value or user from a policy.
#[derive(Debug, Default)]
pub(crate) struct MiddlewareState {
    /// What middleware has attached, the newest last.
    pub(crate) extensions: Vec<Arc<dyn Any + Send + Sync>>,
    pub(crate) policy_value: Option<PolicyValue>,
    pub(crate) user: Option<UserId>,
    /// Set once middleware has started a handler with streams. It is a failure until the handler returns.
    pub(crate) stream_outcome: Option<Answer>,
    pub(crate) cancelled: Vec<Pass>,
}

impl Input {
    pub(crate) fn is_cancelled(&self, pass: Pass) -> bool {
        self.middleware
            .as_ref()
            .is_some_and(|it| it.cancelled.contains(&pass))
    }

    pub(crate) fn middleware(&mut self) -> &mut MiddlewareState {
        self.middleware.get_or_insert_default()
    }
}

impl Run {
    /// Returns the run of a request, and its argument.
    #[inline]
    pub(crate) fn of_request(request: Requested, now: Instant) -> (Arc<Self>, Payload) {
        let limit = request
            .options
            .as_ref()
            .and_then(|options| options.limit_ms);
        let run = Self {
            from: request.from,
            id: request.id,
            kind: request.kind,
            name: request.target.unwrap_or_default(),
            deadline: limit.and_then(|ms| now.checked_add(Duration::from_millis(ms))),
            headers: request.options.and_then(|options| boxed(options.headers)),
            owner: Owner::Node(request.running),
            charge: Mutex::new(request.charge),
            has_responded: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            is_slow: AtomicBool::new(false),
            gate: Gate::default(),
            passes: AtomicU32::new(0),
            wants_yield: AtomicBool::new(false),
            input: LazyLock::new(Box::default),
        };
        (Arc::new(run), request.payload)
    }

    /// Returns the run of a job, and its argument.
    pub(crate) fn of_job(start: Start) -> (Arc<Self>, Payload) {
        let run = Self {
            from: start.from,
            id: start.request,
            kind: RequestKind::Event,
            name: start.name,
            deadline: start.deadline,
            headers: boxed(start.headers),
            owner: Owner::Worker(Box::new(Job {
                run: start.run,
                key: start.key,
                attempt: start.attempt,
                checkpoint: start.checkpoint.map(Box::new),
            })),
            charge: Mutex::new(start.charge),
            has_responded: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            is_slow: AtomicBool::new(false),
            gate: Gate::default(),
            passes: AtomicU32::new(0),
            wants_yield: AtomicBool::new(false),
            input: LazyLock::new(Box::default),
        };
        run.input.lock().mailbox = start.mailbox;
        if let Some(value) = &start.policy_value {
            run.attach(value);
        }
        if let Some(user) = start.user {
            run.set_user(user);
        }
        (Arc::new(run), start.argument)
    }

    /// Stops charging the caller for the decoded argument.
    #[inline]
    pub(crate) fn release_argument(&self) {
        *self.charge.lock() = None;
    }

    pub(crate) fn set_user(&self, user: UserId) {
        self.input.lock().middleware().user = Some(user);
    }

    pub(crate) fn attach(&self, value: &PolicyValue) {
        self.input.lock().middleware().policy_value = Some(value.clone());
    }

    pub(crate) fn headers(&self) -> &Headers {
        static NONE: LazyLock<Headers> = LazyLock::new(Headers::default);
        self.headers.as_deref().unwrap_or_else(|| &NONE)
    }

    /// Returns whether this thread is polling this run's handler.
    pub(crate) fn is_current(&self) -> bool {
        std::ptr::eq(POLLED.get(), self)
    }

    /// Polls this run's handler, which must not panic.
    #[inline]
    pub(crate) fn enter<T>(&self, poll: impl FnOnce() -> T) -> T {
        let outer = POLLED.replace(self);
        let output = poll();
        POLLED.set(outer);
        output
    }

    /// Returns whether one of the handler's polls has been slow.
    pub(crate) fn is_slow(&self) -> bool {
        self.is_slow.load(Ordering::Relaxed)
    }

    pub(crate) fn set_slow(&self) {
        self.is_slow.store(true, Ordering::Relaxed);
    }

    /// Asks the handler's task to let I/O run before its next poll.
    pub(crate) fn request_yield(&self) {
        self.wants_yield.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_yield_request(&self) -> bool {
        self.wants_yield.load(Ordering::Relaxed) && self.wants_yield.swap(false, Ordering::Relaxed)
    }

    #[inline]
    pub(crate) fn job(&self) -> Option<&Job> {
        match &self.owner {
            Owner::Worker(job) => Some(job),
            Owner::Node(_) => None,
        }
    }

    pub(crate) fn deliver(&self, signal: Signal, charge: Option<Charge>) {
        let mut input = self.input.lock();
        match signal {
            Signal::Pause => input.is_paused = true,
            Signal::Resume => (input.is_paused, input.resumes) = (false, input.resumes + 1),
            // A handler on another thread may read the signal before the interrupt is applied.
            Signal::Abort => input.interrupted = Some(Interrupted::Aborted),
            Signal::Normal(_) => {}
        }
        self.is_held.store(
            input.is_paused || input.interrupted.is_some(),
            Ordering::Release,
        );
        input.mailbox.push(signal, charge);
    }

    pub(crate) fn interrupt(self: &Arc<Self>, reason: Interrupted) -> Waker {
        self.input.lock().interrupted = Some(reason);
        self.is_held.store(true, Ordering::Release);
        Arc::clone(self).into()
    }

    pub(crate) fn interrupted(&self) -> Option<Interrupted> {
        self.input.lock().interrupted
    }

    /// Returns whether the caller has stopped waiting. It still waits for a job that is drained, and may wait for one with a key.
    pub(crate) fn is_abandoned(&self) -> bool {
        let is_final = |cause| {
            self.job().is_none_or(|job| {
                job.key.is_none() && cause != Interrupted::Cancelled(Undelivered::Terminated)
            })
        };
        let is_dropped = LazyLock::get(&self.input).is_some_and(|input| {
            let input = input.lock();
            input.is_abandoned || input.interrupted.is_some_and(is_final)
        });
        is_dropped || self.has_expired()
    }

    /// Returns whether the caller's deadline has passed.
    pub(crate) fn has_expired(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now())
    }

    /// Returns whether the job has been paused or interrupted.
    #[inline]
    pub(crate) fn is_held(&self) -> bool {
        self.is_held.load(Ordering::Acquire)
    }

    /// Lets the next request of a sequential handler start.
    pub(crate) fn set_delivering(&self) {
        if !std::mem::replace(&mut self.input.lock().is_delivering, true) {
            self.input.wake();
        }
    }

    pub(crate) fn next_pass(&self) -> Pass {
        Pass(self.passes.fetch_add(1, Ordering::Relaxed).wrapping_add(1))
    }

    pub(crate) fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::Acquire)
    }

    /// Returns `true` the first time that it is called.
    pub(crate) fn claim_response(&self) -> bool {
        !self.has_responded.swap(true, Ordering::AcqRel)
    }
}

/// Wakes the futures that wait for its input.
impl Wake for Run {
    fn wake(self: Arc<Self>) {
        self.input.wake();
    }
}

fn boxed(headers: Headers) -> Option<Box<Headers>> {
    (!headers.is_empty()).then(|| Box::new(headers))
}

/// How long a job may compute before a pause point lets I/O and timers run. Doing so takes a few microseconds.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// The pause points that count as a slice while the clock is paused, as in tests. It is tokio's budget for one poll.
const PAUSED_SLICE: u32 = 128;

/// The time since a job started, or last yielded at a pause point.
#[derive(Debug)]
pub(crate) struct TimeSlice {
    began: Instant,
    timeless_checks: u32,
}

impl TimeSlice {
    pub(crate) const fn new(began: Instant) -> Self {
        Self {
            began,
            timeless_checks: 0,
        }
    }

    /// Returns whether the job should yield, and if so begins the next slice.
    pub(crate) fn is_used_up(&mut self, now: Instant) -> bool {
        self.timeless_checks += u32::from(now == self.began);
        let is_used_up = now >= self.began + TIME_SLICE || self.timeless_checks >= PAUSED_SLICE;
        if is_used_up {
            *self = Self::new(now);
        }
        is_used_up
    }
}
