//! Keeps user code that computes from holding up the driver's tasks. All that relies on how tokio schedules is explained here.
//!
//! Tokio is built for short polls. A worker thread reads sockets and fires timers only when it runs out of tasks, or once in dozens of
//! polls. And it keeps the task that it has woken or spawned last in a private place, its *LIFO slot*, where idle workers do not look.
//! So one long poll can delay a socket, a timer or a task although other threads are idle.
//!
//! The runtime works around that with the following behaviour, which tokio does not guarantee. `assumptions.rs` tests each row.
//!
//! | Assumption | Used by | If it no longer held |
//! | --- | --- | --- |
//! | The task that was woken or spawned last runs next, on the same thread. | [`dispatch`](super::dispatch), the flush task | Calls would cost more wake-ups, and writes would be smaller. |
//! | A further spawn moves that task to where an idle worker takes it. | [`Scheduler::hand_off`] | A message would wait for its sender's computation. |
//! | A task that wakes itself runs after those that are ready. | [`requeue`] | Slow handlers would share a thread, and writes would be smaller. |
//! | `yield_now` resumes only after sockets and timers have been polled. | [`Scheduler::yield_to_io`] | ACKs and aborts would wait for dozens of computations. |
//! | A wake from another thread reaches an idle worker, which takes over sockets and timers. | the [`Watchdog`] | A handler that blocks would stall its app. |
//! | A waker that belongs to an executor has data. | [`is_polled_again`] | The sender of a stream would not yield for ACKs. |

#[cfg(test)]
mod assumptions;

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::{BoxFuture, Either, select};
use tokio::runtime::{EnterGuard, Handle};
use tokio::task::JoinHandle;
use tokio::task::coop::unconstrained;
use tokio_util::task::AbortOnDropHandle;

use super::watchdog::Watchdog;

thread_local! {
    /// Whether this thread has woken or spawned a driver task.
    static HAS_WOKEN: Cell<bool> = const { Cell::new(false) };
}

/// The waker of a handler's first poll. It wakes nothing, but a handler that is pending then is always polled again.
pub(super) static FIRST_POLL: &Waker = Waker::noop();

/// The runtime of a driver.
#[derive(Debug)]
pub(crate) struct Scheduler {
    runtime: Handle,
    /// `None` with a single worker thread, which no other thread can stand in for.
    watchdog: Option<Arc<Watchdog>>,
}

impl Scheduler {
    pub(crate) fn new(runtime: Handle) -> Self {
        Self {
            watchdog: (runtime.metrics().num_workers() > 1).then(Arc::default),
            runtime,
        }
    }

    /// Returns the watchdog if the runtime has several worker threads.
    pub(crate) const fn watchdog(&self) -> Option<&Arc<Watchdog>> {
        self.watchdog.as_ref()
    }

    #[inline]
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        HAS_WOKEN.set(true);
        self.runtime.spawn(task)
    }

    /// For tasks off the call path. They share one instance of tokio's task code, which is slow to compile.
    pub(crate) fn spawn_boxed(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<()> {
        self.spawn_dyn(Box::pin(task))
    }

    fn spawn_dyn(&self, task: BoxFuture<'static, ()>) -> JoinHandle<()> {
        self.spawn(task)
    }

    /// Spawns a task that user code may wake, so that [`hand_off`](Self::hand_off) notices when it does.
    pub(crate) fn spawn_wakeable(&self, mut task: BoxFuture<'static, ()>) {
        let mut tracking = None;
        let is_parallel = self.watchdog.is_some();
        self.spawn(poll_fn(move |cx| {
            if !is_parallel {
                return task.as_mut().poll(cx);
            }
            // A task's waker never changes.
            let waker =
                tracking.get_or_insert_with(|| Arc::new(TrackingWaker(cx.waker().clone())).into());
            task.as_mut().poll(&mut Context::from_waker(waker))
        }));
    }

    /// Lets a thread outside the runtime use its clock and resources.
    pub(crate) fn enter_context(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }

    /// Awaits a future that needs tokio. For a caller outside tokio it runs as a task, and is `None` if the runtime has shut down.
    pub(crate) async fn enter<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        if Handle::try_current().is_ok() {
            return Some(future.await);
        }
        let task = self.spawn(Box::pin(future) as BoxFuture<'static, T>);
        AbortOnDropHandle::new(task).await.ok()
    }

    /// Runs `work` until `timer` completes, on any thread. If the runtime shuts down, the end of the node must complete the work.
    pub(crate) async fn until<T>(
        &self,
        timer: impl Future<Output = ()> + Send + 'static,
        work: impl Future<Output = T> + Unpin,
    ) -> Option<T> {
        // Both are polled even if the task's budget is spent, unlike in `select!`. A send takes its place in its first poll.
        match select(work, pin!(unconstrained(self.enter(timer)))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right((Some(()), _)) => None,
            Either::Right((None, work)) => Some(work.await),
        }
    }

    /// Runs `work` ahead of user code that may keep this thread, and lets other threads take the driver tasks that it wakes.
    #[inline]
    pub(crate) fn hand_off<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = HAS_WOKEN.replace(false);
        let output = work();
        if HAS_WOKEN.replace(outer) && self.watchdog.is_some() && tokio::task::try_id().is_some() {
            // This moves the slot's task to the queue, and unparks an idle worker.
            self.runtime.spawn(std::future::ready(()));
        }
        output
    }

    /// Runs one poll of user code, which must not panic.
    #[inline]
    pub(crate) fn watch<T>(&self, poll: impl FnOnce() -> T) -> T {
        match &self.watchdog {
            Some(watchdog) => watchdog.watch(poll),
            None => poll(),
        }
    }

    /// Lets this thread's other tasks run, and then poll I/O and timers.
    pub(crate) async fn yield_now(&self) {
        match &self.watchdog {
            // Only this thread would resume the task, and it may begin a long poll first.
            Some(watchdog) => watchdog.briefly(tokio::task::yield_now()).await,
            None => tokio::task::yield_now().await,
        }
    }

    /// Lets I/O, timers and the tasks that they wake run first, and leaves an idle worker, if any, in charge of them.
    pub(crate) async fn yield_to_io(&self) {
        match &self.watchdog {
            Some(watchdog) => watchdog.yield_to_io().await,
            None => tokio::task::yield_now().await,
        }
        requeue().await;
    }

    /// As [`yield_to_io`](Self::yield_to_io), for user code, which may run under an executor that it has nested in a task.
    /// Tokio would never resume it there, so the watchdog's thread does after 20 ms.
    pub(crate) fn yield_briefly(&self) -> BoxFuture<'static, ()> {
        let watchdog = self.watchdog.clone().unwrap_or_default();
        Box::pin(async move {
            watchdog.yield_to_io().await;
            requeue().await;
        })
    }
}

struct TrackingWaker(Waker);

impl Wake for TrackingWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        HAS_WOKEN.set(true);
        self.0.wake_by_ref();
    }
}

/// Moves to the back of this thread's queue, from which another thread can steal the task, and unparks an idle worker.
pub(crate) async fn requeue() {
    let mut has_waited = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Returns `false` for a future that has only this one poll, as in `now_or_never`, so that it must not yield by choice.
pub(crate) fn is_polled_again(cx: &Context<'_>) -> bool {
    !cx.waker().data().is_null() || FIRST_POLL.will_wake(cx.waker())
}
