//! Sends what waits for the flush task when user code keeps every thread of the runtime.
//!
//! A handler that computes between its items never waits, so no task would run. The ticker's thread then writes for it. That thread
//! cannot read, so the senders of streams also yield until tokio has polled I/O, and the ACKs and heartbeats are handled.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};

use tokio::runtime::Handle;

use super::{Driver, Flush};
use crate::clock::{is_paused, now};
use crate::executor::queue::FIRST_POLL;
use crate::executor::ticker::{Linger, Ticked};

/// The flush task has nothing to do, has been woken, or has been seen so at a tick.
const IDLE: u8 = 0;
const WOKEN: u8 = 1;
const WAITING: u8 = 2;

/// By default, a busy worker polls I/O after 61 tasks. One `yield_now` would do that too, but never ends under a nested executor.
const YIELDS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Backstop {
    flush_task: AtomicU8,
    /// How often the senders have yielded together, and how often they should have.
    yields: AtomicUsize,
    due_yields: AtomicUsize,
    linger: Linger,
}

impl Backstop {
    pub(super) fn handle_flush_task(&self) {
        self.flush_task.store(IDLE, Relaxed);
    }

    /// Yields while the runtime needs that. `until` keeps what was due at an item's first poll, so that later dues cannot starve it.
    pub(super) fn poll_turn(&self, cx: &Context<'_>, until: &mut Option<usize>) -> Poll<()> {
        let until = *until.get_or_insert_with(|| self.due_yields.load(Relaxed));
        if !(1..=YIELDS).contains(&until.wrapping_sub(self.yields.load(Relaxed))) {
            return Poll::Ready(());
        }
        self.yield_once(cx)
    }

    #[cold]
    fn yield_once(&self, cx: &Context<'_>) -> Poll<()> {
        // A sender outside the runtime keeps none of its threads, and one whose waker is empty would not poll again.
        let polls_once = cx.waker().data().is_null() && !FIRST_POLL.will_wake(cx.waker());
        if polls_once || Handle::try_current().is_err() {
            return Poll::Ready(());
        }
        self.yields.fetch_add(1, Relaxed);
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Driver {
    /// Notes that the flush task has been woken.
    pub(super) fn expect_flush(self: &Arc<Self>) {
        // No time passes in a poll under a paused clock, and such a test must not depend on another thread.
        if self.backstop.linger.is_active() || !is_paused() {
            self.backstop.flush_task.store(WOKEN, Relaxed);
            self.backstop.linger.renew(self);
        }
    }

    #[cold]
    fn stand_in(self: &Arc<Self>) {
        let (backstop, _runtime) = (&self.backstop, self.scheduler.enter_context());
        // Whoever has the lock may be about to send, and otherwise the next tick does.
        let Some(state) = self.state.try_lock() else {
            return backstop.linger.renew(self);
        };
        let now = now();
        if state.flusher.is_overdue(now) {
            backstop.flush_task.store(IDLE, Relaxed);
            let due = backstop.yields.load(Relaxed).wrapping_add(YIELDS);
            backstop.due_yields.store(due, Relaxed);
            self.unlock(state, now, Flush::Now);
        }
    }
}

impl Ticked for Driver {
    fn tick(self: Arc<Self>) -> bool {
        let flush_task = &self.backstop.flush_task;
        if flush_task.compare_exchange(WOKEN, WAITING, Relaxed, Relaxed) == Err(WAITING) {
            self.stand_in();
        }
        self.backstop.linger.count_down()
    }
}
