//! Generates ids, and builds and encodes messages.

use nacp_proto::{AppId, Body, Compact, Encoded, Instance, LinkId, Message, MessageId, Payload};
use nacp_queue::Place;
use rand_chacha::rand_core::Rng as _;

use super::Out;

/// The sequence number in the ids of messages outside an outbox, whose ACKs are ignored.
pub(crate) const NO_PLACE: u64 = (1 << MessageId::SEQUENCE_BITS) - 1;

impl Out {
    /// Generates a record's id. It encodes the position, so an ACK finds the record without hashing.
    #[inline]
    pub(crate) fn id_at(&mut self, place: Place) -> MessageId {
        MessageId::sequenced(place.to_bits(), self.random.next_u64())
    }

    /// Generates an id for a message that no outbox holds.
    pub(crate) fn id(&mut self) -> MessageId {
        MessageId::sequenced(NO_PLACE, self.random.next_u64())
    }

    pub(crate) fn instance(&mut self) -> Instance {
        Instance(self.random_bytes())
    }

    pub(crate) fn link_id(&mut self) -> LinkId {
        LinkId(self.random_bytes())
    }

    fn random_bytes(&mut self) -> [u8; 16] {
        let mut bytes = [0; 16];
        self.random.fill_bytes(&mut bytes);
        bytes
    }

    #[inline]
    pub(crate) fn message(&self, id: MessageId, to: &AppId, body: Body) -> Message {
        self.message_from(id, (&self.app, to), body)
    }

    #[inline]
    pub(crate) fn message_from(
        &self,
        id: MessageId,
        (from, to): (&AppId, &AppId),
        body: Body,
    ) -> Message {
        Message {
            id,
            from: from.clone(),
            to: to.clone(),
            time: Some(self.unix_ms),
            body,
        }
    }

    pub(crate) const fn unix_ms(&self) -> f64 {
        self.unix_ms
    }

    pub(crate) fn heartbeat(&self) -> Payload {
        self.heartbeat.clone()
    }

    /// Encodes a small message.
    pub(crate) fn encode(&mut self, message: &Message) -> Encoded {
        message.encode_into(&mut self.control);
        self.control.split().freeze().into()
    }

    pub(crate) fn encode_compact(&mut self, message: &Compact<'_>) -> Encoded {
        self.control.reserve(message.encoded_len());
        message.encode_into(&mut self.control);
        self.control.split().freeze().into()
    }
}

/// Returns whether this is the id of a message that no outbox holds.
pub(crate) const fn is_aside(id: &MessageId) -> bool {
    matches!(id.sequence(), Some(NO_PLACE))
}

/// Decodes one of our own messages.
#[cold]
pub(crate) fn read(encoded: &Encoded) -> Option<Message> {
    Message::decode(&encoded.to_bytes()).ok()?.into_message()
}
