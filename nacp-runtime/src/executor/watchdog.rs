//! Notices polls that block their thread.
//!
//! Tokio's timers cannot, because the blocked worker may be the only one that was driving timers and I/O. One thread per
//! process does, and sleeps while no handler is polled. Counting its ticks keeps clock reads off the fast path, and ignores
//! time for which the whole process was suspended.
//!
//! It relies on a wake-up from outside the runtime reaching an idle worker. Without that, a blocked handler would stall its app.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Weak, mpsc};
use std::time::Duration;

use futures_util::future::select;
use tokio::sync::Notify;

pub(crate) const TICK: Duration = Duration::from_millis(5);

/// The age at which a poll counts as blocked: at least one full period.
const BLOCKED_TICKS: u64 = 2;

/// A poll that stays blocked is reported again after so many ticks.
const REPEAT_TICKS: usize = 8;

/// The age of a blocked poll at its second report.
pub(crate) const SECOND_REPORT_TICKS: u64 = BLOCKED_TICKS + REPEAT_TICKS as u64;

/// How long the thread keeps ticking after the last poll, so that steady traffic never has to wake it.
const LINGER_TICKS: u64 = 20;

/// One driver's view of the watchdog thread.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    ticks: AtomicU64,
    /// The polls in progress, by the tick at which they began.
    polls: [AtomicUsize; REPEAT_TICKS],
    /// The ticks until the thread stops watching. Zero while it does not.
    linger: AtomicU64,
    ticked: Notify,
    blocked: Notify,
}

impl Watchdog {
    pub(crate) fn ticks(&self) -> u64 {
        self.ticks.load(Relaxed)
    }

    /// Runs `poll`, which must not panic, and reports it if it blocks.
    pub(crate) fn watch<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        self.keep_ticking();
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
        self.keep_ticking();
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

    fn polls_of(&self, tick: u64) -> &AtomicUsize {
        &self.polls[tick as usize % REPEAT_TICKS]
    }

    fn keep_ticking(self: &Arc<Self>) {
        if self.linger.load(Relaxed) != LINGER_TICKS && self.linger.swap(LINGER_TICKS, Relaxed) == 0
        {
            // This fails only if the thread could not be spawned, which has been logged.
            let _ = THREAD.send(Arc::downgrade(self));
        }
    }

    /// Returns whether another tick is needed.
    fn tick(&self) -> bool {
        let now = self.ticks.fetch_add(1, Relaxed) + 1;
        if self.polls_of(now.wrapping_sub(BLOCKED_TICKS)).load(Relaxed) > 0 {
            self.blocked.notify_one();
        }
        self.ticked.notify_waiters();
        self.polls.iter().any(|polls| polls.load(Relaxed) > 0)
            || self.linger.fetch_sub(1, Relaxed) > 1
    }
}

/// Hands the thread a driver that has become active.
static THREAD: LazyLock<mpsc::Sender<Weak<Watchdog>>> = LazyLock::new(|| {
    let (sender, activated) = mpsc::channel();
    let thread = std::thread::Builder::new().name("nacp-watchdog".into());
    if let Err(error) = thread.spawn(move || run(&activated)) {
        tracing::error!(%error, "cannot start the watchdog thread; a handler that blocks will stall its connection");
    }
    sender
});

#[expect(
    clippy::disallowed_methods,
    reason = "the runtime's timers may be blocked"
)]
fn run(activated: &mpsc::Receiver<Weak<Watchdog>>) {
    for first in activated {
        let mut active = vec![first];
        while !active.is_empty() {
            std::thread::sleep(TICK);
            active.extend(activated.try_iter());
            active.retain(|watchdog| watchdog.upgrade().is_some_and(|watchdog| watchdog.tick()));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// Returns a watchdog that the thread does not tick, because it seems to have been handed over already.
    fn manual() -> Arc<Watchdog> {
        let watchdog = Arc::<Watchdog>::default();
        watchdog.linger.store(1, Relaxed);
        watchdog
    }

    #[test]
    fn a_blocked_poll_is_reported_until_it_returns() {
        let watchdog = manual();
        let is_reported = |_: &u64| watchdog.tick() && watchdog.blocked().now_or_never().is_some();
        let reports = watchdog.watch(|| Vec::from_iter((1..30).filter(is_reported)));
        assert_eq!(reports, [2, SECOND_REPORT_TICKS, 18, 26]);
        assert_eq!((1..LINGER_TICKS).find(is_reported), None);
    }

    #[test]
    fn ticking_stops_some_time_after_the_last_poll() {
        let watchdog = manual();
        watchdog.watch(|| ());
        assert_eq!((1..100).find(|_| !watchdog.tick()), Some(LINGER_TICKS));
    }

    #[test]
    fn a_brief_wait_ends_after_two_ticks() {
        let watchdog = manual();
        let mut waiting = pin!(watchdog.briefly(std::future::pending::<()>()));
        let ticks = (0..10).find(|_| (&mut waiting).now_or_never().is_some() || !watchdog.tick());
        assert_eq!(ticks, Some(2));
    }
}
