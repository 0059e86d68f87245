//! The compact envelope of `wire` 3 (specification, section 3.3).

use bytes::{Bytes, BytesMut};

use crate::scan::{MAX_DEPTH, Scanner};
use crate::{
    AppId, Body, DecodeError, Decoded, Message, MessageId, Outcome, Payload, RequestKind,
    RequestOptions, Response, Signal, Text,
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
    message: &'a Message,
    /// The head, followed by the limit or parent id if the form has one.
    fixed: [u8; HEAD_LEN + ID_LEN],
    fixed_len: usize,
    target: Option<&'a str>,
    payload: &'a [u8],
    more: &'a [MessageId],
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
        let mut fixed = [MARKER; HEAD_LEN + ID_LEN];
        let (head, extra) = fixed.split_at_mut(HEAD_LEN);
        let (mut target, mut more) = (None, [].as_slice());
        let (form, extra_len) = match &message.body {
            Body::Request {
                kind: RequestKind::Ability,
                target: Some(name),
                options,
                ..
            } if name.len() <= u8::MAX.into() => {
                target = Some(name.as_str());
                match options.as_deref() {
                    None => (REQUEST, 0),
                    Some(RequestOptions {
                        parent_id: None,
                        key: None,
                        limit_ms: Some(limit),
                        headers,
                    }) if headers.is_empty() => {
                        extra[..8].copy_from_slice(&limit.to_be_bytes());
                        (REQUEST_WITH_LIMIT, 8)
                    }
                    Some(_) => return None,
                }
            }
            Body::Response(Response {
                parent_id,
                outcome: Outcome::Ok,
                kind: Some(RequestKind::Ability),
                seq: None,
                is_joined: None,
                payload: _,
            }) => {
                extra.copy_from_slice(&parent_id.uuid_bytes()?);
                (RESPONSE, ID_LEN)
            }
            Body::Signal {
                parent_id,
                signal: Signal::Normal(_),
            } => {
                extra.copy_from_slice(&parent_id.uuid_bytes()?);
                (SIGNAL, ID_LEN)
            }
            Body::Ack {
                parent_id,
                more: ids,
            } if ids.len() <= MAX_MORE && ids.iter().all(|id| id.uuid_bytes().is_some()) => {
                extra.copy_from_slice(&parent_id.uuid_bytes()?);
                more = ids;
                (ACK, ID_LEN)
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
        head[1] = form;
        head[2..2 + ID_LEN].copy_from_slice(&message.id.uuid_bytes()?);
        head[2 + ID_LEN..].copy_from_slice(&message.time?.to_be_bytes());
        let payload = match message.body.payload() {
            Some(payload) if payload.len() > Self::MAX_PAYLOAD => return None,
            Some(payload) => payload.as_cbor(),
            None => &[],
        };
        Some(Self {
            message,
            fixed,
            fixed_len: HEAD_LEN + extra_len,
            target,
            payload,
            more,
        })
    }

    /// Returns the number of bytes that [`encode_into`](Self::encode_into) appends.
    #[inline]
    pub fn encoded_len(&self) -> usize {
        let apps = 2 + self.message.from.as_str().len() + self.message.to.as_str().len();
        let target = self.target.map_or(0, |target| 1 + target.len());
        self.fixed_len + apps + target + self.payload.len() + ID_LEN * self.more.len()
    }

    /// Appends the encoded message to `out`.
    pub fn encode_into(&self, out: &mut BytesMut) {
        out.extend_from_slice(&self.fixed[..self.fixed_len]);
        write_name(out, self.message.from.as_str());
        write_name(out, self.message.to.as_str());
        if let Some(target) = self.target {
            write_name(out, target);
        }
        out.extend_from_slice(self.payload);
        for id in self.more.iter().filter_map(MessageId::uuid_bytes) {
            out.extend_from_slice(&id);
        }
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

/// `name` has at most 255 bytes.
#[inline]
fn write_name(out: &mut BytesMut, name: &str) {
    out.extend_from_slice(&[name.len() as u8]);
    out.extend_from_slice(name.as_bytes());
}

pub(crate) fn decode(bytes: &Bytes, previous: Option<&Decoded>) -> Result<Decoded, DecodeError> {
    let invalid = |field| DecodeError::Compact { field };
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
            target: Some(Text::new(reader.name().ok_or_else(|| invalid("target"))?)),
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

/// The unread part of a message.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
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

    fn name(&mut self) -> Option<&'a str> {
        str::from_utf8(self.prefixed()?).ok()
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
            return Err(DecodeError::Compact { field: "payload" });
        }
        Ok(Payload::from_scanned(
            message.slice(message.len() - self.0.len()..),
        ))
    }
}
