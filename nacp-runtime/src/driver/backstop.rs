//! Sends what waits for the flush task while user code keeps that task from running.
//!
//! A handler that computes between its items never waits, so its thread runs no task. The [`ticker`](crate::executor::ticker)'s
//! thread then *stands in* for the flush task. It cannot read, so after each stand-in the senders of streams also yield once, and
//! the runtime handles the ACKs.
//!
//! Having a sender write at once after a quiet spell would not do: the last item of a burst would still wait for the computation.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::{Driver, Flush};
use crate::clock::{is_paused, now};
use crate::executor::ticker::{Linger, TICK, Ticked};

#[derive(Debug, Default)]
pub(super) struct Backstop {
    stand_ins: AtomicUsize,
    linger: Linger,
}

impl Backstop {
    /// Returns how often the ticker has stood in. The count wraps around.
    #[inline]
    pub(super) fn stand_ins(&self) -> usize {
        self.stand_ins.load(Relaxed)
    }
}

impl Driver {
    /// Has the ticker check that the flush task runs.
    pub(super) fn expect_flush(self: &Arc<Self>) {
        // While a test has paused the clock, nothing can become overdue, and no other thread should touch the driver.
        if self.backstop.linger.is_active() || !is_paused() {
            self.backstop.linger.renew(self);
        }
    }
}

impl Ticked for Driver {
    fn tick(self: Arc<Self>) -> bool {
        let _runtime = self.scheduler.enter_context();
        // Whoever has the lock may be about to send, and otherwise a later tick does.
        let Some(state) = self.state.try_lock() else {
            return true;
        };
        let now = now();
        if state.flusher.has_waited(TICK, now) {
            self.backstop.stand_ins.fetch_add(1, Relaxed);
            self.unlock(state, now, Flush::Now);
        }
        self.backstop.linger.count_down()
    }
}
