//! Which failures of a watch that keeps trying are logged as warnings.

use std::time::{Duration, Instant};

/// After so many warnings, each further one needs the interval. The text of an error may differ every time.
const BURST: u8 = 5;
const INTERVAL: Duration = Duration::from_secs(60);

/// The warnings since the last value.
#[derive(Default)]
pub(super) struct Warnings {
    last: Option<(Instant, String)>,
    count: u8,
}

impl Warnings {
    /// Returns whether to warn of a cause. It must differ from that of the last warning.
    pub(super) fn admit(&mut self, now: Instant, cause: String) -> bool {
        let is_due = self.last.as_ref().is_none_or(|(at, last)| {
            *last != cause && (self.count < BURST || now.duration_since(*at) >= INTERVAL)
        });
        if is_due {
            self.last = Some((now, cause));
            self.count = self.count.saturating_add(1);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_new_cause_is_logged_and_after_five_only_one_a_minute() {
        let (start, mut warnings) = (crate::clock::now(), Warnings::default());
        let mut logged = |seconds, causes: &str| -> String {
            let now = start + Duration::from_secs(seconds);
            causes
                .chars()
                .filter(|it| warnings.admit(now, it.to_string()))
                .collect()
        };
        assert_eq!(logged(0, "aabbacdef"), "abacd");
        assert_eq!(logged(59, "f"), "");
        assert_eq!(logged(60, "dfg"), "f");
    }
}
