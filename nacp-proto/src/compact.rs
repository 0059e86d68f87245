//! The compact envelope of `wire` 3 (specification, section 3.3).

use bytes::{Bytes, BytesMut};

use crate::scan::{MAX_DEPTH, Scanner};
use crate::{
    AppId, Body, DecodeError, Decoded, EnvelopeRef, Message, MessageId, Outcome, Payload,
    RequestKind, RequestOptions, Response, Signal, Text,
};

/// Reserved in CBOR, so no map envelope starts with it.
const MARKER: u8 = 0xfc;

const REQUEST: u8 = 0;
const REQUEST_WITH_LIMIT: u8 = 1;
const RESPONSE: u8 = 2;
const SIGNAL: u8 = 3;
const ACK: u8 = 4;

const ID_LEN: usize = 16;

/// Bounds the work that one ACK causes.
const MAX_MORE: usize = 1024;

/// Marker, form, id and time.
const HEAD_LEN: usize = 2 + ID_LEN + 8;

/// A message that fits the compact envelope: fixed fields and binary ids instead of a CBOR map.
///
/// The encoding is lossless, and [`Message::decode`] reads it. Send it only to a directly connected app that announced a
/// `wire` of at least [`Compact::WIRE`].
#[derive(Debug)]
pub struct Compact<'a> {
    form: u8,
    id: [u8; ID_LEN],
    time: f64,
    from: &'a str,
    to: &'a str,
    subject: Subject<'a>,
    payload: &'a [u8],
}

/// What a message refers to.
#[derive(Debug)]
enum Subject<'a> {
    Target {
        name: &'a str,
        limit_ms: Option<u64>,
    },
    Parents {
        first: [u8; ID_LEN],
        more: &'a [MessageId],
    },
}

impl<'a> Compact<'a> {
    /// The first `wire` level that has this envelope.
    pub const WIRE: u64 = 3;

    /// The largest payload that is encoded this way, in bytes. The map envelope sends larger ones without copying them.
    pub const MAX_PAYLOAD: usize = 4096;

    /// Returns `None` unless the message has a time and UUIDs for ids, and is an ability request with no option but a
    /// limit, a successful response to an ability request, a normal signal or an ACK.
    #[inline]
    pub fn new(message: &'a Message) -> Option<Self> {
        let Message {
            id,
            from,
            to,
            time,
            body,
        } = message;
        let time = *time;
        Self::from_parts(EnvelopeRef { id, from, to, time }, body)
    }

    /// As [`new`](Self::new), without building a [`Message`].
    #[inline]
    pub fn from_parts(envelope: EnvelopeRef<'a>, body: &'a Body) -> Option<Self> {
        let (form, parent, more, payload): (_, _, &[_], &[_]) = match body {
            Body::Request {
                kind: RequestKind::Ability,
                target: Some(target),
                payload,
                options,
            } => {
                let limit_ms = match options.as_deref() {
                    None => None,
                    Some(RequestOptions {
                        parent_id: None,
                        key: None,
                        limit_ms: Some(limit),
                        headers,
                    }) if headers.is_empty() => Some(*limit),
                    Some(_) => return None,
                };
                return Self::request(envelope, target, limit_ms, payload);
            }
            Body::Response(Response {
                parent_id,
                outcome: Outcome::Ok,
                kind: Some(RequestKind::Ability),
                seq: None,
                is_joined: None,
                payload,
            }) => (RESPONSE, parent_id, &[], small(payload)?),
            Body::Signal {
                parent_id,
                signal: Signal::Normal(payload),
            } => (SIGNAL, parent_id, &[], small(payload)?),
            Body::Ack { parent_id, more }
                if more.len() <= MAX_MORE && more.iter().all(|id| id.uuid_bytes().is_some()) =>
            {
                (ACK, parent_id, more, &[])
            }
            Body::Register(_)
            | Body::Unregister
            | Body::Subscribe { .. }
            | Body::Unsubscribe { .. }
            | Body::Request { .. }
            | Body::Response(_)
            | Body::Signal { .. }
            | Body::Notify { .. }
            | Body::Ack { .. } => return None,
        };
        let first = parent.uuid_bytes()?;
        Self::assemble(form, envelope, Subject::Parents { first, more }, payload)
    }

