//! Encodes each message once, in the compact or the map envelope (specification, section 3.3).

use nacp_proto::{
    Body, Compact, Encoded, EnvelopeRef, MessageId, MessageType, Payload, RequestKind,
};
use nacp_queue::Rank;

use super::Outbound;
use crate::link::context::Context;
use crate::out::{self, Out};
use crate::peer::MAX_JOINED_ACKS;
use crate::record::{Record, Repeat};
use crate::report::Reason;
use crate::sharing::MIN_SHARED;
use crate::{Request, Token, Undelivered};

/// The content of a message. The compact envelope encodes it from borrowed parts.
pub(crate) trait Outgoing {
    fn message_type(&self) -> MessageType;
    fn payload(&self) -> Option<&Payload>;
    fn compact<'a>(&'a self, envelope: EnvelopeRef<'a>) -> Option<Compact<'a>>;
    fn into_body(self) -> Body;

    /// Returns how many events it carries, without progress updates.
    fn events(&self) -> u16 {
        0
    }
}

impl Outgoing for Body {
    fn message_type(&self) -> MessageType {
        self.message_type()
    }

    fn payload(&self) -> Option<&Payload> {
        self.payload()
    }

    fn compact<'a>(&'a self, envelope: EnvelopeRef<'a>) -> Option<Compact<'a>> {
        Compact::from_parts(envelope, self)
    }

    fn into_body(self) -> Body {
        self
    }

    #[inline]
    fn events(&self) -> u16 {
        if let Self::Notify {
            target_sub_name,
            joined,
            ..
        } = self
            && !target_sub_name.starts_with("nacp:event:")
        {
            return u16::try_from(joined.unwrap_or(1)).unwrap_or(u16::MAX);
        }
        0
    }
}

impl Outgoing for &Request {
    fn message_type(&self) -> MessageType {
        MessageType::Request
    }

    fn payload(&self) -> Option<&Payload> {
        Some(&self.payload)
    }

    #[inline]
    fn compact<'a>(&'a self, envelope: EnvelopeRef<'a>) -> Option<Compact<'a>> {
        if self.kind != RequestKind::Ability || self.key.is_some() || !self.headers.is_empty() {
            return None;
        }
        Compact::request(envelope, &self.target, self.limit_ms(), &self.payload)
    }

    fn into_body(self) -> Body {
        self.to_body()
    }
}

impl Outbound {
    /// Builds the record for the next position of the outbox.
    #[inline]
    pub(crate) fn encode(
        &mut self,
        cx: &Context,
        body: impl Outgoing,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<Record, Undelivered> {
        let (place, message_type) = (self.outbox.next_place(), body.message_type());
        let events = body.events();
        let id = if message_type == MessageType::Response {
            out.tagged_id(place.to_bits())
        } else {
            out.id_at(place)
        };
        // A token means that the application waits for the message's ACK.
        let encoded = if cx.is_compact(out)
            && (message_type == MessageType::Signal
                || (token.is_none() && self.tolerates_deferred_ack(cx)))
            && let Some(compact) = &body.compact(EnvelopeRef {
                id: &id,
                from: cx.config.id_at(&cx.app),
                to: &cx.app,
                time: Some(out.unix_ms()),
            })
            && compact.encoded_len() as u64 <= cx.max_message_bytes()
        {
            out.arena.encode(cx.key, compact)
        } else {
            encode_map(cx, id.clone(), body.into_body(), out)?
        };
        let len = encoded.len();
        let share =
            (len >= MIN_SHARED).then(|| out.sharing.share(cx.key, &encoded, &mut self.shared));
        Ok(Record {
            _share: share.flatten(),
            id,
            message_type,
            rank,
            encoded,
            events,
            token,
            epoch: cx.session.epoch(),
            submitted_at: None,
            is_cancelled: false,
            repeat: Repeat::Always,
            repeats_notice: false,
        })
    }

    /// Deferred ACKs must not exhaust a small window or the memory. The app defers no more than one ACK message holds.
    #[inline]
    fn tolerates_deferred_ack(&self, cx: &Context) -> bool {
        let largest = Compact::MAX_PAYLOAD as u64;
        self.outbox.len().min(MAX_JOINED_ACKS) < cx.config.queue_max_count / 2
            && self.outbox.bytes().saturating_add(largest) < cx.config.queue_max_bytes / 2
            && self.has_memory(cx)
    }

    /// Returns a record's bytes for the present route. The record keeps its own, by which the outbox accounts for it.
    #[inline]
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

/// The map envelope is the longer one, so it also refuses what was too large as a compact message.
fn encode_map(
    cx: &Context,
    id: MessageId,
    body: Body,
    out: &mut Out,
) -> Result<Encoded, Undelivered> {
    let message = out.message(id, &cx.app, body);
    let encoded = message.encode();
    if encoded.len() as u64 > cx.max_message_bytes() {
        warn_too_large(cx, encoded.len());
        out.route_error(&message, Reason::TooLarge);
        return Err(Undelivered::TooLarge);
    }
    Ok(encoded)
}

/// Logs both sizes, which [`Undelivered::TooLarge`] cannot carry.
pub(super) fn warn_too_large(cx: &Context, bytes: usize) {
    let (app, limit) = (&cx.app, cx.max_message_bytes());
    tracing::warn!(%app, bytes, limit, "a message is too large for the app or its gateway");
}

/// Returns whether the app may hold back this record's ACK for long, which then says nothing about the connection.
#[inline]
pub(super) fn has_patient_ack(cx: &Context, record: &Record, out: &Out) -> bool {
    record.message_type == MessageType::Response
        && is_compact(&record.encoded)
        && cx.is_patient(out)
}

fn is_compact(encoded: &Encoded) -> bool {
    matches!(encoded.pieces(), [bytes] if Compact::matches(bytes))
}
