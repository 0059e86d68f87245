//! Submission to the transport, acceptance, and rewinding after a disconnect (specification, section 5).

use std::time::{Duration, Instant};

use nacp_proto::{Encoded, MessageType};
use nacp_queue::{Load, Part, Place, Rank};

use super::encoding::warn_too_large;
use super::{Evidence, Outbound, RelayedSignal};
use crate::OverflowPolicy;
use crate::link::context::Context;
use crate::out::Out;
use crate::peer::{Peer, Submitter};
use crate::record::{Record, Repeat};

/// The most records from the oldest unacknowledged one on. It leaves a quarter of the app's deduplication window of 4096 ids to
/// the control lane.
const MAX_SPAN: usize = 3072;

/// A gateway may lose records, so both the span before a record and the span after it can arrive before its duplicate.
const RELAYED_SPAN: usize = 1024;

/// The span towards a foreign app. The reference implementation remembers `queueMaxCount` ids, 1024 by default, for all its peers
/// together.
const FOREIGN_SPAN: usize = 32;

/// The same for a record that may be handled twice. It must not push the id of an earlier one out of that window.
const FOREIGN_IDEMPOTENT_SPAN: usize = 512;

/// Behind a gateway, each so many unacknowledged bytes get one ACK timeout, because other apps share the route.
const RELAYED_STEP: u64 = 1 << 20;

/// The result of a link's turn at its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Submission {
    /// It has dealt with one record, and may have more.
    Progress,
    /// The connection has no room for the next record.
    NoRoom,
    /// It has nothing to submit now.
    Done,
}

/// What became of a record that the transport has accepted.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Acceptance {
    /// It was submitted to an earlier connection.
    Stale,
    /// It is a notify, which needs no ACK.
    Delivered,
    /// It waits for its ACK until this deadline.
    AckPending(Option<Instant>),
}

impl Outbound {
    /// Returns whether there is a record to submit.
    pub(crate) fn has_work(&self) -> bool {
        self.outbox.load(Part::Backlog).count > 0 || self.released_signal().is_some()
    }

    /// Submits the oldest record that may leave. Fails with its place if it is too large for the present route.
    #[inline]
    pub(crate) fn submit(
        &mut self,
        cx: &Context,
        peer: &mut Peer,
        out: &mut Out,
    ) -> Result<Submission, Place> {
        loop {
            if let Some(signal) = self.released_signal() {
                return Ok(self.submit_released(cx, signal, peer, out));
            }
            let Some(next) = self.outbox.peek() else {
                return Ok(Submission::Done);
            };
            let place = next.place;
            if next.record.is_cancelled {
                self.outbox.remove(place);
                continue;
            }
            let encoded = self.for_route(cx, next.record, out);
            let bytes = encoded.len() as u64;
            if bytes > cx.max_message_bytes() {
                warn_too_large(cx, encoded.len());
                return Err(place);
            }
            if !self.may_submit(cx, next.record, bytes, next.span) {
                return Ok(Submission::Done);
            }
            if !self.has_room_at(cx, peer, bytes) {
                return Ok(Submission::NoRoom);
            }
            let signal = RelayedSignal::of(cx, place, next.record);
            self.outbox.submit();
            match signal.and_then(|signal| self.waiting_signal(signal)) {
                Some(signal) => self.defer_signal(cx, signal, peer, out),
                None => self.hand_over(cx, place, encoded, peer, out),
            }
            return Ok(Submission::Progress);
        }
    }

    /// Sends a signal that has [waited](super::overtaking), unless it has been cancelled meanwhile.
    fn submit_released(
        &mut self,
        cx: &Context,
        (index, place): (usize, Place),
        peer: &mut Peer,
        out: &mut Out,
    ) -> Submission {
        let record = self.outbox.get(place).filter(|it| !it.is_cancelled);
        match record.map(|record| self.for_route(cx, record, out)) {
            Some(encoded) if !self.has_room_at(cx, peer, encoded.len() as u64) => {
                return Submission::NoRoom;
            }
            Some(encoded) => self.hand_over(cx, place, encoded, peer, out),
            None => drop(self.outbox.remove(place)),
        }
        self.waiting_signals.remove(index);
        Submission::Progress
    }

    fn has_room_at(&self, cx: &Context, peer: &Peer, bytes: u64) -> bool {
        let ignores_window = cx.config.is_strict() && self.has_memory(cx);
        ignores_window || peer.has_room_for(bytes)
    }

