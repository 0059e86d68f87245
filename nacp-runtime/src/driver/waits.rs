//! The driver's own timeouts. Each has a value for a fast network, and grows with the option that suits a slower one.

use std::time::Duration;

use nacp_link::Config;

/// A gateway needs 3 s to find that an older connection of the app, at another gateway, is no more.
const ADDRESS: Duration = Duration::from_secs(4);

/// As long as a policy has for its decision.
const FUNCTION: Duration = Duration::from_secs(10);

/// Internal to this workspace, and not covered by semantic versioning.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Waits {
    /// For an address, if there are others to try (specification, 4.1.6).
    pub(crate) address: Duration,
    /// For a function that supplies a credential, which it may fetch over the same network (4.1.9).
    pub(crate) credential: Duration,
    /// For a function that supplies a request's headers.
    pub headers: Duration,
    /// Zero unless retries may be further apart than by default.
    pub longest_backoff: Duration,
    /// Zero if it never ends.
    pub reconnect_grace: Duration,
}

impl Waits {
    pub(crate) fn new(config: &Config) -> Self {
        let options = config.waits();
        // One long timeout may only mean a patient caller, who still expects a quick retry. A slow network needs a long ACK timeout too.
        let connect = options.connect_timeout.min(options.ack_timeout);
        let response = options.response_timeout.min(options.ack_timeout);
        Self {
            address: ADDRESS.max(connect / 5 * 2),
            credential: FUNCTION.max(connect),
            headers: FUNCTION.max(response),
            longest_backoff: options.longest_backoff,
            reconnect_grace: options.reconnect_grace,
        }
    }
}

#[cfg(test)]
mod tests {
    use nacp_proto::AppId;

    use super::*;

    #[test]
    fn a_wait_grows_with_its_option_and_the_ack_timeout_unless_they_are_disabled() {
        let seconds = |[connect, ack, response]: [Duration; 3]| {
            let config = Config::new(AppId::new("a").unwrap()).connect_timeout(connect);
            let waits = Waits::new(&config.ack_timeout(ack).response_timeout(response));
            [waits.address, waits.credential, waits.headers].map(|it| it.as_secs())
        };
        let [short, usual, long] = [1, 10, 60].map(Duration::from_secs);
        assert_eq!(seconds([short; 3]), [4, 10, 10]);
        assert_eq!(seconds([usual; 3]), [4, 10, 10]);
        assert_eq!(seconds([long; 3]), [24, 60, 60]);
        assert_eq!(seconds([long, usual, long]), [4, 10, 10]);
        assert_eq!(seconds([long, long, usual]), [24, 60, 10]);
        assert_eq!(seconds([usual, long, long]), [4, 10, 60]);
        assert_eq!(seconds([Duration::MAX; 3]), [4, 10, 10]);
    }
}
