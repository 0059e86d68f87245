use std::time::Instant;

use nacp_proto::{Encoded, MessageId};

/// Detects the restart of a foreign app, which sends no `link` id (specification, section 11).
///
/// The node subscribes to an unused name. After a reconnect it unsubscribes before sending anything
/// else, and the response shows whether the app kept its session.
///
/// Behind a gateway it is also renewed with each heartbeat: `Held`, `Due`, `Asked`, `Verifying`, `Held`. The new
/// subscription is made before the old one is checked, so that no restart falls between the two.
#[derive(Debug, Default)]
pub(crate) enum Sentinel {
    /// The app is native, or has none yet.
    #[default]
    None,
    /// Subscribed, and not answered.
    Asked(Box<Renewal>),
    /// The app has it.
    Held(MessageId),
    /// The app has come back and is asked for it.
    Checking(Box<Check>),
    /// The app has it, and a successor must be subscribed.
    Due(MessageId),
    /// A periodic check, which does not hold back other traffic.
    Verifying(Box<Check>),
}

/// A subscribe that awaits its response.
#[derive(Debug)]
pub(crate) struct Renewal {
    pub(crate) id: MessageId,
    /// The sentinel to check once this one is in place.
    pub(crate) previous: Option<MessageId>,
    /// When the subscribe counts as lost.
    pub(crate) limit: Option<Instant>,
}

/// The same question until it is answered: another one would find the subscription ended.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) id: MessageId,
    pub(crate) encoded: Encoded,
    /// When the app counts as having forgotten us; `None` while it is offline.
    pub(crate) limit: Option<Instant>,
    /// The sentinel that takes over if the check succeeds.
    pub(crate) successor: Option<MessageId>,
}

impl Sentinel {
    /// Nothing else goes out while the app is asked.
    pub(crate) const fn holds_back(&self) -> bool {
        matches!(self, Self::Checking(_))
    }

    pub(crate) fn check(&self) -> Option<&Check> {
        match self {
            Self::Checking(check) | Self::Verifying(check) => Some(check),
            Self::None | Self::Asked(_) | Self::Held(_) | Self::Due(_) => None,
        }
    }

    /// Returns when silence counts as a lost session. Silence during a periodic check may only mean that the app is offline.
    pub(crate) fn limit(&self) -> Option<Instant> {
        self.check().filter(|_| self.holds_back())?.limit
    }

    /// Abandons an unanswered subscribe, and prepares an unanswered check to be sent again.
    pub(crate) fn reset(&mut self) {
        *self = match std::mem::take(self) {
            Self::None => Self::None,
            Self::Asked(asked) => asked.previous.map_or(Self::None, Self::Held),
            Self::Held(id) | Self::Due(id) => Self::Held(id),
            Self::Checking(mut check) | Self::Verifying(mut check) => {
                check.limit = None;
                Self::Checking(check)
            }
        };
    }

    /// Starts a periodic check, or retries the step whose response is overdue.
    pub(crate) fn renew(&mut self, now: Instant) {
        let limit = match self {
            Self::Asked(asked) => asked.limit,
            Self::Verifying(check) => check.limit,
            Self::None | Self::Held(_) | Self::Due(_) | Self::Checking(_) => None,
        };
        if limit.is_some_and(|limit| limit <= now) {
            self.reset();
        }
        if let Self::Held(id) = self {
            *self = Self::Due(id.clone());
        }
    }
}
