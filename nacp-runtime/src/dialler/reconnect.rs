//! The reconnect policy and its backoff arithmetic.

use std::time::Duration;

/// Whether a dialled app is redialled when its connection ends, until `NApp::disconnect` is called.
///
/// Attempts use exponential backoff with full jitter, so that apps that lost the same peer do not all return at once. The delay
/// doubles up to [4 s](Self::longest), or 2 s while the app has jobs or their outcomes, and is reset once a connection outlasts it, or leaves a
/// drain. There is no further attempt after `version-mismatch`, `unauthorized` or `dual-gateway`, except under `Connect::forever`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reconnect {
    pub(crate) is_enabled: bool,
    pub(crate) shortest: Duration,
    pub(crate) longest: Option<Duration>,
    pub(crate) holds_requests: bool,
}

const SHORTEST: Duration = Duration::from_millis(100);
const LONGEST: Duration = Duration::from_secs(4);

/// Where dials are costly, a connection that ends sooner counts as a failed one.
const WORTHWHILE: Duration = Duration::from_secs(10);

impl Reconnect {
    /// Never reconnects.
    pub const OFF: Self = Self {
        is_enabled: false,
        ..Self::after(SHORTEST)
    };

    /// Reconnects, the first time after at most `wait`, which is capped at 4 s. The default is 100 ms. With zero, the first
    /// attempt is immediate and the backoff starts from 100 ms.
    pub const fn after(wait: Duration) -> Self {
        let is_capped = wait.as_nanos() > LONGEST.as_nanos();
        Self {
            is_enabled: true,
            shortest: if is_capped { LONGEST } else { wait },
            longest: None,
            holds_requests: false,
        }
    }

    /// Sets the delay at which the backoff stops growing. Default 4 s. A longer one saves bytes while the peer is down, and notices
    /// its return later. It then also applies while the app has jobs and, in the builder's policy, to the retries through a gateway.
    /// Only a connection that lasts 10 s then resets the backoff.
    #[must_use]
    pub const fn longest(mut self, wait: Duration) -> Self {
        self.longest = Some(wait);
        self
    }

    /// Returns the longest delay if it is above the default.
    #[doc(hidden)]
    pub fn raised_longest(&self) -> Option<Duration> {
        self.longest.filter(|longest| *longest > LONGEST)
    }

    /// Makes a request or subscribe wait for the next attempt once the link has been dropped, also one through that gateway.
    ///
    /// By default it fails at once with `no-route`, although the app may have returned during the backoff.
    #[must_use]
    pub const fn holding_requests(mut self) -> Self {
        self.holds_requests = true;
        self
    }

    pub(crate) fn first_delay(&self) -> Duration {
        self.shortest.min(self.max_delay())
    }

    pub(crate) fn next_delay(&self, delay: Duration) -> Duration {
        if delay.is_zero() {
            // Doubling does not grow zero.
            return SHORTEST.min(self.max_delay());
        }
        delay.saturating_mul(2).min(self.max_delay())
    }

    /// Applies a worker's wish for a shorter delay, unless the user has asked for longer ones.
    pub(crate) fn shortened(&self, delay: Duration, wish: Option<Duration>) -> Duration {
        let wish = wish.filter(|_| self.max_delay() <= LONGEST);
        wish.map_or(delay, |wish| wish.min(delay))
    }

    /// Returns whether a connection that lasted this long resets the backoff.
    pub(crate) fn is_stable(&self, lasted: Duration, delay: Duration) -> bool {
        let is_worthwhile = self.raised_longest().is_none() || lasted >= WORTHWHILE;
        lasted > delay && is_worthwhile
    }

    fn max_delay(&self) -> Duration {
        self.longest.unwrap_or(LONGEST)
    }
}

impl Default for Reconnect {
    fn default() -> Self {
        Self::after(SHORTEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn under_a_raised_backoff_only_a_connection_of_ten_seconds_resets_it() {
        let is_stable = |policy: Reconnect| {
            [1, 9, 10].map(|it| policy.is_stable(Duration::from_secs(it), SHORTEST))
        };
        assert_eq!(is_stable(Reconnect::default()), [true; 3]);
        let raised = Reconnect::default().longest(2 * LONGEST);
        assert_eq!(is_stable(raised), [false, false, true]);
    }
}
