//! The two clocks that the state machines are given.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns tokio's monotonic time, which tests can pause.
pub fn now() -> Instant {
    tokio::time::Instant::now().into_std()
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
