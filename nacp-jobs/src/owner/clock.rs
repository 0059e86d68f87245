//! The wall clock, which only stored timestamps depend on.

use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
pub struct WallClock {
    at: Instant,
    unix: Duration,
}

impl WallClock {
    pub const fn new(at: Instant, unix: Duration) -> Self {
        Self { at, unix }
    }

    /// Returns an instant in microseconds since 1970.
    pub fn micros(&self, instant: Instant) -> u64 {
        let unix = self
            .unix
            .saturating_add(instant.saturating_duration_since(self.at));
        let unix = unix.saturating_sub(self.at.saturating_duration_since(instant));
        u64::try_from(unix.as_micros()).unwrap_or(u64::MAX)
    }
}
