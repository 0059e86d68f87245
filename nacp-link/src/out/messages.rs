//! Generates ids, and builds and encodes messages.

use nacp_proto::{AppId, Body, Compact, Encoded, Instance, LinkId, Message, MessageId, Payload};
use nacp_queue::Place;
use rand_chacha::rand_core::Rng as _;

use super::Out;

/// The sequence number in the ids of messages outside an outbox, whose ACKs are ignored.
pub(crate) const NO_PLACE: u64 = (1 << MessageId::SEQUENCE_BITS) - 1;

/// The bits of an id that show which instance has sent an ACK or a response (specification, 9.2.14).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tag(u32);

impl Tag {
    pub(crate) const fn of(Instance([a, b, c, d, ..]): Instance) -> Self {
        Self(u32::from_be_bytes([a, b, c, d]))
    }

    pub(crate) fn is_in(self, id: &MessageId) -> bool {
        id.uuid_bytes()
            .is_some_and(|it| it.ends_with(&self.0.to_be_bytes()))
    }
}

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

    /// Generates the id of an ACK or a response, which ends with the node's [`Tag`].
    #[inline]
    pub(crate) fn tagged_id(&mut self, sequence: u64) -> MessageId {
        let random = self.random.next_u64() & !u64::from(u32::MAX);
        MessageId::sequenced(sequence, random | u64::from(self.tag.0))
    }

    /// Generates the node's instance, once.
    pub(crate) fn begin_instance(&mut self) -> Instance {
        let instance = Instance(self.random_bytes());
        self.tag = Tag::of(instance);
        instance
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
        self.message_from(id, (self.own_id_at(to), to), body)
    }

    #[inline]
    pub(super) fn own_id_at(&self, app: &AppId) -> &AppId {
        crate::alias::id_at(&self.app, self.alias.as_ref(), app)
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

    /// Builds an introduction. Its `t` exceeds that of the last one, which may take a slower gateway (specification, 9.2.5).
    pub(crate) fn introduction(&mut self, to: &AppId, body: Body) -> Message {
        self.introduced_at = self.unix_ms.max(self.introduced_at + 1.0);
        let id = self.id();
        Message {
            time: Some(self.introduced_at),
            ..self.message(id, to, body)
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
pub(crate) fn read(encoded: &Encoded) -> Option<Message> {
    Message::decode(&encoded.to_bytes()).ok()?.into_message()
}
