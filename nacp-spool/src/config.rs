//! The settings that the rules depend on.

use std::time::Duration;

/// The bytes per second at which a large record still arrives within the default timeout. Each failure halves it, this often.
const SLOWEST_LINK: u64 = 2 << 10;
const HALVINGS: u8 = 3;
const LONGEST_DEFAULT_TIMEOUT: Duration = Duration::from_secs(3600);

/// What a send does when its destination has reached a cap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Overflow {
    /// The send waits, in order, until records are delivered or dead letters are deleted.
    #[default]
    Wait,
    /// The send fails with [`SendError::Full`](crate::SendError::Full).
    Refuse,
    /// The send succeeds, and evicts the oldest dead letters and then the oldest records, with a [warning](crate::Warning).
    Evict,
}

/// The fields after `sync_interval` are not options. The simulation shrinks them, so that a short run reaches every limit.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) max_records: u64,
    pub(crate) max_bytes: u64,
    pub(crate) overflow: Overflow,
    pub(crate) window: usize,
    pub(crate) is_ordered: bool,
    /// Whether every record runs as whoever is logged in.
    pub(crate) is_for_any_user: bool,
    pub(crate) timeout: Duration,
    /// Whether the user has chosen `timeout`, which then applies to records of every size.
    pub(crate) has_own_timeout: bool,
    /// That of the app, if it is above the default.
    pub(crate) longest_backoff: Duration,
    pub(crate) sync_interval: Option<Duration>,
    /// The size at which a segment is full, unless `max_bytes` is small.
    pub(crate) segment_bytes: u32,
    /// The space that is held back for the slots of a new segment and for dead letters, so that a full disk can drain.
    pub(crate) min_reserve: u64,
    /// How many failed records of a destination have a timer of their own, unless the window is larger.
    pub(crate) timed_retries: usize,
}

impl Config {
    pub(crate) const MAX_WINDOW: usize = 4096;
    pub(crate) const MAX_DESTINATIONS: usize = 1024;

    /// Space returns a segment at a time, so a segment is a small part of the cap.
    pub(crate) fn segment_limit(&self) -> u32 {
        let share = (self.max_bytes / 16).max(64 << 10);
        u32::try_from(share).map_or(self.segment_bytes, |it| it.min(self.segment_bytes))
    }

    /// A record that cannot cross its link within the timeout would be sent again for ever.
    pub(crate) fn timeout_for(&self, len: u32, failures: u8) -> Duration {
        if self.has_own_timeout {
            return self.timeout;
        }
        let rate = SLOWEST_LINK >> failures.min(HALVINGS);
        let transfer = Duration::from_secs(u64::from(len) / rate);
        (self.timeout + transfer).min(LONGEST_DEFAULT_TIMEOUT)
    }

    pub(crate) const fn calls_in_flight(&self) -> usize {
        if self.is_ordered { 1 } else { self.window }
    }

    /// Returns how many removals may be unsaved when a call starts. A crash repeats those, and the calls in flight.
    pub(crate) const fn unsaved_removals(&self) -> usize {
        if self.is_ordered { 0 } else { 3 * self.window }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_records: 20_000_000,
            max_bytes: 4 << 30,
            overflow: Overflow::Wait,
            window: 256,
            is_ordered: false,
            is_for_any_user: false,
            timeout: Duration::from_secs(60),
            has_own_timeout: false,
            longest_backoff: Duration::ZERO,
            sync_interval: None,
            segment_bytes: 4 << 20,
            min_reserve: 32 << 10,
            timed_retries: 1024,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_timeout_grows_with_the_record() {
        let mut config = Config::default();
        let seconds = |config: &Config| {
            [2_047, 1 << 20, 256 << 20].map(|len| config.timeout_for(len, 0).as_secs())
        };
        assert_eq!(seconds(&config), [60, 572, 3600]);
        config.has_own_timeout = true;
        assert_eq!(seconds(&config), [60; 3]);
    }

    #[test]
    fn each_of_three_failures_doubles_the_time_for_the_transfer() {
        let seconds = |failures| Config::default().timeout_for(200 << 10, failures).as_secs();
        assert_eq!([0, 1, 2, 3, 8].map(seconds), [160, 260, 460, 860, 860]);
    }
}
