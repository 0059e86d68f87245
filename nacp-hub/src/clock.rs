//! A hub's two clocks, in milliseconds. Durations use the monotonic one, and dates the wall clock of their moment.

use std::time::{Duration, Instant};

use nacp_jobs::io::Io;
use nacp_jobs::owner::clock::WallClock;

/// A timer, a response or a commit that is so many milliseconds late means an outage.
pub(crate) const STALL: u64 = 500;

/// A smaller difference from the reported wall clock is noise, and must not make a date precede an earlier one.
const MAX_DRIFT_MICROS: u64 = 250_000;

/// In milliseconds.
const MAX_WAIT_FOR_DATE: u64 = 5000;

#[derive(Debug)]
pub(crate) struct Clock {
    start: Instant,
    wall: WallClock,
    /// The last report, which `wall` may be a little ahead of.
    reported: WallClock,
}

impl Clock {
    pub(crate) const fn new(now: Instant, unix: Duration) -> Self {
        Self {
            start: now,
            wall: WallClock::new(now, unix),
            reported: WallClock::new(now, unix),
        }
    }

    pub(crate) fn set_wall(&mut self, now: Instant, unix: Duration) {
        let wall = WallClock::new(now, unix);
        self.reported = wall;
        if wall.micros(now).abs_diff(self.wall.micros(now)) > MAX_DRIFT_MICROS {
            self.wall = wall;
        }
    }

    /// Returns the time since the hub's start.
    pub(crate) fn now(&self, io: &Io) -> u64 {
        millis(io.now - self.start)
    }

    pub(crate) fn after(&self, io: &Io, delay: Duration) -> u64 {
        (io.after(delay) - self.start).as_micros().div_ceil(1000) as u64
    }

    pub(crate) fn instant(&self, at: u64) -> Instant {
        nacp_jobs::io::after(self.start, Duration::from_millis(at))
    }

    /// Returns the time since 1970.
    pub(crate) fn date(&self, now: Instant) -> u64 {
        self.wall.micros(now) / 1000
    }

    /// Returns a date that has certainly been reached, for what must not happen early.
    pub(crate) fn certain_date(&self, now: Instant) -> u64 {
        self.date(now).min(self.reported.micros(now) / 1000)
    }

    /// Returns when to look next whether a date has been reached. The wall clock can step, or the machine sleep, meanwhile.
    pub(crate) fn check_at(&self, io: &Io, date: u64) -> Instant {
        let left = date.saturating_sub(self.certain_date(io.now));
        match left {
            0 => io.now,
            // A fixed grid keeps a busy hub from moving the timer at each input.
            MAX_WAIT_FOR_DATE.. => {
                self.instant((self.now(io) + 1).next_multiple_of(MAX_WAIT_FOR_DATE))
            }
            _ => self.instant(self.now(io) + left),
        }
    }

    pub(crate) fn date_of(&self, at: u64) -> u64 {
        self.date(self.instant(at))
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
