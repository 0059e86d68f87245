//! The life of an outgoing message: queued, submitted, accepted, and then acknowledged or failed (specification, sections 5
//! and 6).

use nacp_proto::{Body, MessageId, MessageType, Payload};
use nacp_queue::{Place, Rank};

use super::Link;
use super::outbound::{self, Acceptance, Evidence, Outbound, Outgoing, Submission};
use crate::out::{self, Out};
use crate::peer::{EXPIRY, Peer};
use crate::record::Record;
use crate::report::{MessageReport, Reason};
use crate::{PeerId, Refused, Token, Undelivered};

/// Why a record can never be delivered.
#[derive(Debug, Clone, Copy)]
struct Undeliverable(Undelivered, MessageReport, Reason);

impl Undeliverable {
    const TOO_LARGE: Self = Self(
        Undelivered::TooLarge,
        MessageReport::RouteError,
        Reason::TooLarge,
    );
    const SEND_FAILED: Self = Self(
        Undelivered::SendFailed,
        MessageReport::RouteError,
        Reason::SendFailed,
    );
    const POISONED: Self = Self(
        Undelivered::Poisoned,
        MessageReport::BacklogWarning,
        Reason::Poisoned,
    );
}

impl Link {
    /// Encodes a message and appends it to the backlog.
    #[inline]
    pub(super) fn enqueue(
        &mut self,
        body: impl Outgoing,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.flush_events(out);
        match outbound::evicting_rank(&self.cx, rank) {
            None => self.outbound.push(&self.cx, body, rank, token, out),
            Some(rank) => self.enqueue_evicting(body.into_body(), rank, token, out),
        }
    }

    /// Returns the connection to which the link has something to submit.
    pub(crate) fn ready_at(&self) -> Option<PeerId> {
        let is_ready = self.outbound.has_work() || self.cx.session.is_sentinel_due();
        self.peer().filter(|_| is_ready)
    }

    /// Hands the backlog to the transport, or only its oldest record if other links wait for their turn.
    #[inline]
    pub(crate) fn submit(&mut self, peer: &mut Peer, out: &mut Out) -> Submission {
        let cx = &mut self.cx;
        if cx.session.is_sentinel_due() {
            cx.session.send_sentinel(&cx.app, &cx.config, peer, out);
        }
        while self.outbound.has_work() && !self.cx.session.is_in_doubt() {
            match self.outbound.submit(&self.cx, peer, out) {
                Ok(Submission::Progress) if !peer.is_contended() => {}
                Ok(Submission::Done) => break,
                Ok(submission) => return submission,
                Err(place) => self.discard(place, Undeliverable::TOO_LARGE, out),
            }
        }
        if self.cx.session.is_foreign() {
            // The sentinel's timeout may have started.
            self.set_alarm(out);
        }
        Submission::Done
    }

    /// Starts the ACK timeout of a record that the transport has accepted.
    #[inline]
    pub(crate) fn accepted(&mut self, place: Place, connection: u32, out: &mut Out) {
        if self.is_leaving() {
            self.note_flushed(place, out.now());
        }
        match self.outbound.accept(&self.cx, place, connection, out) {
            Acceptance::Stale => {}
            // Only the deadline is new, which needs no full update.
            Acceptance::AckPending(deadline) if out.has_fast_path() && !self.waits_for_room() => {
                out.timers.set(&mut self.alarm, deadline);
            }
            Acceptance::AckPending(_) | Acceptance::Delivered => {
                self.outbound.cap_ack_pending(&self.cx, out);
                out.touch(self.cx.key);
            }
        }
    }

    fn waits_for_room(&self) -> bool {
        self.outbound.has_waiting_sender() || self.inbound.next_progress().is_some()
    }

    /// Returns `false` if nothing waited for the ACK.
    #[inline]
    pub(crate) fn handle_ack(&mut self, id: &MessageId, out: &mut Out) -> bool {
        if out::is_aside(id) {
            if *id == EXPIRY && self.own_peer().is_some() {
                self.excuse_disconnect();
            }
            self.liveness.handle_ack(id);
            return true;
        }
        let Some(record) = self.outbound.acknowledge(&self.cx, id, out) else {
            return self.liveness.marker_arrived(&self.cx, id, out);
        };
        self.outbound.confirm(&record);
        if record.repeats_notice {
            self.notify_abandoned(id, out);
        }
        true
    }

    // ---- undeliverable messages

    /// Fails a record that the transport can never send.
    pub(crate) fn send_failed(&mut self, place: Place, connection: u32, out: &mut Out) {
        if self.outbound.is_current(connection) {
            self.discard(place, Undeliverable::SEND_FAILED, out);
            out.touch(self.cx.key);
        }
    }

    /// Notes that the connection is about to end for a reason that no message has caused.
    pub(crate) const fn excuse_disconnect(&mut self) {
        self.outbound.excuse_disconnect();
    }

