//! Keepalive ACKs, for an app that sends only what earns no ACK: notifies and ACKs (specification, 4.8.4).

use std::time::{Duration, Instant};

use nacp_proto::MessageId;

use super::Liveness;
use crate::out;
use crate::peer::TRANSFER_PAUSE;

/// The parent id of an ACK that settles nothing. Unlike a receipt, it counts only as a message of its sender.
pub(crate) const KEEPALIVE: MessageId = MessageId::sequenced(out::NO_PLACE, 3);

/// A time in which the app's messages have arrived, and none of ours has left.
#[derive(Debug, Clone, Copy)]
pub(super) struct Silence {
    since: Instant,
    /// How many messages the link had submitted by then.
    submitted: u64,
}

impl Liveness {
    /// A message has arrived whose ACK shows the app that its queue moves.
    #[inline]
    pub(crate) const fn handle_reliable(&mut self) {
        self.silence = None;
    }

    /// Handles any other message, and returns whether it is due a keepalive ACK. Those that are further apart than `ack_timeout` form
    /// no queue, and cost none.
    #[inline]
    pub(crate) fn is_keepalive_due(
        &mut self,
        submitted: u64,
        ack_timeout: Duration,
        now: Instant,
    ) -> bool {
        let begun = Silence {
            since: now,
            submitted,
        };
        let silence = self
            .silence
            .filter(|it| it.submitted == submitted)
            .unwrap_or(begun);
        let waited = now.saturating_duration_since(silence.since);
        let is_long = waited >= TRANSFER_PAUSE.min(ack_timeout / 4);
        self.silence = Some(if is_long { begun } else { silence });
        is_long && waited < ack_timeout
    }
}
