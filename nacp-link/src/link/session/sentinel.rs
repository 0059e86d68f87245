//! Detects the restart of a foreign app, which sends no `link` id (specification, section 11).
//!
//! The node subscribes to an unused name. After a reconnect it unsubscribes before sending anything else, and the response
//! shows whether the app kept its session.
//!
//! Behind a gateway the sentinel is also renewed with each heartbeat: `Held`, `Due`, `Subscribing`, `Verifying`, `Held`. The
//! new subscription is made before the old one is checked, so that no restart falls between the two.

use std::time::{Duration, Instant};

use nacp_proto::{AppId, Body, Encoded, MessageId, Text};

use super::Session;
use crate::Config;
use crate::out::Out;
use crate::peer::Peer;

/// Keeps the deadline of a check representable, because a check without one counts as unsent.
const LONGEST_CHECK: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Debug, Default)]
pub(super) enum Sentinel {
    /// The app is native, or has none yet.
    #[default]
    None,
    Subscribing(Box<Renewal>),
    /// The app has it.
    Held(MessageId),
    /// The app has reconnected. Other traffic waits for this check.
    Checking(Box<Check>),
    /// The app has it, and a successor must be subscribed.
    Due(MessageId),
    /// A periodic check, which does not hold back other traffic.
    Verifying(Box<Check>),
}

/// A subscribe that awaits its response.
#[derive(Debug)]
pub(super) struct Renewal {
    id: MessageId,
    /// The sentinel to check once this one is in place.
    previous: Option<MessageId>,
    /// When the subscribe counts as lost.
    deadline: Option<Instant>,
}

/// An unsubscribe. It is repeated unchanged, because a new one would find the subscription ended.
#[derive(Debug)]
pub(super) struct Check {
    id: MessageId,
    encoded: Encoded,
    /// `None` until it is sent on the present route.
    deadline: Option<Instant>,
    /// The sentinel that takes over if the check succeeds.
    successor: Option<MessageId>,
}

impl Check {
    fn new(
        app: &AppId,
        target_sub_id: MessageId,
        successor: Option<MessageId>,
        out: &mut Out,
    ) -> Box<Self> {
        let (id, body) = (out.id(), Body::Unsubscribe { target_sub_id });
        let encoded = out.message(id.clone(), app, body).encode();
        Box::new(Self {
            id,
            encoded,
            deadline: None,
            successor,
        })
    }
}

impl Sentinel {
    /// Returns the id and deadline of the message that awaits a response.
    fn pending(&self) -> Option<(&MessageId, Option<Instant>)> {
        match self {
            Self::Subscribing(renewal) => Some((&renewal.id, renewal.deadline)),
            Self::Checking(check) | Self::Verifying(check) => Some((&check.id, check.deadline)),
            Self::None | Self::Held(_) | Self::Due(_) => None,
        }
    }
}

impl Session {
    /// Prepares the check that follows a reconnect.
    pub(super) fn begin_check(&mut self, app: &AppId, out: &mut Out) {
        if !self.is_foreign() {
            self.sentinel = Sentinel::None;
        } else if let Sentinel::Held(id) = &self.sentinel {
            self.sentinel = Sentinel::Checking(Check::new(app, id.clone(), None, out));
        }
    }

    /// Starts a periodic check, or retries the step whose response is overdue.
    pub(crate) fn renew_sentinel(&mut self, now: Instant) {
        let deadline = self.sentinel.pending().and_then(|(_, deadline)| deadline);
        if !self.is_in_doubt() && deadline.is_some_and(|at| at <= now) {
            self.reset_sentinel();
        }
        if let Sentinel::Held(id) = &self.sentinel {
            self.sentinel = Sentinel::Due(id.clone());
        }
    }

    /// Abandons an unanswered subscribe, and prepares an unanswered check to be sent again.
    pub(crate) fn reset_sentinel(&mut self) {
        self.sentinel = match std::mem::take(&mut self.sentinel) {
            Sentinel::None => Sentinel::None,
            Sentinel::Subscribing(renewal) => self.fall_back(renewal.previous),
            Sentinel::Held(id) | Sentinel::Due(id) => Sentinel::Held(id),
            Sentinel::Checking(mut check) | Sentinel::Verifying(mut check) => {
                check.deadline = None;
                Sentinel::Checking(check)
            }
        };
    }