    /// As [`new`](Self::new) for an ability request, without building a [`Body`].
    #[inline]
    pub fn request(
        envelope: EnvelopeRef<'a>,
        name: &'a str,
        limit_ms: Option<u64>,
        payload: &'a Payload,
    ) -> Option<Self> {
        u8::try_from(name.len()).ok()?;
        let form = limit_ms.map_or(REQUEST, |_| REQUEST_WITH_LIMIT);
        let subject = Subject::Target { name, limit_ms };
        Self::assemble(form, envelope, subject, small(payload)?)
    }

    #[inline]
    fn assemble(
        form: u8,
        envelope: EnvelopeRef<'a>,
        subject: Subject<'a>,
        payload: &'a [u8],
    ) -> Option<Self> {
        Some(Self {
            form,
            id: envelope.id.uuid_bytes()?,
            time: envelope.time?,
            from: envelope.from.as_str(),
            to: envelope.to.as_str(),
            subject,
            payload,
        })
    }

    /// Returns the number of bytes that [`encode_into`](Self::encode_into) appends.
    #[inline]
    pub fn encoded_len(&self) -> usize {
        let subject = match self.subject {
            Subject::Target { name, limit_ms } => 1 + name.len() + limit_ms.map_or(0, |_| 8),
            Subject::Parents { more, .. } => ID_LEN * (1 + more.len()),
        };
        HEAD_LEN + 2 + self.from.len() + self.to.len() + subject + self.payload.len()
    }

    /// Appends the encoded message to `out`.
    #[inline]
    pub fn encode_into(&self, out: &mut BytesMut) {
        let mut head = [MARKER; HEAD_LEN];
        head[1] = self.form;
        head[2..2 + ID_LEN].copy_from_slice(&self.id);
        head[2 + ID_LEN..].copy_from_slice(&self.time.to_be_bytes());
        out.extend_from_slice(&head);
        match &self.subject {
            Subject::Target { name, limit_ms } => {
                if let Some(limit) = limit_ms {
                    out.extend_from_slice(&limit.to_be_bytes());
                }
                write_name(out, self.from);
                write_name(out, self.to);
                write_name(out, name);
            }
            Subject::Parents { first, more } => {
                out.extend_from_slice(first);
                write_name(out, self.from);
                write_name(out, self.to);
                for id in more.iter().filter_map(MessageId::uuid_bytes) {
                    out.extend_from_slice(&id);
                }
            }
        }
        out.extend_from_slice(self.payload);
    }

    /// Returns whether an encoded message uses this envelope. Only the first byte is examined.
    pub const fn matches(bytes: &[u8]) -> bool {
        matches!(bytes, [MARKER, ..])
    }

    /// Returns the parent id of an encoded compact response without decoding the rest, or `None` for any other message.
    #[inline]
    pub fn response_parent(bytes: &[u8]) -> Option<MessageId> {
        let [MARKER, RESPONSE, ..] = bytes else {
            return None;
        };
        Reader(bytes.get(HEAD_LEN..)?).id()
    }
}

#[inline]
fn small(payload: &Payload) -> Option<&[u8]> {
    (payload.len() <= Compact::MAX_PAYLOAD).then(|| payload.as_cbor())
}

/// `name` has at most 255 bytes.
#[inline]
fn write_name(out: &mut BytesMut, name: &str) {
    out.extend_from_slice(&[name.len() as u8]);
    out.extend_from_slice(name.as_bytes());
}

