//! Encodes each message once, in the compact or the map envelope (specification, section 3.3).

use nacp_proto::{Body, Compact, Encoded, Message, MessageType};
use nacp_queue::Rank;

use super::Outbound;
use crate::link::context::Context;
use crate::out::{self, Out};
use crate::peer::MAX_JOINED_ACKS;
use crate::record::Record;
use crate::report::Reason;
use crate::sharing::MIN_SHARED;
use crate::{Token, Undelivered};

impl Outbound {
    /// Builds the record for the next position of the outbox.
    #[inline]
    pub(crate) fn encode(
        &mut self,
        cx: &Context,
        body: Body,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<Record, Undelivered> {
        let id = out.id_at(self.outbox.next_place());
        let message = out.message(id.clone(), &cx.app, body);
        let encoded = self.encode_message(cx, &message, token.is_some(), out);
        let len = encoded.len();
        if len as u64 > cx.max_message_bytes() {
            out.route_error(&message, Reason::TooLarge);
            return Err(Undelivered::TooLarge);
        }
        let share =
            (len >= MIN_SHARED).then(|| out.sharing.share(cx.key, &encoded, &mut self.shared));
        Ok(Record {
            _share: share.flatten(),
            id,
            message_type: message.message_type(),
            rank,
            encoded,
            token,
            epoch: cx.session.epoch(),
            submitted_at: None,
            is_cancelled: false,
            is_at_most_once: false,
        })
    }

    /// `is_awaited` means that the application waits for the message's ACK.
    fn encode_message(
        &self,
        cx: &Context,
        message: &Message,
        is_awaited: bool,
        out: &mut Out,
    ) -> Encoded {
        let is_signal = matches!(message.body, Body::Signal { .. });
        if cx.is_compact(out)
            && (is_signal || (!is_awaited && self.tolerates_deferred_ack(cx)))
            && let Some(compact) = Compact::new(message)
        {
            return out.arena.encode(cx.key, &compact);
        }
        message.encode()
    }

    /// Deferred ACKs must not exhaust a small window or the memory. The app defers no more than one ACK message holds.
    fn tolerates_deferred_ack(&self, cx: &Context) -> bool {
        let largest = Compact::MAX_PAYLOAD as u64;
        self.outbox.len().min(MAX_JOINED_ACKS) < cx.config.queue_max_count / 2
            && self.outbox.bytes().saturating_add(largest) < cx.config.queue_max_bytes / 2
            && self.has_memory(cx)
    }

    /// Returns a record's bytes for the present route. The record keeps its own, by which the outbox accounts for it.
    pub(super) fn for_route(&self, cx: &Context, record: &Record, out: &Out) -> Encoded {
        let encoded = &record.encoded;
        // All other records wait for the ACK of one that is sent alone.
        let is_urgent = self.poison.is_isolating() && has_patient_ack(cx, record, out);
        if (is_urgent || !cx.is_compact(out))
            && is_compact(encoded)
            && let Some(message) = out::read(encoded)
        {
            return message.encode();
        }
        encoded.clone()
    }
}

/// Returns whether the app may hold back this record's ACK for long, which then says nothing about the connection.
pub(super) fn has_patient_ack(cx: &Context, record: &Record, out: &Out) -> bool {
    record.message_type == MessageType::Response
        && is_compact(&record.encoded)
        && cx.is_patient(out)
}

fn is_compact(encoded: &Encoded) -> bool {
    matches!(encoded.pieces(), [bytes] if Compact::matches(bytes))
}
