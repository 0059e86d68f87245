//! Whether the app has received its events (specification, 12.6). They have no ACKs, but that of a later message confirms them.

use std::time::Instant;

use nacp_proto::{Body, MessageType};

use super::{Outbound, Outgoing as _};
use crate::link::context::Context;
use crate::record::Record;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    /// Every event that has been submitted is confirmed.
    #[default]
    Current,
    /// An event was last submitted at this time.
    Awaited(Instant),
    /// The last events may have been lost in an outage. No ACK confirms them, and only another event shows the app the gap.
    Interrupted,
    /// Another app's event has been relayed. Only the unregister is sure to follow it.
    Relayed,
    /// The app has our unregister, which nothing follows.
    Flushed { is_interrupted: bool },
}

impl Confirmation {
    pub(super) fn handle_submitted(&mut self, record: &Record, now: Instant) {
        if record.events > 0 && *self != Self::Relayed {
            *self = Self::Awaited(now);
        }
    }
}

impl Outbound {
    pub(crate) fn handle_relayed(&mut self, body: &Body) {
        if body.events() > 0 {
            self.confirmation = Confirmation::Relayed;
        }
    }

    /// Notes that the app has received a record, and so everything that was submitted before it.
    #[inline]
    pub(crate) fn confirm(&mut self, record: &Record) {
        if record.message_type == MessageType::Unregister {
            let is_interrupted = self.missed_in_outage();
            self.confirmation = Confirmation::Flushed { is_interrupted };
        } else if let Confirmation::Awaited(last) = self.confirmation
            && record.submitted_at > Some(last)
        {
            self.confirmation = Confirmation::Current;
        }
    }

    /// Notes that the route was found dead at `since`. A heartbeat would have found that sooner if it had lost older events.
    pub(crate) fn handle_outage(&mut self, cx: &Context, since: Instant) {
        let timeouts = cx.config.ack_timeout.saturating_mul(2);
        let window = cx
            .config
            .heartbeat_interval_or_default()
            .saturating_add(timeouts);
        if let Confirmation::Awaited(last) = self.confirmation
            && since.saturating_duration_since(last) <= window
        {
            self.confirmation = Confirmation::Interrupted;
        }
    }

    /// The subscriptions have ended with the app's session, which it knows.
    pub(crate) fn forget_outage(&mut self) {
        if self.confirmation == Confirmation::Interrupted {
            self.confirmation = Confirmation::Current;
        }
    }

    const fn missed_in_outage(&self) -> bool {
        matches!(
            self.confirmation,
            Confirmation::Interrupted
                | Confirmation::Flushed {
                    is_interrupted: true
                }
        )
    }

    pub(crate) const fn is_flushed(&self) -> bool {
        matches!(self.confirmation, Confirmation::Flushed { .. })
    }

    /// If the app may have missed events, returns how many of them no transport has accepted.
    pub(crate) fn missed_events(&self) -> Option<u64> {
        let queued = self.records().map(|it| u64::from(it.events)).sum();
        match self.confirmation {
            Confirmation::Current => (queued > 0).then_some(queued),
            Confirmation::Awaited(_) | Confirmation::Interrupted | Confirmation::Relayed => {
                Some(queued)
            }
            Confirmation::Flushed { is_interrupted } => is_interrupted.then_some(queued),
        }
    }
}
