use std::time::{Duration, Instant};

/// What a success earns, and the length of one wait. With 256 places, a listener keeps up with clients that each take half a second.
const STEP: Duration = Duration::from_millis(2);

/// The most that can be saved up, and so the longest that silent connections can delay another.
const MAX_CREDIT: Duration = Duration::from_secs(1);

/// How long a listener that has waited in vain evicts at once. Otherwise silent connections would use up each success's wait.
const REST: Duration = Duration::from_secs(10);

/// How long a listener without a free place waits for one, before it evicts a connection (specification, 6.3.2).
///
/// If it always evicted, a large fleet that returns at once would push out each of its connections before that could finish. If it
/// always waited, silent connections would block it. So each success earns a short wait.
#[derive(Debug, Clone, Default)]
pub struct Patience {
    spent: Duration,
    waiting_since: Option<Instant>,
    resting_until: Option<Instant>,
}

impl Patience {
    /// Reports that a connection has succeeded, and so has freed its place.
    pub const fn earn(&mut self) {
        self.spent = self.spent.saturating_sub(STEP);
    }

    /// Returns how long to wait before asking again, or `None` if the listener should accept, evicting if it must.
    pub fn poll_delay(&mut self, now: Instant, is_full: bool) -> Option<Duration> {
        if let Some(since) = self.waiting_since.take() {
            self.spent += now.saturating_duration_since(since).min(MAX_CREDIT);
        }
        if self.spent >= MAX_CREDIT {
            (self.spent, self.resting_until) = (Duration::ZERO, now.checked_add(REST));
        }
        let waits = is_full && self.resting_until.is_none_or(|until| until <= now);
        self.waiting_since = waits.then_some(now);
        waits.then_some(STEP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
    fn epoch() -> Instant {
        Instant::now()
    }

    /// Returns how many milliseconds a full listener waits, if each wait takes `millis` and is followed by one success.
    fn wait(patience: &mut Patience, now: &mut Instant, millis: u64) -> u128 {
        let start = *now;
        while *now < start + 2 * REST && patience.poll_delay(*now, true).is_some() {
            *now += Duration::from_millis(millis);
            patience.earn();
        }
        (*now - start).as_millis()
    }

    #[test]
    fn a_listener_waits_while_successes_pay_for_it_and_at_most_a_second_longer() {
        let waited = [2, 4, 16].map(|millis| wait(&mut Patience::default(), &mut epoch(), millis));
        assert_eq!(waited, [20_000, 1996, 1152]);
    }

    #[test]
    fn after_waiting_in_vain_it_evicts_at_once_for_ten_seconds() {
        let (mut patience, mut now) = (Patience::default(), epoch());
        let waited = [0, 9999, 1].map(|pause| {
            now += Duration::from_millis(pause);
            wait(&mut patience, &mut now, 16)
        });
        assert_eq!(waited, [1152, 0, 1152]);
    }
}
