#![doc = include_str!("../README.md")]
//!
//! ## Framing a message
//!
//! ```
//! use std::time::Instant;
//!
//! use bytes::BufMut;
//! use nacp_proto::{
//!     AppId, Body, ChunkSize, Chunker, FrameDecoder, Message, MessageId, MsgId, Payload,
//!     ReassemblyLimits, RequestKind,
//! };
//!
//! // Encode a message and split it into frames.
//! let request = Message::new(
//!     MessageId::sequenced(1, 0x0123_4567_89ab_cdef),
//!     AppId::new("alice")?,
//!     AppId::new("bob")?,
//!     Body::Request {
//!         kind: RequestKind::Ability,
//!         target: Some("add".into()),
//!         payload: Payload::new(&(1, 2))?,
//!         options: None,
//!     },
//! );
//! let frames = Chunker::new(request.encode(), MsgId([7; 16]))?.frames(ChunkSize::new(64)?);
//!
//! // The receiver decodes the byte stream.
//! let mut decoder = FrameDecoder::new(ReassemblyLimits::default());
//! for frame in frames {
//!     let mut stream = decoder.read_buf();
//!     stream.put_slice(&frame.header.to_bytes());
//!     stream.put_slice(&frame.body.to_bytes());
//! }
//! let bytes = decoder.poll_message(Instant::now())?.ok_or("not whole")?;
//! let message = Message::decode(&bytes)?.into_message().ok_or("not good")?;
//! assert_eq!(message, request);
//!
//! let (one, two): (i32, i32) = message.body.payload().ok_or("no payload")?.decode()?;
//! assert_eq!(one + two, 3);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! ## From a value to the wire and back
//!
//! ```text
//!  value ──Payload::new──▶ Payload ─┐                                    ┌─▶ Payload ──decode──▶ value
//!                                   ├─ Message ──encode──▶ Encoded       │
//!  AppId, MessageId, names ─────────┘                         │       Message, Malformed or Unknown
//!                                                          Chunker       ▲
//!                                                             │   Message::decode
//!                                                          frames        │
//!                                                             └────▶ FrameDecoder
//! ```
//!
//! - [`Message`] is an envelope (id, from, to, time) and a [`Body`] with only the fields that its
//!   type allows. A received message with an invalid body is [`Decoded::Malformed`], and keeps its
//!   envelope so that it can get a response.
//! - [`Payload`] is CBOR that stays encoded in transit. It converts to and from serde types and
//!   `ciborium::Value`, and documents the mapping of JavaScript numbers.
//! - [`MessageId`] and [`AppId`] are opaque strings, compared byte for byte and displayed with
//!   control characters escaped.
//! - [`Encoded`] holds a message in up to three buffers, so that a large payload is not copied.
//! - [`Chunker`] and [`FrameDecoder`] turn messages into frames and a stream back into messages, within
//!   [`ReassemblyLimits`].
#![warn(missing_docs)]

mod account;
mod app_id;
mod body;
mod chunker;
mod compact;
mod decode;
mod decode_error;
mod decoded;
#[cfg(feature = "deflate")]
mod deflate;
mod encode;
mod encoded;
mod escape;
mod fields;
mod frame;
mod frame_decoder;
mod framing;
mod headers;
mod message_id;
mod message_type;
mod patience;
mod payload;
mod reassembly;
mod register;
mod scan;
mod source;
mod text;
mod transport;
mod unknown_fields;
mod write;

pub use account::{Account, Charge};
pub use app_id::{AppId, AppIdError};
pub use body::{Body, Message, Outcome, RequestKind, RequestOptions, Response, Signal};
pub use chunker::{ChunkSize, ChunkSizeError, Chunker, Frame, Frames, OversizedMessage};
#[doc(hidden)]
pub use compact::Compact;
pub use decode_error::DecodeError;
pub use decoded::{Decoded, Envelope, EnvelopeRef, Excess, Malformed};
#[cfg(feature = "deflate")]
#[doc(hidden)]
pub use deflate::{Deflater, Inflater};
pub use encoded::Encoded;
#[doc(hidden)]
pub use escape::continues_a_word;
pub use frame::{FrameError, FrameHeader, MsgId};
pub use frame_decoder::FrameDecoder;
#[doc(hidden)]
pub use framing::Framing;
#[doc(hidden)]
pub use headers::headers_len;
pub use headers::{Headers, MAX_HEADERS};
pub use message_id::{MessageId, MessageIdError};
pub use message_type::MessageType;
#[doc(hidden)]
pub use patience::Patience;
pub use payload::{Draft, EpochMillis, Payload, PayloadError, PayloadReadError, READABLE_FORM};
pub use reassembly::{Reassembler, ReassemblyLimits};
pub use register::{
    Decl, Entry, Instance, LinkId, Native, PeerInfo, PeerInfoError, Register, Version,
};
pub use scan::ScanError;
pub use source::Source;
pub use text::Text;
pub use transport::{Accepted, Close, Inbound, Lane};
pub use unknown_fields::UnknownFields;