    /// Counts evidence against a suspected poison message, and fails it once there is enough.
    pub(super) fn blame(&mut self, evidence: Evidence, out: &mut Out) {
        if let Some(place) = self.outbound.blame(evidence) {
            self.discard(place, Undeliverable::POISONED, out);
        }
    }

    fn discard(&mut self, place: Place, why: Undeliverable, out: &mut Out) {
        let Some(record) = self.outbound.remove_at(place) else {
            return;
        };
        let Undeliverable(reason, report, reported) = why;
        out.report_encoded(report, &record.encoded, reported);
        let is_response = record.message_type == MessageType::Response;
        let message = is_response.then(|| out::read(&record.encoded)).flatten();
        self.calls.fail(&self.cx, record, reason, out);
        if let Some(Body::Response(response)) = message.map(|message| message.body) {
            let text = match reason == Undelivered::TooLarge {
                true => self.describe_too_large(response.payload.len()),
                false => format!("the answer was not delivered: {reason}"),
            };
            self.replace_response(response, &text, out);
        }
    }

    // ---- eviction

    fn enqueue_evicting(
        &mut self,
        body: Body,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        if rank == Rank::Usual && !self.outbound.has_memory(&self.cx) {
            // It replaces as many bytes, even if other links continue to hold their payloads.
            let bytes = body.payload().map_or(0, Payload::len) as u64;
            self.evict_oldest(bytes, |outbound, _| outbound.shared_cost(), out);
        }
        let record = self.outbound.encode(&self.cx, body, rank, token, out)?;
        self.push_evicting(record, out)
    }

    /// Queues an unregister with a payload. Only the strict policy counts it against the caps.
    pub(super) fn enqueue_unregister(
        &mut self,
        payload: &Payload,
        out: &mut Out,
    ) -> Option<MessageId> {
        let evicting = outbound::evicting_rank(&self.cx, Rank::Exempt);
        let rank = evicting.unwrap_or(Rank::Exempt);
        let encoded = self
            .outbound
            .encode(&self.cx, Body::Unregister, rank, None, out);
        let mut record = encoded.ok()?;
        let message = out.message(record.id.clone(), &self.cx.app, Body::Unregister);
        record.encoded = message.encode_with_payload(payload);
        match evicting {
            Some(_) => self.push_evicting(record, out).ok(),
            None => self.outbound.force_push(record).then_some(message.id),
        }
    }

    fn push_evicting(&mut self, record: Record, out: &mut Out) -> Result<MessageId, Refused> {
        let id = record.id.clone();
        for record in self.outbound.push_evicting(record, out)? {
            self.evicted(outbound::cap_reason(&record), record, out);
        }
        out.touch(self.cx.key);
        Ok(id)
    }

    /// Applies the caps to what a disconnect has returned to the backlog.
    pub(super) fn enforce_caps(&mut self, out: &mut Out) {
        while let Some(record) = self.outbound.evict_excess(&self.cx) {
            self.evicted(outbound::cap_reason(&record), record, out);
        }
    }

    /// Evicts the oldest queued notifies until `bytes` of memory are free or none is left.
    pub(crate) fn evict_notifies(&mut self, bytes: u64, out: &mut Out) {
        let before = self.outbound.own_cost() + out.sharing.used();
        for place in self.outbound.queued_notifies() {
            if before.saturating_sub(self.outbound.own_cost() + out.sharing.used()) >= bytes {
                break;
            }
            if let Some(record) = self.outbound.remove_at(place) {
                self.evicted(Reason::MemoryMax, record, out);
            }
            out.touch(self.cx.key);
        }
        self.charge();
    }

    /// Evicts the oldest queued messages until `bytes` of memory are free. Returns `false` if there are too few.
    pub(crate) fn evict(&mut self, bytes: u64, out: &mut Out) -> bool {
        self.evict_oldest(bytes, |_, out| out.sharing.used(), out)
    }

    /// `shared` measures the payloads that are not charged to this link.
    fn evict_oldest(
        &mut self,
        bytes: u64,
        shared: fn(&Outbound, &Out) -> u64,
        out: &mut Out,
    ) -> bool {
        self.charge();
        out.touch(self.cx.key);
        let used = |link: &Self, out: &Out| link.cx.memory.charged() + shared(&link.outbound, out);
        let before = used(self, out);
        while before.saturating_sub(used(self, out)) < bytes {
            let Some(record) = self.outbound.evict() else {
                return false;
            };
            self.evicted(Reason::MemoryMax, record, out);
            self.charge();
        }
        true
    }

    fn evicted(&mut self, reason: Reason, record: Record, out: &mut Out) {
        out.report_encoded(MessageReport::BacklogWarning, &record.encoded, reason);
        self.inbound.retain_evicted_progress(&record);
        self.calls.fail(&self.cx, record, Undelivered::Evicted, out);
    }
}
