//! A hub's two clocks, in milliseconds. Durations use the monotonic one, and dates the wall clock of their moment.

use std::time::{Duration, Instant};

use crate::clock::WallClock;
use crate::io::Io;

/// A smaller difference from the reported wall clock is noise, and must not make a date precede an earlier one.
const MAX_DRIFT_MICROS: u64 = 250_000;

#[derive(Debug)]
pub(super) struct Clock {
    start: Instant,
    wall: WallClock,
}

impl Clock {
    pub(super) const fn new(now: Instant, unix: Duration) -> Self {
        Self {
            start: now,
            wall: WallClock::new(now, unix),
        }
    }

    pub(super) fn set_wall(&mut self, now: Instant, unix: Duration) {
        let wall = WallClock::new(now, unix);
        if wall.micros(now).abs_diff(self.wall.micros(now)) > MAX_DRIFT_MICROS {
            self.wall = wall;
        }
    }

    /// Returns the time since the hub's start.
    pub(super) fn now(&self, io: &Io) -> u64 {
        millis(io.now - self.start)
    }

    pub(super) fn after(&self, io: &Io, delay: Duration) -> u64 {
        (io.after(delay) - self.start).as_micros().div_ceil(1000) as u64
    }

    pub(super) fn instant(&self, at: u64) -> Instant {
        crate::io::after(self.start, Duration::from_millis(at))
    }

    /// Returns the time since 1970.
    pub(super) fn date(&self, now: Instant) -> u64 {
        self.wall.micros(now) / 1000
    }

    pub(super) fn date_of(&self, at: u64) -> u64 {
        self.date(self.instant(at))
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
