//! The choice between the compact and the map envelope (specification, section 3.3).

use nacp_proto::{Body, Compact, Encoded, Message, MessageId, MessageType};
use nacp_queue::Part;

use crate::link::Link;
use crate::out::{self, Out};
use crate::peer::{MAX_JOINED_ACKS, MAX_OVERTAKEN, PATIENCE};
use crate::record::Record;
use crate::{Config, OverflowPolicy};

/// Bounds what a link queues before its memory is accounted for.
const MAX_DEFERRED_BYTES: u64 = 16 << 10;

/// The first `wire` level at which the ACK of a compact response waits for the next message.
const PATIENT_WIRE: u64 = 4;

/// A response that exceeds the byte cap waits for all earlier ACKs. One above this size takes long anyway.
const MIN_PATIENT_CAP: u64 = 256 << 20;

/// Returns the highest `wire` level whose deferred ACKs a node with this configuration tolerates.
pub(crate) fn fast_wire(config: &Config) -> u64 {
    let is_patient =
        config.ack_timeout >= 10 * PATIENCE && config.queue_max_bytes >= MIN_PATIENT_CAP;
    match config.overflow {
        OverflowPolicy::Evict | OverflowPolicy::Strict => Compact::WIRE - 1,
        OverflowPolicy::EvictOffline | OverflowPolicy::Wait if is_patient => PATIENT_WIRE,
        OverflowPolicy::EvictOffline | OverflowPolicy::Wait => Compact::WIRE,
    }
}

fn is_compact(encoded: &Encoded) -> bool {
    matches!(encoded.pieces(), [bytes] if Compact::matches(bytes))
}

impl Link {
    /// Returns whether the present route carries compact messages.
    pub(crate) fn is_compact(&self, out: &Out) -> bool {
        out.has_fast_path()
            && self.own_peer().is_some()
            && self
                .native()
                .is_some_and(|native| native.wire >= Compact::WIRE)
    }

    /// Returns whether the ACKs of compact responses wait for the next message, in both directions.
    pub(crate) fn is_patient(&self, out: &Out) -> bool {
        self.native()
            .is_some_and(|native| native.wire.min(out.wire) >= PATIENT_WIRE)
    }

    /// Returns whether the app may hold back this record's ACK for long, which then says nothing about the connection.
    pub(super) fn awaits_patiently(&self, record: &Record, out: &Out) -> bool {
        record.message_type == MessageType::Response
            && is_compact(&record.encoded)
            && self.is_patient(out)
    }

    /// Encodes a record. `is_awaited` means that the application waits for its ACK.
    pub(super) fn encode_message(
        &self,
        message: &Message,
        is_awaited: bool,
        out: &mut Out,
    ) -> Encoded {
        let is_signal = matches!(message.body, Body::Signal { .. });
        if self.is_compact(out)
            && (is_signal || (!is_awaited && self.tolerates_deferred_ack()))
            && let Some(compact) = Compact::new(message)
        {
            return out.arena.encode(self.key, &compact);
        }
        message.encode()
    }

    /// Deferred ACKs must not exhaust a small window or the memory. The app defers no more than one ACK message holds.
    fn tolerates_deferred_ack(&self) -> bool {
        self.outbox.len().min(MAX_JOINED_ACKS) < self.config.queue_max_count / 2
            && self
                .outbox
                .bytes()
                .saturating_add(Compact::MAX_PAYLOAD as u64)
                < self.config.queue_max_bytes / 2
            && self.has_memory()
    }

    /// Returns a record's bytes for the present route. The record keeps its own, by which the outbox accounts for it.
    pub(super) fn for_route(&self, record: &Record, out: &Out) -> Encoded {
        let encoded = &record.encoded;
        // All other records wait for the ACK of one that is sent alone.
        let is_urgent = self.suspicion.is_alone() && self.awaits_patiently(record, out);
        if (is_urgent || !self.is_compact(out))
            && is_compact(encoded)
            && let Some(message) = out::read(encoded)
        {
            return message.encode();
        }
        encoded.clone()
    }

    /// Returns the requests that count against `max_requests`, which excludes those whose ACK the app may be deferring.
    pub(super) fn open_requests(&self, out: &Out) -> usize {
        let deferred = if self.is_compact(out) {
            MAX_OVERTAKEN.into()
        } else {
            0
        };
        self.served.counted() + self.outbox.exempt().saturating_sub(deferred)
    }

    pub(crate) fn set_exempt(&mut self, request: &MessageId, is_exempt: bool) {
        self.served.set_exempt(request, is_exempt);
    }

    /// Returns whether the backlog is so short that submitting it can wait for the end of the batch.
    pub(crate) fn may_defer_update(&self) -> bool {
        let backlog = self.outbox.load(Part::Backlog);
        backlog.count < self.config.queue_max_count / 2
            && backlog.bytes < MAX_DEFERRED_BYTES.min(self.config.queue_max_bytes / 2)
    }
}
