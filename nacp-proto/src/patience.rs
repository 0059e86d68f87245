use std::time::Duration;

/// One wait. With one for each success and 256 places, a listener keeps up with clients that each take half a second.
const STEP: Duration = Duration::from_millis(2);

/// The waits that can be saved up, and so the longest that silent connections can delay another.
const MAX_STEPS: u8 = 250;

/// How long a listener without a free place waits for one, before it evicts a connection (specification, 6.3.2).
///
/// If it always evicted, a large fleet that returns at once would push out each of its connections before that could finish. If it
/// always waited, silent connections would block it. So each success earns a short wait.
#[derive(Debug, Clone)]
pub struct Patience {
    steps: u8,
}

impl Default for Patience {
    fn default() -> Self {
        Self { steps: MAX_STEPS }
    }
}

impl Patience {
    /// Reports that a connection has succeeded, and so has freed its place.
    pub fn earn(&mut self) {
        self.steps = MAX_STEPS.min(self.steps + 1);
    }

    /// Returns how long to wait before looking for a place again, or `None` if it is time to evict.
    pub fn spend(&mut self) -> Option<Duration> {
        self.steps = self.steps.checked_sub(1)?;
        Some(STEP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_success_earns_two_milliseconds_up_to_half_a_second() {
        let mut patience = Patience::default();
        let millis = [0, 0, 3, 1000].map(|successes| {
            (0..successes).for_each(|_| patience.earn());
            let waits = std::iter::from_fn(|| patience.spend());
            waits.sum::<Duration>().as_millis()
        });
        assert_eq!(millis, [500, 0, 6, 500]);
    }
}
