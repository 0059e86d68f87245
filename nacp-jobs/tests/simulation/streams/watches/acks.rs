//! Reads from a server's messages how much of each output has been acknowledged.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use nacp_link::OPEN_STREAMS;
use nacp_proto::{Body, Message, MessageId, Signal};
use nacp_test_support::stream_peer::Opening;

use crate::streams::network::Tapped;
use crate::streams::scenario::GATEWAY;

const HEADER: usize = 25;

/// The id of a stream, and the offsets at which a segment's data begins and ends.
type Span = (u64, u64, u64);

#[derive(Default)]
pub(super) struct Acks {
    /// The stream id of each attempt.
    streams: HashMap<usize, u64>,
    sent: HashMap<MessageId, Span>,
    acknowledged: BTreeSet<Span>,
}

impl Acks {
    pub(super) fn note_sent(&mut self, sent: &Tapped) {
        let message = decode(&sent.bytes);
        if let Body::Signal {
            signal: Signal::Normal(payload),
            ..
        } = &message.body
        {
            let segment = payload.as_byte_string().unwrap();
            if segment.is_empty() {
                return assert_eq!(sent.to, GATEWAY, "17.4.7 a marker is sent on a direct link");
            }
            let [id, offset] =
                [1, 17].map(|at| u64::from_be_bytes(*segment[at..].first_chunk().unwrap()));
            let end = offset + (segment.len() - HEADER) as u64;
            self.sent.insert(message.id.clone(), (id, offset, end));
        }
    }

    pub(super) fn note_received(&mut self, bytes: &Bytes) {
        match &decode(bytes).body {
            Body::Request {
                target, payload, ..
            } if target.as_deref() == Some(OPEN_STREAMS) => {
                let (opening, attempt): (Opening, usize) = payload.decode().unwrap();
                self.streams.insert(attempt, opening.id);
            }
            Body::Ack { parent_id, more } => {
                let ids = more.iter().chain([parent_id]);
                self.acknowledged
                    .extend(ids.filter_map(|id| self.sent.remove(id)));
            }
            _ => {}
        }
    }

    /// Returns the offset of an attempt's first unacknowledged byte.
    pub(super) fn offset(&self, attempt: usize) -> u64 {
        let id = self.streams[&attempt];
        let spans = self.acknowledged.range((id, 0, 0)..(id + 1, 0, 0));
        spans.fold(0, |offset, &(_, start, end)| {
            if start <= offset {
                offset.max(end)
            } else {
                offset
            }
        })
    }
}

fn decode(bytes: &Bytes) -> Message {
    Message::decode(bytes).unwrap().into_message().unwrap()
}
