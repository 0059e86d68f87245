//! Notices polls that block their thread.
//!
//! Tokio's timers cannot, because the blocked worker may be the only one that was driving timers and I/O. The
//! [`ticker`](super::ticker) thread does. Counting its ticks keeps clock reads off the fast path, and ignores time for which the
//! whole process was suspended.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use futures_util::future::select;
use tokio::sync::Notify;

use super::ticker::{Linger, Ticked};

/// The age at which a poll counts as blocked: at least one full period.
const BLOCKED_TICKS: u64 = 2;

/// Bounds the wait of a task whose yields always expire, as under a nested executor.
const MAX_YIELDS: usize = 2;

/// A poll that stays blocked is reported again after so many ticks.
const REPEAT_TICKS: usize = 8;

/// The age of a blocked poll at its second report.
pub(crate) const SECOND_REPORT_TICKS: u64 = BLOCKED_TICKS + REPEAT_TICKS as u64;

/// One driver's view of the watchdog thread.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    ticks: AtomicU64,
    /// The polls in progress, by the tick at which they began.
    polls: [AtomicUsize; REPEAT_TICKS],
    linger: Linger,
    ticked: Notify,
    blocked: Notify,
}

impl Watchdog {
    pub(crate) fn ticks(&self) -> u64 {
        self.ticks.load(Relaxed)
    }

    /// Runs `poll`, which must not panic, and reports it if it blocks.
    pub(crate) fn watch<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        self.linger.renew(self);
        let polls = self.polls_of(self.ticks());
        polls.fetch_add(1, Relaxed);
        let output = poll();
        polls.fetch_sub(1, Relaxed);
        output
    }

    /// Completes when a poll has blocked, and repeatedly until it returns.
    ///
    /// One task must await this in a loop. Waking it unparks an idle worker, which takes over timers and I/O.
    pub(crate) async fn blocked(&self) {
        self.blocked.notified().await;
    }

    /// Waits for `future`, but no longer than a poll takes to count as blocked.
    pub(crate) async fn briefly(self: &Arc<Self>, future: impl Future) {
        self.linger.renew(self);
        let deadline = self.ticks() + BLOCKED_TICKS;
        let expired = async {
            loop {
                let ticked = self.ticked.notified();
                if self.ticks() >= deadline {
                    return;
                }
                ticked.await;
            }
        };
        select(pin!(future), pin!(expired)).await;
    }

    /// Yields until the runtime has polled I/O, without depending on a thread that has meanwhile begun a long poll.
    ///
    /// With more computing tasks than threads, each yield would expire, and each thread would always find a task instead of polling
    /// I/O. So a task whose yield has expired yields again, and its thread runs out of work.
    pub(crate) async fn yield_to_io(self: &Arc<Self>) {
        for _ in 0..MAX_YIELDS {
            let deadline = self.ticks() + BLOCKED_TICKS;
            self.briefly(tokio::task::yield_now()).await;
            if self.ticks() < deadline {
                return;
            }
        }
    }

    fn polls_of(&self, tick: u64) -> &AtomicUsize {
        &self.polls[tick as usize % REPEAT_TICKS]
    }
}

impl Ticked for Watchdog {
    fn tick(self: Arc<Self>) -> bool {
        let now = self.ticks.fetch_add(1, Relaxed) + 1;
        if self.polls_of(now.wrapping_sub(BLOCKED_TICKS)).load(Relaxed) > 0 {
            self.blocked.notify_one();
        }
        self.ticked.notify_waiters();
        self.polls.iter().any(|polls| polls.load(Relaxed) > 0) || self.linger.count_down()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::executor::ticker::LINGER_TICKS;

    /// Returns a watchdog that the thread does not tick.
    fn manual() -> Arc<Watchdog> {
        Arc::new(Watchdog {
            linger: Linger::manual(),
            ..Watchdog::default()
        })
    }

    #[test]
    fn a_blocked_poll_is_reported_until_it_returns() {
        let watchdog = manual();
        let is_reported =
            |_: &u64| Arc::clone(&watchdog).tick() && watchdog.blocked().now_or_never().is_some();
        let reports = watchdog.watch(|| Vec::from_iter((1..30).filter(is_reported)));
        assert_eq!(reports, [2, SECOND_REPORT_TICKS, 18, 26]);
        assert_eq!((1..LINGER_TICKS).find(is_reported), None);
    }

    #[test]
    fn ticking_stops_some_time_after_the_last_poll() {
        let watchdog = manual();
        watchdog.watch(|| ());
        assert_eq!(
            (1..100).find(|_| !Arc::clone(&watchdog).tick()),
            Some(LINGER_TICKS)
        );
    }

    #[test]
    fn a_brief_wait_ends_after_two_ticks() {
        let watchdog = manual();
        let mut waiting = pin!(watchdog.briefly(std::future::pending::<()>()));
        let ticks = (0..10)
            .find(|_| (&mut waiting).now_or_never().is_some() || !Arc::clone(&watchdog).tick());
        assert_eq!(ticks, Some(2));
    }
}