    /// Returns the state after a subscribe that has failed.
    fn fall_back(&mut self, previous: Option<MessageId>) -> Sentinel {
        self.has_sentinel_gap |= previous.is_none();
        previous.map_or(Sentinel::None, Sentinel::Held)
    }

    /// Returns whether messages may have reached a process that held no sentinel, so that its restart would go unnoticed.
    pub(crate) fn take_sentinel_gap(&mut self) -> bool {
        std::mem::take(&mut self.has_sentinel_gap)
    }

    /// Returns whether the sentinel has a message to send.
    #[inline]
    pub(crate) const fn is_sentinel_due(&self) -> bool {
        match &self.sentinel {
            Sentinel::None => self.is_foreign(),
            Sentinel::Due(_) => true,
            Sentinel::Checking(check) | Sentinel::Verifying(check) => check.deadline.is_none(),
            Sentinel::Subscribing(_) | Sentinel::Held(_) => false,
        }
    }

    /// Sends the message that is due, ahead of the outbox.
    pub(crate) fn send_sentinel(
        &mut self,
        app: &AppId,
        config: &Config,
        peer: &mut Peer,
        out: &mut Out,
    ) {
        let deadline = out.after(config.response_timeout.min(LONGEST_CHECK));
        let previous = match &mut self.sentinel {
            Sentinel::Checking(check) | Sentinel::Verifying(check) => {
                check.deadline = deadline;
                return peer.send_encoded(app, check.encoded.clone(), out);
            }
            Sentinel::Due(previous) => Some(previous.clone()),
            Sentinel::None | Sentinel::Subscribing(_) | Sentinel::Held(_) => None,
        };
        let target_sub_name = Text::format(format_args!("nacp:sentinel:{}", out.id()));
        let id = peer.send_bulk(app, Body::Subscribe { target_sub_name }, out);
        self.sentinel = Sentinel::Subscribing(Box::new(Renewal {
            id,
            previous,
            deadline,
        }));
    }

    /// Returns whether the sentinel awaits the response to this message.
    #[inline]
    pub(crate) fn is_sentinel(&self, id: &MessageId) -> bool {
        self.sentinel.pending().is_some_and(|(own, _)| own == id)
    }

    /// Handles the response to the subscribe. Returns whether a check of the previous sentinel is now due.
    pub(crate) fn sentinel_subscribed(&mut self, app: &AppId, is_ok: bool, out: &mut Out) -> bool {
        if let Sentinel::Subscribing(renewal) = &mut self.sentinel {
            let id = renewal.id.clone();
            self.sentinel = match (renewal.previous.take(), is_ok) {
                (previous, false) => self.fall_back(previous),
                (Some(previous), true) => {
                    Sentinel::Verifying(Check::new(app, previous, Some(id), out))
                }
                (None, true) => {
                    self.begin_epoch();
                    Sentinel::Held(id)
                }
            };
        }
        self.is_checking()
    }

    /// After a failed check the successor is dropped, because it may belong to the lost session too.
    pub(crate) fn finish_check(&mut self, is_kept: bool) {
        if let Sentinel::Checking(check) | Sentinel::Verifying(check) =
            std::mem::take(&mut self.sentinel)
            && let Some(successor) = check.successor.filter(|_| is_kept)
        {
            self.sentinel = Sentinel::Held(successor);
        }
    }

    pub(crate) const fn is_checking(&self) -> bool {
        matches!(
            self.sentinel,
            Sentinel::Checking(_) | Sentinel::Verifying(_)
        )
    }

    /// Returns whether the outbox must wait for the result of a check.
    pub(crate) const fn is_in_doubt(&self) -> bool {
        matches!(self.sentinel, Sentinel::Checking(_))
    }

    /// Returns when silence counts as a lost session. Silence during a periodic check may only mean that the app is offline.
    #[inline]
    pub(crate) fn sentinel_deadline(&self) -> Option<Instant> {
        let Sentinel::Checking(check) = &self.sentinel else {
            return None;
        };
        check.deadline
    }
}
