//! Sends what waits for the flush task when user code keeps every thread of the runtime.
//!
//! A handler that computes between its items never waits, so no task would run. The ticker's thread then writes for it. That thread
//! cannot read, so the senders of streams also yield until tokio has polled I/O, and the ACKs and heartbeats are handled.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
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
const YIELDS: u8 = 64;
/// The stand-ins that an item waits through at most. Other senders may end each round, and then keep the thread.
const MAX_ROUNDS: u8 = 2;

/// Numbers the stand-ins of all apps from 1, so that a thread's round for a later one covers the earlier ones.
static STAND_INS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The latest stand-in that this thread knows, and the yields left for it. Another thread's yields would not do, since a
    /// connection's reader may wait in this one's queue, from which a busy worker steals nothing.
    static ROUND: Cell<(u64, u8)> = const { Cell::new((0, 0)) };
}

/// The stand-ins that a sender's next item has waited for.
#[derive(Debug, Default)]
pub(super) struct Turn {
    latest: u64,
    rounds: u8,
}

#[derive(Debug, Default)]
pub(super) struct Backstop {
    flush_task: AtomicU8,
    /// The number of this app's latest stand-in, or 0.
    latest: AtomicU64,
    is_standing_in: AtomicBool,
    linger: Linger,
}

impl Backstop {
    pub(super) fn handle_flush_task(&self) {
        self.flush_task.store(IDLE, Relaxed);
    }

    fn count_stand_in(&self) {
        let number = STAND_INS.fetch_add(1, Relaxed) + 1;
        self.latest.fetch_max(number, Relaxed);
    }

    /// Yields until this thread has polled I/O and run its other tasks since the latest stand-in.
    pub(super) fn poll_turn(&self, cx: &Context<'_>, turn: &mut Turn) -> Poll<()> {
        match self.latest.load(Relaxed) {
            0 => Poll::Ready(()),
            latest => turn.poll(cx, latest),
        }
    }
}

impl Turn {
    pub(super) const fn end(&mut self) {
        self.rounds = 0;
    }

    fn poll(&mut self, cx: &Context<'_>, latest: u64) -> Poll<()> {
        let is_new = std::mem::replace(&mut self.latest, latest) != latest;
        self.rounds = self.rounds.saturating_add(is_new.into());
        let (known, left) = match ROUND.get() {
            (known, _) if known < latest => (latest, YIELDS),
            round => round,
        };
        if left == 0 || self.rounds > MAX_ROUNDS || !can_yield(cx) {
            return Poll::Ready(());
        }
        ROUND.set((known, left - 1));
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

/// A sender outside the runtime keeps none of its threads, and one whose waker is empty would not poll again.
fn can_yield(cx: &Context<'_>) -> bool {
    let polls_once = cx.waker().data().is_null() && !FIRST_POLL.will_wake(cx.waker());
    !polls_once && Handle::try_current().is_ok()
}

impl Driver {
    /// Notes that the flush task has been woken.
    pub(super) fn expect_flush(self: &Arc<Self>) {
        // A stand-in that is still writing takes this batch along.
        if self.backstop.is_standing_in.load(Relaxed) {
            self.backstop.count_stand_in();
        }
        // No time passes in a poll under a paused clock, and such a test must not depend on another thread.
        if self.backstop.linger.is_active() || !is_paused() {
            self.backstop.flush_task.store(WOKEN, Relaxed);
            self.backstop.linger.renew(self);
        }
    }

    fn stand_in(self: &Arc<Self>) {
        let (backstop, _runtime) = (&self.backstop, self.scheduler.enter_context());
        // Whoever has the lock may be about to send, and otherwise the next tick does.
        let Some(state) = self.state.try_lock() else {
            return backstop.linger.renew(self);
        };
        let now = now();
        if state.flusher.is_overdue(now) {
            backstop.flush_task.store(IDLE, Relaxed);
            backstop.count_stand_in();
            backstop.is_standing_in.store(true, Relaxed);
            self.unlock(state, now, Flush::Now);
            backstop.is_standing_in.store(false, Relaxed);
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
