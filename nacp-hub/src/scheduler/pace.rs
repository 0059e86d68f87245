//! Spaces the starts of one name, and of each of its concurrency keys (specification, 16.7.10).
//!
//! A limiter is the time of its last start, so a changed rate applies to it at once. Times are microseconds since the hub's
//! start, and negative for a start under an earlier hub.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use nacp_proto::Text;

use crate::rate::Rate;

/// Timers fire a little late, which would cost a faster rate much of its speed. It makes up for so much lateness.
const FAST_INTERVAL: i64 = 20_000;
const TIMER_SLACK: i64 = 2000;

/// How late a start may be committed before it delays the next, so that no burst follows a stall of the store.
const COMMIT_SLACK: i64 = 50_000;

#[derive(Debug, Default)]
pub(super) struct Pace {
    rate: Option<Rate>,
    rate_per_key: Option<Rate>,
    /// The name's last start, and whether it has yet to [expire](Self::expire).
    last: Option<(i64, bool)>,
    /// The keys that must wait.
    keys: HashMap<Text, i64>,
    by_age: BTreeSet<(i64, Text)>,
    /// The starts that wait for their commit, and since when none has had one.
    uncommitted: u64,
    stalled_since: i64,
    /// What the store has yet to hold: a key, or `None` for the name, and its last start.
    pub(super) changes: Vec<(Option<Text>, Option<i64>)>,
}

fn interval(rate: Option<Rate>) -> i64 {
    rate.map_or(0, Rate::interval)
}

impl Pace {
    pub(super) fn set_rates(&mut self, rate: Option<Rate>, rate_per_key: Option<Rate>) {
        // A longer interval may not have passed, so it needs a timer and a stored start again.
        if let Some((last, false)) = self.last
            && interval(rate) > interval(self.rate)
        {
            self.last = Some((last, true));
            self.changes.push((None, Some(last)));
        }
        (self.rate, self.rate_per_key) = (rate, rate_per_key);
    }

    pub(super) const fn limits_keys(&self) -> bool {
        self.rate_per_key.is_some()
    }

    pub(super) const fn applies_to(&self, key: Option<&Text>) -> bool {
        self.rate.is_some() || (key.is_some() && self.limits_keys())
    }

    /// Returns whether the name may start an attempt.
    pub(super) fn is_open(&self, now: i64) -> bool {
        (self.last).is_none_or(|(last, _)| last + interval(self.rate) <= now)
            && (self.uncommitted == 0 || now <= self.stalled_since + COMMIT_SLACK)
    }

    pub(super) fn holds(&self, key: Option<&Text>) -> bool {
        key.is_some_and(|key| self.keys.contains_key(key))
    }

    /// Counts a start. [`handle_committed`](Self::handle_committed) must follow.
    pub(super) fn start(&mut self, key: Option<&Text>, now: i64) {
        if self.uncommitted == 0 {
            self.stalled_since = now;
        }
        self.uncommitted += 1;
        let due = self.last.map(|(last, _)| last + interval(self.rate));
        let due = due.filter(|due| interval(self.rate) < FAST_INTERVAL && now - due <= TIMER_SLACK);
        self.count(key, due.unwrap_or(now), now);
    }

    pub(super) fn handle_committed(&mut self, key: Option<&Text>, started: i64, now: i64) {
        (self.uncommitted, self.stalled_since) = (self.uncommitted - 1, now);
        if now - started > COMMIT_SLACK {
            self.count(key, now - COMMIT_SLACK, now - COMMIT_SLACK);
        }
    }

    fn count(&mut self, key: Option<&Text>, for_name: i64, for_key: i64) {
        if self.rate.is_some() {
            self.advance(None, for_name);
        }
        if key.is_some() && self.limits_keys() {
            self.advance(key, for_key);
        }
    }

    /// Moves the last start of a key, or of the name, forward to `at`.
    pub(super) fn advance(&mut self, key: Option<&Text>, at: i64) {
        let before = match key {
            Some(key) => self.keys.get(key).copied(),
            None => self.last.map(|(last, _)| last),
        };
        if before >= Some(at) {
            return;
        }
        if let Some(key) = key {
            before.map(|before| self.by_age.remove(&(before, key.clone())));
            self.by_age.insert((at, key.clone()));
            self.keys.insert(key.clone(), at);
        } else {
            self.last = Some((at, true));
        }
        self.changes.push((key.cloned(), Some(at)));
    }

    /// Returns when [`expire`](Self::expire) next has a limiter.
    pub(super) fn next_expiry(&self) -> Option<i64> {
        self.name_expiry()
            .into_iter()
            .chain(self.key_expiry())
            .min()
    }

    fn name_expiry(&self) -> Option<i64> {
        let (last, _) = self.last.filter(|(_, is_pending)| *is_pending)?;
        Some(last + interval(self.rate))
    }

    fn key_expiry(&self) -> Option<i64> {
        Some(self.by_age.first()?.0 + interval(self.rate_per_key))
    }

    /// Drops a limiter whose interval has passed, and returns its key.
    pub(super) fn expire(&mut self, now: i64) -> Option<Option<Text>> {
        let key = if self.name_expiry().is_some_and(|at| at <= now) {
            self.last = self.last.map(|(last, _)| (last, false));
            None
        } else {
            self.key_expiry().filter(|at| *at <= now)?;
            let (_, key) = self.by_age.pop_first()?;
            self.keys.remove(&key);
            Some(key)
        };
        self.changes.push((key.clone(), None));
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the starts in ten seconds, with a timer that fires on each whole millisecond after the one that it was set for.
    fn starts(rate: &str) -> usize {
        let (mut pace, mut now, mut starts) = (Pace::default(), 0, 0);
        pace.set_rates(Some(rate.parse().unwrap()), None);
        while now < 10_000_000 {
            while pace.is_open(now) {
                pace.start(None, now);
                pace.handle_committed(None, now, now);
                starts += 1;
            }
            now = (pace.next_expiry().unwrap() / 1000 + 1) * 1000;
        }
        starts
    }

    #[test]
    fn late_timers_never_raise_a_rate_and_hardly_lower_it() {
        assert_eq!(
            ["5/s", "50/s", "100/s", "5000/s"].map(starts),
            [50, 477, 1000, 49_996]
        );
    }
}
