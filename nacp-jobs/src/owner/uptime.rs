//! Counts retention in running time, across restarts (specification, 15.4.6).
//!
//! The wall clock cannot tell downtime from a step, and neither must cost a caller its outcome. So each outcome is stored with
//! the number of the *boot* that produced it, and a [`Boots`] stores how long the app has run since each boot ended. Whatever
//! is lost or merged only makes an outcome last longer.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::io::after;

/// Boots that end within this fraction of the period may share a row. A hub rewrites the boots with each new job, so they must
/// stay small: there are at most twice so many rows, and three more.
const RESOLUTION: u32 = 8;

/// The delay of the first save, unless the period is short.
const FIRST_SAVE: Duration = Duration::from_secs(1);

/// The stored running time since each earlier boot.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Boots {
    /// Oldest first: a boot, and the milliseconds run since its end. A row also covers the boots since the previous row's.
    rows: Vec<(u32, u64)>,
    /// The latest timestamp among the outcomes of boot 0, which is also what a release without these rows writes.
    latest: u64,
}

impl Boots {
    /// Begins to count for the boots up to `last`, and removes the rows that the next one can cover.
    fn count_from(&mut self, last: u32, period: Duration) {
        let has_run = |(_, ms): &(u32, u64), time: Duration| u128::from(*ms) >= time.as_millis();
        let expired = self.rows.iter().take_while(|row| has_run(row, period));
        let redundant = expired.count().saturating_sub(1);
        self.rows.drain(..redundant);
        if self.rows.last().is_some_and(|(boot, _)| *boot >= last) {
            return;
        }
        // The older of the two keeps counting, so the newest row is not replaced for ever.
        if let [.., older, _] = &self.rows[..]
            && !has_run(older, period / RESOLUTION)
        {
            self.rows.pop();
        }
        self.rows.push((last, 0));
    }
}

#[derive(Debug)]
pub struct Uptime {
    /// The number of this boot.
    pub boot: u32,
    since: Instant,
    period: Duration,
    /// As it was at `since`.
    boots: Boots,
}

impl Uptime {
    /// `outcomes` has the boot and a timestamp of each stored outcome.
    pub fn new(
        now: Instant,
        period: Duration,
        mut boots: Boots,
        outcomes: impl IntoIterator<Item = (u32, u64)>,
    ) -> Self {
        let counted = boots.rows.iter().map(|(boot, _)| *boot).max();
        let (mut last, mut latest) = (counted, 0);
        for (boot, timestamp) in outcomes {
            last = last.max(Some(boot));
            latest = latest.max(if boot == 0 { timestamp } else { 0 });
        }
        if latest > boots.latest {
            // After a rollback, an earlier release has added outcomes that the rows must not apply to.
            (boots.rows, boots.latest) = (Vec::new(), latest);
        }
        if let Some(last) = last {
            boots.count_from(last, period);
        }
        Self {
            boot: last.map_or(0, |last| last.saturating_add(1)),
            since: now,
            period,
            boots,
        }
    }

    /// Returns how long to retain an outcome that is being restored, or has just been produced.
    pub fn remaining(&self, boot: u32) -> Duration {
        let row = self.boots.rows.iter().find(|(last, _)| boot <= *last);
        let used = row.filter(|_| boot < self.boot).map_or(0, |(_, ms)| *ms);
        self.period.saturating_sub(Duration::from_millis(used))
    }

    /// Returns what to store now.
    pub fn boots(&self, now: Instant) -> Boots {
        let mut boots = self.boots.clone();
        for (_, ms) in &mut boots.rows {
            let used = Duration::from_millis(*ms).saturating_add(self.elapsed(now));
            *ms = u64::try_from(used.min(self.period).as_millis()).unwrap_or(u64::MAX);
        }
        boots
    }

    /// Returns when to store the boots next, so that a crash loses at most a fifth of this boot's time. `None` after one period.
    pub fn next_save(&self, now: Instant) -> Option<Instant> {
        let elapsed = self.elapsed(now);
        let delay = (elapsed / 4).max(FIRST_SAVE.min(self.period / 16));
        (elapsed < self.period).then(|| after(now, delay.max(Duration::from_millis(1))))
    }

    fn elapsed(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.since)
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "any instant will do")]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(1000);

    #[test]
    fn shared_rows_never_shorten_retention_and_extend_it_by_at_most_an_eighth() {
        let now = Instant::now();
        for step in [3, 10, 50, 113, 900].map(Duration::from_secs) {
            let mut boots = Boots::default();
            for boot in 1..500 {
                let uptime = Uptime::new(now, PERIOD, boots, [(boot - 1, 7)]);
                assert_eq!(uptime.boot, boot);
                for earlier in 0..boot {
                    let exact = PERIOD.saturating_sub(step * (boot - 1 - earlier));
                    let latest = (PERIOD * 9 / 8).saturating_sub(step * (boot - 1 - earlier));
                    assert!((exact..=latest).contains(&uptime.remaining(earlier)));
                }
                boots = uptime.boots(now + step);
                assert!(boots.rows.len() <= 19);
            }
        }
    }

    #[test]
    fn an_outcome_written_after_a_rollback_gets_a_full_period() {
        let now = Instant::now();
        let boots = Uptime::new(now, PERIOD, Boots::default(), [(0, 7)]).boots(now + PERIOD / 4);
        let remaining =
            |timestamp| Uptime::new(now, PERIOD, boots.clone(), [(0, timestamp)]).remaining(0);
        assert_eq!([remaining(7), remaining(8)], [PERIOD * 3 / 4, PERIOD]);
    }
}
