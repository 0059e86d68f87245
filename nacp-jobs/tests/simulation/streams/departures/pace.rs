//! The waits between the departures of one link (specification, 4.10.4). Times are in milliseconds.

pub(super) const FIRST_WAIT: u64 = 250;
pub(super) const LONGEST_WAIT: u64 = 4000;
const QUIET: u64 = 10_000;

#[derive(Debug, Default)]
pub(in crate::streams) struct Pace {
    last: u64,
    /// 0 before the first departure.
    pub(super) wait: u64,
}

impl Pace {
    pub(super) const fn earliest(&self) -> u64 {
        self.last + self.wait
    }

    pub(in crate::streams) fn depart(&mut self, at: u64) {
        assert!(
            at >= self.earliest(),
            "4.10.4 a link departs before its wait has passed: {at} {self:?}"
        );
        self.wait = match at - self.last {
            ..QUIET => (2 * self.wait).clamp(FIRST_WAIT, LONGEST_WAIT),
            _ => FIRST_WAIT,
        };
        self.last = at;
    }
}
