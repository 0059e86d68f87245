//! Whether the app has received its events (specification, 12.6). They have no ACKs, but that of a later message confirms them.

use std::time::Instant;

use nacp_proto::{Body, MessageType};

use super::{Outbound, Outgoing as _};
use crate::record::Record;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    /// Every event that has been submitted is confirmed.
    #[default]
    Current,
    /// An event was last submitted at this time.
    Awaited(Instant),
    /// Another app's event has been relayed. Only the unregister is sure to follow it.
    Relayed,
    /// The app has our unregister, which nothing follows.
    Flushed,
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
            self.confirmation = Confirmation::Flushed;
        } else if let Confirmation::Awaited(last) = self.confirmation
            && record.submitted_at > Some(last)
        {
            self.confirmation = Confirmation::Current;
        }
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.confirmation == Confirmation::Flushed
    }

    /// If the app may have missed events, returns how many of them no transport has accepted.
    pub(crate) fn missed_events(&self) -> Option<u64> {
        let queued = self.records().map(|it| u64::from(it.events)).sum();
        match self.confirmation {
            Confirmation::Current => (queued > 0).then_some(queued),
            Confirmation::Awaited(_) | Confirmation::Relayed => Some(queued),
            Confirmation::Flushed => None,
        }
    }
}
