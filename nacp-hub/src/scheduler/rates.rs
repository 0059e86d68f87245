//! The limiters of all names: when they expire, and what the store is to hold of them. Times are milliseconds.

use std::collections::{BTreeSet, VecDeque};

use nacp_proto::Text;

use super::Scheduler;
use super::pace::Pace;

/// A job name, and a concurrency key unless the rate is that of the whole name.
pub(crate) type Limiter = (Text, Option<Text>);

/// No interval is longer, so an older start no longer matters.
const MAX_AGE: u64 = 400 * 86_400_000;

#[derive(Debug, Default)]
pub(super) struct Rates {
    expiries: BTreeSet<(u64, Text)>,
    /// Each with the microsecond of its last start, or `None` once it has expired.
    changes: VecDeque<(Limiter, Option<i64>)>,
}

pub(super) const fn micros(millis: u64) -> i64 {
    millis as i64 * 1000
}

impl Scheduler {
    /// Counts a start against its rates. If it has any, this returns `true`, and its commit must be [reported](Self::confirm_start).
    pub(crate) fn pace_start(&mut self, name: &Text, key: &Option<Text>, now: u64) -> bool {
        let entry = self.names.get(name);
        let is_paced = entry.is_some_and(|it| it.queue.pace().applies_to(key.as_ref()));
        if is_paced {
            self.change_pace(name, key, |pace| pace.start(key.as_ref(), micros(now)));
        }
        is_paced
    }

    pub(crate) fn confirm_start(&mut self, (name, key): &Limiter, started: u64, now: u64) {
        self.change_pace(name, key, |pace| {
            pace.handle_committed(key.as_ref(), micros(started), micros(now));
        });
    }

    /// Adds a limiter whose last start was `age` ago.
    pub(crate) fn restore_pace(&mut self, (name, key): &Limiter, age: u64, now: u64) {
        self.change_pace(name, key, |pace| {
            pace.advance(key.as_ref(), micros(now) - micros(age.min(MAX_AGE)));
            pace.changes.clear();
        });
    }

    pub(crate) fn next_expiry(&self) -> Option<u64> {
        Some(self.rates.expiries.first()?.0)
    }

    pub(crate) fn expire_paces(&mut self, now: u64) {
        while let Some((_, name)) = self
            .rates
            .expiries
            .first()
            .filter(|(at, _)| *at <= now)
            .cloned()
        {
            self.queue(&name).expire_pace(micros(now));
            self.collect_pace(&name);
        }
    }

    /// Takes over what has changed in a name's limiters.
    pub(super) fn collect_pace(&mut self, name: &Text) {
        self.change_pace(name, &None, |_| {});
    }

    /// Returns a limiter that has changed, with the age of its last start unless it has expired.
    pub(crate) fn poll_pace(&mut self, now: u64) -> Option<(Limiter, Option<u64>)> {
        let (limiter, last) = self.rates.changes.pop_front()?;
        let age = |last| u64::try_from(micros(now) - last).unwrap_or(0) / 1000;
        Some((limiter, last.map(age)))
    }

    fn change_pace(&mut self, name: &Text, key: &Option<Text>, change: impl FnOnce(&mut Pace)) {
        let changes = self.queue(name).change_pace(key, |pace| {
            change(pace);
            std::mem::take(&mut pace.changes)
        });
        let changes = changes.into_iter();
        (self.rates.changes).extend(changes.map(|(key, last)| ((name.clone(), key), last)));
        self.update_expiry(name);
    }

    fn update_expiry(&mut self, name: &Text) {
        let Some(entry) = self.names.get_mut(name) else {
            return;
        };
        let expiry = entry.queue.pace().next_expiry();
        let expiry = expiry.map(|at| u64::try_from(at).unwrap_or(0).div_ceil(1000));
        if let Some(before) = std::mem::replace(&mut entry.expiry, expiry) {
            self.rates.expiries.remove(&(before, name.clone()));
        }
        (self.rates.expiries).extend(expiry.map(|at| (at, name.clone())));
    }
}
