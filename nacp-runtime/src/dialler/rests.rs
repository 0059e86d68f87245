//! How long an address rests after a refusal (specification, 4.1.8). Time and randomness are arguments.

use std::time::{Duration, Instant};

const LONGEST: Duration = Duration::from_secs(15 * 60);

/// The addresses of one target that have refused it. Each rests on its own, so that a misconfigured replica delays no other.
#[derive(Debug, Default)]
pub(crate) struct Rests(Vec<Rest>);

#[derive(Debug)]
struct Rest {
    address: String,
    refusals: u32,
    /// `None` if it never ends.
    until: Option<Instant>,
}

impl Rests {
    /// `random` is from 0 to 1.
    pub(crate) fn handle_refused(&mut self, now: Instant, address: &str, random: f64) {
        let before = self.of(address).map_or(0, |rest| rest.refusals);
        let refusals = before.saturating_add(1);
        let half = Duration::from_secs(2_u64.saturating_pow(refusals)).min(LONGEST) / 2;
        self.set(address, refusals, Some(now + half + half.mul_f64(random)));
    }

    /// Repeating a proxy's password can lock the account, so this rest never ends.
    pub(crate) fn handle_refused_password(&mut self, address: &str) {
        self.set(address, 1, None);
    }

    /// Ends the rests that can end, because the app is online or the network has changed.
    pub(crate) fn reset(&mut self) {
        self.0.retain(|rest| rest.until.is_none());
        self.0.shrink_to_fit();
    }

    pub(crate) fn is_resting(&self, now: Instant, address: &str) -> bool {
        self.usable_at(now, address) != Some(now)
    }

    /// Returns when the first of `addresses` may be tried, which is `now` at the earliest.
    pub(crate) fn next_attempt(&self, now: Instant, addresses: &[String]) -> Option<Instant> {
        let times = addresses.iter().filter_map(|it| self.usable_at(now, it));
        times.min()
    }

    fn usable_at(&self, now: Instant, address: &str) -> Option<Instant> {
        let until = self.of(address).map_or(Some(now), |rest| rest.until)?;
        Some(until.max(now))
    }

    fn of(&self, address: &str) -> Option<&Rest> {
        self.0.iter().find(|rest| rest.address == address)
    }

    fn set(&mut self, address: &str, refusals: u32, until: Option<Instant>) {
        self.0.retain(|rest| rest.address != address);
        self.0.push(Rest {
            address: address.to_owned(),
            refusals,
            until,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    fn refuse(rests: &mut Rests, random: f64) -> u64 {
        let now = now();
        rests.handle_refused(now, "a", random);
        (rests.next_attempt(now, &["a".into()]).unwrap() - now).as_secs()
    }

    #[test]
    fn rests_double_from_a_second_to_fifteen_minutes_until_a_reset() {
        let shortest = [1, 2, 4, 8, 16, 32, 64, 128, 256, 450];
        for (random, expected) in [(0.0, shortest), (1.0, shortest.map(|it| 2 * it))] {
            let rests = &mut Rests::default();
            assert_eq!(expected.map(|_| refuse(rests, random)), expected);
            assert!((0..100).all(|_| refuse(rests, random) == expected[9]));
            rests.reset();
            assert_eq!(refuse(rests, random), expected[0]);
        }
    }

    #[test]
    fn a_refused_password_ends_the_attempts_at_its_address_only() {
        let (mut rests, now) = (Rests::default(), now());
        rests.handle_refused_password("a");
        rests.reset();
        assert_eq!(
            ["a", "b"].map(|it| rests.is_resting(now, it)),
            [true, false]
        );
        assert_eq!(rests.next_attempt(now, &["a".into()]), None);
        assert_eq!(
            rests.next_attempt(now, &["a".into(), "b".into()]),
            Some(now)
        );
    }
}
