//! The delays between connection attempts.

use std::time::Duration;

use crate::dialler::reconnect::Reconnect;
use crate::error::connect::ConnectError;

/// The delay while the peer still considers our previous connection alive. Only a raised backoff can exceed it.
const IN_USE: Duration = Duration::from_secs(1);

/// Exponential backoff with jitter, so that nodes that lost the same peer do not all return at
/// once.
pub(crate) struct Backoff {
    policy: Reconnect,
    next: Duration,
    pub(crate) is_in_use: bool,
}

impl Backoff {
    pub(crate) fn new(policy: Reconnect) -> Self {
        Self {
            policy,
            next: policy.first_delay(),
            is_in_use: false,
        }
    }

    /// Notes the end of a connection that has lasted so long. A departure from a drain is no failure, however early it comes.
    pub(crate) fn handle_end(&mut self, time: Duration, has_departed: bool) {
        if has_departed || self.policy.is_stable(time, self.next) {
            self.reset();
        }
    }

    pub(crate) fn reset(&mut self) {
        self.next = self.policy.first_delay();
    }

    /// `wish` is the endpoint's `max_redial_delay`.
    pub(crate) fn next_delay(&mut self, wish: Option<Duration>) -> Duration {
        let longest = self.policy.shortened(self.next, wish);
        let drawn =
            Duration::try_from_secs_f64(longest.as_secs_f64() * random()).unwrap_or(longest);
        self.next = self.policy.next_delay(self.next);
        match (self.is_in_use, self.policy.raised_longest()) {
            (false, _) => drawn,
            (true, None) => IN_USE,
            (true, Some(_)) => drawn.max(IN_USE),
        }
    }

    /// Notes a failed attempt, and returns whether another may succeed.
    pub(crate) fn may_heal(&mut self, error: &ConnectError) -> bool {
        self.is_in_use =
            matches!(error, ConnectError::Register(error) if error.as_str() == "appId-in-use");
        !error.is_refused_register()
    }
}

/// From 0 to 1.
pub(crate) fn random() -> f64 {
    // Without a source of randomness the whole wait is the safe one.
    getrandom::u64().map_or(1.0, |bits| (bits >> 11) as f64 / (1u64 << 53) as f64)
}
