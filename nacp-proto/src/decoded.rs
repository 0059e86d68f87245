use crate::{AppId, Body, Message, MessageId, MessageType, RequestKind, Text};

/// The fields common to all message types.
#[derive(Debug, Clone, PartialEq)]
pub struct Envelope {
    /// The message's own id.
    pub id: MessageId,
    /// The sender.
    pub from: AppId,
    /// The destination.
    pub to: AppId,
    /// Milliseconds since 1970.
    pub time: Option<f64>,
}

/// A borrowed [`Envelope`].
#[derive(Debug, Clone, Copy, PartialEq)]
#[expect(clippy::exhaustive_structs, reason = "the fields of every message")]
pub struct EnvelopeRef<'a> {
    /// The message's own id.
    pub id: &'a MessageId,
    /// The sender.
    pub from: &'a AppId,
    /// The destination.
    pub to: &'a AppId,
    /// Milliseconds since 1970.
    pub time: Option<f64>,
}

/// The result of decoding a message that has a valid envelope.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "good, bad, or unknown: there is no fourth"
)]
pub enum Decoded {
    /// A valid message.
    Message(Message),
    /// A known type with a bad meta or payload, or with one beyond a limit.
    Malformed(Malformed),
    /// A type that this version does not know.
    Unknown {
        /// The envelope.
        envelope: Envelope,
        /// The type as it was written.
        type_name: Text,
    },
}

/// A message whose meta or payload does not fit its type, or exceeds a limit.
#[derive(Debug, Clone, PartialEq)]
pub struct Malformed {
    /// The envelope.
    pub envelope: Envelope,
    /// The type whose rules were broken.
    pub message_type: MessageType,
    /// `true` for a subscribe without a usable name.
    pub bad_target_sub_name: bool,
    /// The message that it refers to, if its meta names one.
    pub parent_id: Option<MessageId>,
    /// The kind of a request or its response, if its meta names one.
    pub kind: Option<RequestKind>,
    /// The limit that its payload exceeds, if that is the fault.
    pub excess: Option<Excess>,
}

/// A limit that a foreign peer cannot know of (specification, 3.2.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "the specification has these two")]
pub enum Excess {
    /// The message nests more than 128 levels deep.
    Depth,
    /// The message is larger than the receiver accepts.
    Size,
}

impl Decoded {
    /// Returns the envelope, which every variant has.
    #[inline]
    pub const fn envelope(&self) -> EnvelopeRef<'_> {
        match self {
            Self::Message(Message {
                id, from, to, time, ..
            })
            | Self::Malformed(Malformed {
                envelope: Envelope { id, from, to, time },
                ..
            })
            | Self::Unknown {
                envelope: Envelope { id, from, to, time },
                ..
            } => EnvelopeRef {
                id,
                from,
                to,
                time: *time,
            },
        }
    }

    /// Returns the message type, or `None` if it is unknown.
    #[inline]
    pub const fn message_type(&self) -> Option<MessageType> {
        match self {
            Self::Message(message) => Some(message.message_type()),
            Self::Malformed(malformed) => Some(malformed.message_type),
            Self::Unknown { .. } => None,
        }
    }

    /// Returns the body if the message is valid.
    #[inline]
    pub const fn body(&self) -> Option<&Body> {
        match self {
            Self::Message(message) => Some(&message.body),
            Self::Malformed(_) | Self::Unknown { .. } => None,
        }
    }

    /// Returns the message if it is valid.
    pub fn into_message(self) -> Option<Message> {
        match self {
            Self::Message(message) => Some(message),
            Self::Malformed(_) | Self::Unknown { .. } => None,
        }
    }
}
