//! The two clocks that the state machines are given.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns tokio's monotonic time, which tests can pause.
pub fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Returns whether a test has paused tokio's time.
#[expect(
    clippy::disallowed_methods,
    reason = "compares the real clock with tokio's"
)]
pub(crate) fn is_paused() -> bool {
    let (before, real) = (now(), Instant::now());
    // The real clock may be as coarse as a microsecond.
    let has_advanced = (0..100).any(|_| Instant::now() > real);
    has_advanced && now() == before
}

/// Unlike tokio's timer, this needs a runtime only once it is polled. Without a deadline it never completes.
pub(crate) async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

/// Returns the time since 1970, or zero if the system clock is set earlier.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the wall clock"
)]
pub fn wall_clock() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
}

/// Returns the wall clock at an instant of [`now`]. If tokio's time is paused, dates advance with it.
#[expect(
    clippy::disallowed_methods,
    reason = "compares the real clock with tokio's"
)]
pub(crate) fn wall_clock_at(instant: Instant) -> Duration {
    let (real, unix) = (Instant::now(), wall_clock());
    let unix = unix.saturating_add(instant.saturating_duration_since(real));
    unix.saturating_sub(real.saturating_duration_since(instant))
}