#[inline]
pub(crate) fn decode(bytes: &Bytes, previous: Option<&Decoded>) -> Result<Decoded, DecodeError> {
    let mut reader = Reader(bytes);
    let Some([MARKER, form @ REQUEST..=ACK]) = reader.array() else {
        return Err(invalid("form"));
    };
    let id = reader.array().ok_or_else(|| invalid("id"))?;
    let time = reader.array().ok_or_else(|| invalid("t"))?;
    let (mut limit, mut parent) = (None, [0; ID_LEN]);
    match form {
        REQUEST => {}
        REQUEST_WITH_LIMIT => limit = Some(reader.array().ok_or_else(|| invalid("limit"))?),
        _ => parent = reader.array().ok_or_else(|| invalid("parentId"))?,
    }
    let likely_target = match previous.and_then(Decoded::body) {
        Some(Body::Request { target, .. }) => target.as_ref(),
        Some(_) | None => None,
    };
    let previous = previous.map(Decoded::envelope);
    let from = reader
        .app(previous.map(|envelope| envelope.from))
        .ok_or_else(|| invalid("from"))?;
    let to = reader
        .app(previous.map(|envelope| envelope.to))
        .ok_or_else(|| invalid("to"))?;
    let parent_id = MessageId::from_uuid_bytes(parent);
    let body = match form {
        ACK => Body::Ack {
            parent_id,
            more: reader.ids().ok_or_else(|| invalid("more"))?,
        },
        SIGNAL => Body::Signal {
            parent_id,
            signal: Signal::Normal(reader.payload(bytes)?),
        },
        RESPONSE => Body::Response(Response {
            kind: Some(RequestKind::Ability),
            ..Response::ok(parent_id, reader.payload(bytes)?)
        }),
        _ => Body::Request {
            kind: RequestKind::Ability,
            target: Some(
                reader
                    .target(likely_target)
                    .ok_or_else(|| invalid("target"))?,
            ),
            payload: reader.payload(bytes)?,
            options: limit.map(|limit| {
                Box::new(RequestOptions {
                    limit_ms: Some(u64::from_be_bytes(limit)),
                    ..RequestOptions::default()
                })
            }),
        },
    };
    Ok(Decoded::Message(Message {
        id: MessageId::from_uuid_bytes(id),
        from,
        to,
        time: Some(f64::from_be_bytes(time)),
        body,
    }))
}

const fn invalid(field: &'static str) -> DecodeError {
    DecodeError::Compact { field }
}

/// The unread part of a message.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    fn id(&mut self) -> Option<MessageId> {
        self.array().map(MessageId::from_uuid_bytes)
    }

    #[inline]
    fn prefixed(&mut self) -> Option<&'a [u8]> {
        let [len] = self.array()?;
        self.0.split_off(..usize::from(len))
    }

    #[inline]
    fn target(&mut self, likely: Option<&Text>) -> Option<Text> {
        let name = self.prefixed()?;
        match likely {
            Some(target) if target.as_bytes() == name => Some(target.clone()),
            Some(_) | None => str::from_utf8(name).ok().map(Text::new),
        }
    }

    #[inline]
    fn app(&mut self, likely: Option<&AppId>) -> Option<AppId> {
        let name = self.prefixed()?;
        match likely {
            Some(app) if app.as_str().as_bytes() == name => Some(app.clone()),
            Some(_) | None => AppId::from_wire(str::from_utf8(name).ok()?).ok(),
        }
    }

    fn ids(self) -> Option<Vec<MessageId>> {
        let (ids, rest) = self.0.as_chunks();
        (rest.is_empty() && ids.len() <= MAX_MORE).then(|| {
            ids.iter()
                .copied()
                .map(MessageId::from_uuid_bytes)
                .collect()
        })
    }

    #[inline]
    fn payload(self, message: &Bytes) -> Result<Payload, DecodeError> {
        let mut scanner = Scanner::new(self.0);
        // The same depth as inside a map envelope, so that the message can be re-encoded.
        if scanner.skip_item(MAX_DEPTH - 1).is_err() || scanner.finish().is_err() {
            return Err(invalid("payload"));
        }
        Ok(Payload::from_scanned(
            message.slice(message.len() - self.0.len()..),
        ))
    }
}
