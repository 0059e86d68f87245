//! How long handlers run without yielding, and what that says about their next poll.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A longer poll delays the work behind it by more than moving that to another thread would.
pub(crate) const SLOW_POLL: Duration = Duration::from_micros(200);

/// A handler is slow once so many of its last 32 first polls were. A preempted thread looks slow too, but rarely this often.
const REPEATEDLY: u32 = 4;

const NEVER_POLLED: u64 = 32 << u32::BITS;

/// A handler with longer polls after its first gains more from running in parallel than from sharing a task.
const HEAVY_POLL: Duration = Duration::from_micros(20);

/// For how many requests a heavy poll counts.
const HEAVY_REQUESTS: u32 = 64;

/// How a handler's first poll is expected to go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Short,
    /// It is new, or its last first poll was slow and not the only such one of 32. It keeps the start order, but pending I/O is done first.
    Unknown,
    /// It has repeatedly been slow, so the caller's next request does not wait for it.
    Slow,
}

/// Concurrent updates may be lost, which only delays a change of pace.
#[derive(Debug)]
pub(crate) struct Polls {
    /// One bit for each of the last 32 first polls, set if it was slow. The newest is the lowest. The upper half counts
    /// down the first 32 polls.
    slow: AtomicU64,
    /// How many more requests get a task of their own after their first poll.
    heavy_requests: AtomicU32,
}

impl Polls {
    pub(crate) const fn new() -> Self {
        Self {
            slow: AtomicU64::new(NEVER_POLLED),
            heavy_requests: AtomicU32::new(1),
        }
    }

    #[inline]
    pub(crate) fn pace(&self) -> Pace {
        match self.slow.load(Relaxed) {
            0 | 1 => Pace::Short,
            NEVER_POLLED => Pace::Unknown,
            slow if (slow as u32).count_ones() >= REPEATEDLY => Pace::Slow,
            slow if slow & 1 == 1 => Pace::Unknown,
            _ => Pace::Short,
        }
    }

    /// Returns whether recent later polls were short enough to share a task.
    pub(crate) fn is_light(&self) -> bool {
        self.heavy_requests.load(Relaxed) == 0
    }

    #[inline]
    pub(crate) fn note_first(&self, took: Duration) {
        let before = self.slow.load(Relaxed);
        let missing = (before >> u32::BITS).saturating_sub(1) << u32::BITS;
        let after = missing | u64::from((before as u32) << 1 | u32::from(took > SLOW_POLL));
        if after != before {
            self.slow.store(after, Relaxed);
        }
    }

    #[inline]
    pub(crate) fn note_later(&self, took: Duration, is_last: bool) {
        if took > HEAVY_POLL {
            self.heavy_requests.store(HEAVY_REQUESTS, Relaxed);
        } else if is_last {
            // This fails at zero, which is the usual case.
            let _ = self
                .heavy_requests
                .try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pace after first polls that were short (`.`) or slow (`S`).
    fn pace_after(history: &str) -> Pace {
        let polls = Polls::new();
        for poll in history.chars() {
            polls.note_first(SLOW_POLL * if poll == 'S' { 1000 } else { 1 });
        }
        polls.pace()
    }

    #[test]
    fn only_repeated_slowness_relaxes_the_order() {
        assert_eq!(["", "S", "SSS"].map(pace_after), [Pace::Unknown; 3]);
        assert_eq!([".", "S.", "S.S.S."].map(pace_after), [Pace::Short; 3]);
        assert_eq!(pace_after("SSSS"), Pace::Slow);
        assert_eq!(pace_after(&"S.......".repeat(10)), Pace::Slow);
    }

    #[test]
    fn one_slow_poll_after_31_short_ones_counts_as_a_preemption() {
        let after = |short: usize, end: &str| pace_after(&(".".repeat(short) + end));
        assert_eq!(after(30, "S"), Pace::Unknown);
        assert_eq!(after(31, "S"), Pace::Short);
        assert_eq!(after(31, "S.S"), Pace::Unknown);
    }

    #[test]
    fn a_handler_that_has_become_short_gets_its_order_back() {
        let recovering = |short| pace_after(&("S".repeat(40) + &".".repeat(short)));
        assert_eq!([28, 29].map(recovering), [Pace::Slow, Pace::Short]);
    }
}
