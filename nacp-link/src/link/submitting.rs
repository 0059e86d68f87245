//! Submission to the transport, and rewinding after a disconnect (specification, section 5).

use std::time::Duration;

use nacp_proto::Encoded;
use nacp_queue::{Place, Rank};

use crate::link::Link;
use crate::link::settling::Taken;
use crate::out::Out;
use crate::peer::{Peer, Submitter};
use crate::report::{MessageReport, Reason};
use crate::{OverflowPolicy, PeerId, Undelivered};

/// What the other side must remember to know every repeat, well within its window of 4096 ids.
const MAX_SPAN: usize = 1024;

/// The span towards a foreign app. The reference implementation remembers `queueMaxCount` ids, 1024 by default, for all its peers
/// together.
const FOREIGN_SPAN: usize = 32;

/// Behind a gateway: bytes that may be un-ACKed, or one larger message. The gateway keeps none of them
/// for an app that does not read.
const RELAYED_WINDOW: u64 = 4 << 20;

/// Behind a gateway the ACK limit counts once for each so many bytes, which share the way with others.
const RELAYED_STEP: u64 = 1 << 20;

/// What became of a link's turn to submit a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It has sent, and may have more.
    Sent,
    /// Its peer has no room for the next message.
    NoRoom,
    /// It has nothing to send now.
    Done,
}

impl Link {
    /// The peer at which it wants a turn.
    pub(crate) fn wants_turn(&self) -> Option<PeerId> {
        let has_something = self.outbox.peek().is_some() || self.wants_sentinel();
        self.peer().filter(|_| has_something)
    }

    /// Its turn to hand one record to the transport.
    pub(crate) fn submit(&mut self, peer: &mut Peer, out: &mut Out) -> Turn {
        self.say_sentinel(peer, out);
        while let Some(next) = self.outbox.peek().filter(|_| !self.sentinel.holds_back()) {
            let encoded = self.for_route(next.record, out);
            let (place, bytes) = (next.place, encoded.len() as u64);
            if next.record.is_given_up {
                drop(self.outbox.remove(place));
                continue;
            }
            if bytes > self.max_message_bytes() {
                self.take_out(place, Taken::TooLarge, out);
                continue;
            }
            if !self.may_submit(next.record.rank, bytes, next.span.count, next.span.bytes) {
                return Turn::Done;
            }
            let ignores_window = self.config.is_strict() && self.has_memory();
            if !ignores_window && !peer.has_room_for(bytes, &self.config.legacy) {
                return Turn::NoRoom;
            }
            self.hand_over(place, encoded, peer, out);
            return Turn::Sent;
        }
        Turn::Done
    }

    /// Whether ack-pending, the other side's memory and the gateway on the way take one more.
    fn may_submit(&self, rank: Rank, bytes: u64, span: usize, span_bytes: u64) -> bool {
        let (in_flight, pending) = (self.outbox.in_flight(), self.outbox.ack_pending());
        let out = in_flight.count + pending.count;
        if self.suspicion.is_alone() {
            return out == 0;
        }
        let un_acked = in_flight.bytes.saturating_add(pending.bytes);
        let relayed = rank == Rank::Droppable
            || self.gateway().is_none()
            || un_acked == 0
            || un_acked.saturating_add(bytes) <= RELAYED_WINDOW;
        let remembered = match self.config.overflow {
            OverflowPolicy::Strict => true,
            _ if self.is_foreign() && span > FOREIGN_SPAN => false,
            // Evicted records do not shorten the span, and its ACKs may never come.
            OverflowPolicy::Evict => span <= 3 * MAX_SPAN,
            OverflowPolicy::EvictOffline | OverflowPolicy::Wait => {
                let most = self.config.queue_max_count.min(MAX_SPAN);
                span <= 1 || (span <= most && span_bytes <= self.config.queue_max_bytes)
            }
        };
        relayed && remembered
    }

    fn hand_over(&mut self, place: Place, encoded: Encoded, peer: &mut Peer, out: &mut Out) {
        self.outbox.submit();
        let Some(record) = self.outbox.get_mut(place) else {
            return;
        };
        let is_replay = record.went_out.replace(out.now()).is_some();
        out.totals.sent(Some(record.message_type));
        if is_replay {
            out.totals.replay();
            self.replayed += 1;
        }
        self.messages_out += 1;
        out.outbound_encoded(peer.id(), &encoded);
        let (link, connection) = (self.key, self.connection);
        peer.submit(
            encoded,
            Submitter::Record {
                link,
                place,
                connection,
            },
            out,
        );
    }

    /// The transport has accepted a record that was handed to it on this connection.
    pub(crate) fn accepted(&mut self, place: Place, connection: u32, out: &mut Out) {
        if connection != self.connection {
            return self.outbox.accepted_before(place);
        }
        let bytes = self
            .outbox
            .get(place)
            .map_or(0, |record| record.encoded.len() as u64);
        let deadline = out.after(self.ack_limit(bytes));
        if let Some(notify) = self.outbox.accept(place, deadline) {
            out.delivered(notify.token);
        } else if out.has_fast_path() && !self.waits_for_room() {
            // The record stays, so only its deadline is new.
            return out.timers.set(&mut self.alarm, deadline);
        }
        if self.config.overflow == OverflowPolicy::Evict || self.config.is_strict() {
            while let Some(record) = self.outbox.evict_pending() {
                let reason = Reason::PendingOverflow;
                out.report_encoded(MessageReport::AckWarning, &record.encoded, reason);
                // Its call waits on.
                out.undelivered(record.token, Undelivered::Evicted);
            }
        }
        out.touch(self.key);
    }

    fn ack_limit(&self, bytes: u64) -> Duration {
        let limit = self.config.ack_timeout;
        if self.gateway().is_none() {
            return limit;
        }
        let un_acked = self.outbox.ack_pending().bytes.saturating_add(bytes);
        let steps = un_acked.div_ceil(RELAYED_STEP).max(1);
        limit.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX))
    }

    /// The transport can never send it.
    pub(crate) fn send_failed(&mut self, place: Place, connection: u32, out: &mut Out) {
        if connection == self.connection {
            self.take_out(place, Taken::SendFailed, out);
            out.touch(self.key);
        }
    }

    /// The connection is over. `strikes`: what that says against a message that was out alone.
    pub(super) fn set_back(&mut self, strikes: Option<u8>, out: &mut Out) {
        self.send_joined(out);
        let (in_flight, pending) = (self.outbox.in_flight(), self.outbox.ack_pending());
        if in_flight.count + pending.count > 0 {
            let first = self.outbox.iter().next().map(|(place, _)| place);
            let is_alone = in_flight.count == 0 && pending.count == 1;
            self.suspicion.connection_ended(first.filter(|_| is_alone));
            self.strike(strikes, out);
        } else {
            self.suspicion.nothing_was_out();
        }
        self.outbox.set_back();
        self.connection = self.connection.wrapping_add(1);
        self.sentinel.reset();
    }

    pub(super) fn strike(&mut self, strikes: Option<u8>, out: &mut Out) {
        let poisoned = strikes.and_then(|strikes| match self.config.legacy.poison_limit {
            Some(limit) => self.suspicion.count_disconnect(limit),
            None => self.suspicion.strike(strikes),
        });
        if let Some(place) = poisoned {
            self.take_out(place, Taken::Poisoned, out);
        }
    }
}
