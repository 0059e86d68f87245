//! Sends what waits for the flush task while user code keeps that task from running.
//!
//! A handler that computes between its items never waits, so its thread runs no task. The [`ticker`](crate::executor::ticker)'s
//! thread then *stands in* for the flush task. It cannot read, so after each stand-in the senders of streams also yield once, and
//! the runtime handles the ACKs.
//!
//! Having a sender write at once after a quiet spell would not do: the last item of a burst would still wait for the computation.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;

use super::{Driver, Flush};
use crate::clock::{is_paused, now};
use crate::executor::run_state::Run;
use crate::executor::scheduler::{is_polled_again, requeue};
use crate::executor::ticker::{Linger, TICK, Ticked};
use crate::sync::mutex::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Backstop {
    /// How often the ticker has stood in. It wraps around.
    stand_ins: AtomicUsize,
    linger: Linger,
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
        // The holder of the lock may be about to send, and otherwise a later tick does.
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

/// Has the sender of a stream yield if the ticker has stood in since it wrote. An item waits for one yield at most.
#[derive(Default)]
pub(crate) enum StandInYield {
    #[default]
    Idle,
    /// The count of stand-ins at the first write since the last yield.
    Written(usize),
    /// The mutex only keeps the sender `Sync`.
    Yielding(Mutex<BoxFuture<'static, ()>>),
}

impl StandInYield {
    #[inline]
    pub(crate) fn handle_write(&mut self, driver: &Driver) {
        if !matches!(self, Self::Written(_)) {
            *self = Self::Written(driver.backstop.stand_ins.load(Relaxed));
        }
    }

    /// `run` is the handler whose output the stream is.
    #[inline]
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        driver: &Driver,
        run: Option<&Run>,
    ) -> Poll<()> {
        let stand_ins = driver.backstop.stand_ins.load(Relaxed);
        if matches!(self, Self::Written(then) if *then != stand_ins) && is_polled_again(cx) {
            *self = Self::Yielding(Mutex::new(match run.filter(|run| run.is_current()) {
                // The handler's own task then waits for I/O, as at a pause point.
                Some(run) => {
                    run.request_yield();
                    Box::pin(requeue())
                }
                None => driver.scheduler.yield_briefly(),
            }));
        }
        if let Self::Yielding(yielding) = self
            && is_polled_again(cx)
        {
            ready!(yielding.get_mut().as_mut().poll(cx));
            *self = Self::Idle;
        }
        Poll::Ready(())
    }
}

impl fmt::Debug for StandInYield {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StandInYield").finish_non_exhaustive()
    }
}
