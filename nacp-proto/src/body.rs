use std::fmt;

use crate::{AppId, Headers, MessageId, MessageType, Payload, Register, Text};

/// One NACP message (specification, section 3).
#[derive(Debug, Clone, PartialEq)]
pub struct Message {
    /// The message id, which ACKs and responses echo unchanged.
    pub id: MessageId,
    /// The sender.
    pub from: AppId,
    /// The destination. Only a register may use [`AppId::any`].
    pub to: AppId,
    /// The sender's Unix time in milliseconds, if given. Informational only.
    pub time: Option<f64>,
    /// The type-specific content.
    pub body: Body,
}

/// The nine message types with exactly the fields that each may have.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the protocol has these nine types; a tenth is a new protocol version"
)]
pub enum Body {
    /// Binds the sender's app id to the connection.
    Register(Box<Register>),
    /// Announces that the sender is leaving.
    Unregister,
    /// Subscribes to the receiver's events. The message id becomes the subscription id.
    Subscribe {
        /// The pattern to listen for; not empty.
        target_sub_name: Text,
    },
    /// Ends a subscription.
    Unsubscribe {
        /// The subscription's id: the id of the message that made it.
        target_sub_id: MessageId,
    },
    /// Calls an ability, or starts a job; on the wire a job is an event request.
    Request {
        /// Whether the target is an ability or a job.
        kind: RequestKind,
        /// The name of the ability or job.
        target: Option<Text>,
        /// The argument.
        payload: Payload,
        /// Extension fields, sent only to native peers.
        options: Option<Box<RequestOptions>>,
    },
    /// Responds to a register, unregister, subscribe, unsubscribe or request.
    Response(Response),
    /// Sends input or a control command to a job.
    Signal {
        /// The id of the request that started the job.
        parent_id: MessageId,
        /// The signal.
        signal: Signal,
    },
    /// An event for a subscription, or a job's progress update.
    Notify {
        /// The subscription's id, or the id of the request.
        parent_id: MessageId,
        /// The pattern subscribed to.
        target_sub_name: Text,
        /// The name of the matching event.
        hit_sub_name: Text,
        /// The event's value.
        payload: Payload,
        /// The sequence number, from 0; `None` if the peer does not number its notifies.
        seq: Option<u64>,
        /// For a batch, the number of consecutive events in the payload, which is then an array.
        joined: Option<u64>,
    },
    /// Acknowledges reliable messages.
    Ack {
        /// The id of the message acknowledged.
        parent_id: MessageId,
        /// Further acknowledged ids. Only native peers read them.
        more: Vec<MessageId>,
    },
}

/// The two kinds of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_enums, reason = "the wire knows these two")]
pub enum RequestKind {
    /// A job, which can send progress updates before its response.
    #[doc(alias = "job")]
    Event,
    /// An ability, which sends only a response.
    Ability,
}

/// The extension fields of a request between native peers (specification, section 15).
#[derive(Clone, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "built by whoever asks")]
pub struct RequestOptions {
    /// For a partial result or status, the id of the request that started the job.
    pub parent_id: Option<MessageId>,
    /// The idempotency key. Requests with the same job name and key share one job.
    pub key: Option<Text>,
    /// The caller's timeout in milliseconds.
    pub limit_ms: Option<u64>,
    /// Application metadata.
    pub headers: Headers,
}

/// Omits the values of headers, which may be credentials.
impl fmt::Debug for RequestOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestOptions")
            .field("parent_id", &self.parent_id)
            .field("key", &self.key)
            .field("limit_ms", &self.limit_ms)
            .field("headers", &self.headers.keys())
            .finish_non_exhaustive()
    }
}

/// Input or a control command for a running job.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::exhaustive_enums, reason = "the wire knows these four")]
pub enum Signal {
    /// Delivers an application-defined value.
    #[doc(alias = "input")]
    Normal(Payload),
    /// Pauses the job.
    Pause,
    /// Resumes a paused job.
    Resume,
    /// Aborts the job.
    #[doc(alias = "cancel")]
    Abort,
}

/// The body of a response message.
#[derive(Debug, Clone, PartialEq)]
pub struct Response {
    /// The id of the message that it responds to.
    pub parent_id: MessageId,
    /// Success or failure.
    pub outcome: Outcome,
    /// The request's kind; `None` in responses to other message types.
    pub kind: Option<RequestKind>,
    /// The result.
    pub payload: Payload,
    /// The number of preceding progress updates; `None` if the peer does not number them.
    pub seq: Option<u64>,
    /// For a keyed job, whether the request joined an existing job; `None` if the peer does not
    /// support keys.
    pub is_joined: Option<bool>,
}

/// The status of a response: `isOk` and `whyNotOk` on the wire.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a boolean on the wire")]
pub enum Outcome {
    /// `isOk` is true.
    Ok,
    /// `isOk` is false.
    NotOk {
        /// `whyNotOk`, if it was given.
        why: Option<Text>,
    },
}

impl Body {
    /// The maximum number of events in a batched notify. A larger batch is malformed.
    pub const MAX_JOINED: u64 = 1024;

    /// Returns the message type.
    #[inline]
    pub const fn message_type(&self) -> MessageType {
        match self {
            Self::Register(_) => MessageType::Register,
            Self::Unregister => MessageType::Unregister,
            Self::Subscribe { .. } => MessageType::Subscribe,
            Self::Unsubscribe { .. } => MessageType::Unsubscribe,
            Self::Request { .. } => MessageType::Request,
            Self::Response(_) => MessageType::Response,
            Self::Signal { .. } => MessageType::Signal,
            Self::Notify { .. } => MessageType::Notify,
            Self::Ack { .. } => MessageType::Ack,
        }
    }
}

impl Message {
    /// Creates a message without a timestamp.
    pub const fn new(id: MessageId, from: AppId, to: AppId, body: Body) -> Self {
        Self {
            id,
            from,
            to,
            time: None,
            body,
        }
    }

    /// Returns the message type.
    pub const fn message_type(&self) -> MessageType {
        self.body.message_type()
    }
}

impl RequestKind {
    /// Returns the name used on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Event => "event",
            Self::Ability => "ability",
        }
    }

    pub(crate) fn from_wire(name: &[u8]) -> Option<Self> {
        match name {
            b"event" => Some(Self::Event),
            b"ability" => Some(Self::Ability),
            _ => None,
        }
    }
}

impl fmt::Display for RequestKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Signal {
    /// Returns the signal's `kind` on the wire.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Normal(_) => "normal",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Abort => "abort",
        }
    }
}

impl Response {
    /// Creates a successful response with no optional fields.
    #[inline]
    pub const fn ok(parent_id: MessageId, payload: Payload) -> Self {
        Self {
            parent_id,
            outcome: Outcome::Ok,
            kind: None,
            payload,
            seq: None,
            is_joined: None,
        }
    }

    /// Creates an error response with an empty payload and no optional fields.
    pub fn not_ok(parent_id: MessageId, why: impl Into<Text>) -> Self {
        let outcome = Outcome::NotOk {
            why: Some(why.into()),
        };
        Self {
            outcome,
            ..Self::ok(parent_id, Payload::empty())
        }
    }
}

impl Outcome {
    /// Returns whether the outcome is a success.
    pub const fn is_ok(&self) -> bool {
        matches!(self, Self::Ok)
    }
}