    /// Returns whether ack-pending, the app's deduplication window and its gateway have room for one more record.
    #[inline]
    fn may_submit(&self, cx: &Context, record: &Record, bytes: u64, span: Load) -> bool {
        let (in_flight, pending) = (self.outbox.in_flight(), self.outbox.ack_pending());
        if self.poison.is_isolating() {
            return in_flight.count + pending.count == 0;
        }
        let unacknowledged = in_flight.bytes.saturating_add(pending.bytes);
        let fits_gateway = record.rank == Rank::Droppable
            || unacknowledged == 0
            || unacknowledged.saturating_add(bytes) <= cx.route_window();
        let fits_window = match cx.config.overflow {
            OverflowPolicy::Strict => true,
            _ if cx.session.is_foreign() && span.count > foreign_span(record) => false,
            // Evicted records do not shorten the span, and its ACKs may never come.
            OverflowPolicy::Evict => span.count <= MAX_SPAN,
            OverflowPolicy::EvictOffline | OverflowPolicy::Wait => {
                let ceiling = cx.state.gateway().map_or(MAX_SPAN, |_| RELAYED_SPAN);
                let most = cx.config.queue_max_count.min(ceiling);
                span.count <= 1 || (span.count <= most && span.bytes <= cx.config.queue_max_bytes)
            }
        };
        fits_gateway && fits_window
    }

    #[inline]
    fn hand_over(
        &mut self,
        cx: &Context,
        place: Place,
        encoded: Encoded,
        peer: &mut Peer,
        out: &mut Out,
    ) {
        let Some(record) = self.outbox.get_mut(place) else {
            return;
        };
        let is_replay = record.submitted_at.replace(out.now()).is_some();
        if record.repeat == Repeat::UnderKey && cx.session.is_foreign() {
            // A foreign app ignores keys.
            record.repeat = Repeat::Never;
        }
        self.confirmation.handle_submitted(record, out.now());
        out.totals.sent(Some(record.message_type));
        if record.message_type == MessageType::Unregister && cx.state.own_peer().is_some() {
            // The app reads nothing after it.
            peer.end_turns(out);
        }
        if is_replay {
            out.totals.replay();
            self.replayed += 1;
        }
        self.submitted += 1;
        out.outbound_encoded(peer.id(), &encoded);
        let submitter = Submitter::Record {
            link: cx.key,
            place,
            connection: self.connection,
        };
        peer.submit(&cx.app, encoded, submitter, out);
    }

    pub(crate) const fn is_current(&self, connection: u32) -> bool {
        connection == self.connection
    }

    /// Moves a record to ack-pending, or settles a notify.
    #[inline]
    pub(crate) fn accept(
        &mut self,
        cx: &Context,
        place: Place,
        connection: u32,
        out: &mut Out,
    ) -> Acceptance {
        if !self.is_current(connection) {
            self.outbox.accepted_before(place);
            return Acceptance::Stale;
        }
        let deadline = out.after(self.ack_timeout(cx, place));
        let Some(notify) = self.outbox.accept(place, deadline) else {
            return Acceptance::AckPending(deadline);
        };
        out.delivered(notify.token);
        Acceptance::Delivered
    }

    #[inline]
    fn ack_timeout(&self, cx: &Context, place: Place) -> Duration {
        let timeout = cx.config.ack_timeout;
        if cx.state.gateway().is_none() {
            return timeout;
        }
        let record = self.outbox.get(place);
        let bytes = record.map_or(0, |record| record.encoded.len() as u64);
        let unacknowledged = self.outbox.ack_pending().bytes.saturating_add(bytes);
        let steps = unacknowledged.div_ceil(RELAYED_STEP).max(1);
        timeout.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX))
    }

    // ---- the end of a connection

    /// Updates the search for a poison message. Returns whether the connection left any record unacknowledged.
    pub(crate) fn end_connection(&mut self) -> bool {
        let counts = (
            self.outbox.in_flight().count,
            self.outbox.ack_pending().count,
        );
        if self.poison.take_excuse() || counts == (0, 0) {
            self.poison.ended_idle();
            return false;
        }
        let first = self.outbox.iter().next().map(|(place, _)| place);
        self.poison.ended_busy(first.filter(|_| counts == (0, 1)));
        true
    }

    pub(crate) const fn excuse_disconnect(&mut self) {
        self.poison.excuse();
    }

    /// Returns the suspect if this evidence makes it a poison message.
    pub(crate) fn blame(&mut self, evidence: Evidence) -> Option<Place> {
        self.poison.strike(evidence)
    }

    /// Returns the ack-pending and in-flight records to the head of the backlog, in order.
    pub(crate) fn rewind(&mut self) {
        self.outbox.set_back();
        self.waiting_signals.clear();
        self.pauses.clear();
        self.connection = self.connection.wrapping_add(1);
    }
}

/// A notify has no id to remember.
fn foreign_span(record: &Record) -> usize {
    match record.is_idempotent() || record.message_type == MessageType::Notify {
        true => FOREIGN_IDEMPOTENT_SPAN,
        false => FOREIGN_SPAN,
    }
}
