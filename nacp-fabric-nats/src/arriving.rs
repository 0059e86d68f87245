//! Receives frames and reassembles messages.

use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use async_nats::{Client, Message, Subscriber};
use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt as _, StreamExt as _};
use nacp::connection::Arrivals;
use nacp::proto::{FrameHeader, Instance, MsgId};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::schedule::SubjectPair;
use crate::sending::Publisher;
use crate::subjects::Subjects;
use crate::window::Control;

/// Frames handled under one lock of the gateway.
const BATCH: usize = 24;

/// The limit on bytes of unfinished messages. Beyond it, the largest is dropped.
const MAX_BYTES: usize = if usize::BITS > 32 { 1 << 30 } else { 1 << 28 };

/// The interval of checks for expired messages and for termination.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A message is dropped if its next frame takes this long.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// Unfinished messages, by source and destination subject.
#[derive(Default)]
struct Pieces(HashMap<(String, String), Unfinished>);

struct Unfinished {
    id: MsgId,
    bytes: BytesMut,
    /// When its last piece came.
    at: Instant,
}

/// The task that receives for one gateway.
pub(crate) struct Reader {
    arrivals: Arrivals,
    publisher: Publisher,
    pieces: Pieces,
}

impl Reader {
    pub(crate) fn new(arrivals: Arrivals, publisher: Publisher) -> Self {
        Self {
            arrivals,
            publisher,
            pieces: Pieces::default(),
        }
    }

    /// Runs until the gateway has terminated.
    pub(crate) async fn run(mut self, client: Client, subjects: Subjects, own: Instance) {
        let (mut for_all, mut for_us) = loop {
            let subscribed = tokio::join!(
                client.subscribe(subjects.of(None)),
                client.subscribe(subjects.of(Some(own)))
            );
            match subscribed {
                (Ok(for_all), Ok(for_us)) => break (for_all, for_us),
                (Err(error), _) | (_, Err(error)) => {
                    tracing::error!(%error, "cannot subscribe to NATS");
                    sleep(SWEEP_INTERVAL).await;
                }
            }
        };
        // Completes once a server is reachable and the subscriptions have been sent.
        let mut joining = pin!(client.flush());
        let mut has_joined = false;
        let mut looking = interval(SWEEP_INTERVAL);
        looking.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let first = tokio::select! {
                biased;
                message = for_all.next() => message,
                message = for_us.next() => {
                    // A membership update must be handled before the new members' messages.
                    self.deliver(&mut for_all, None);
                    message
                }
                _ = &mut joining, if !has_joined => {
                    has_joined = true;
                    self.arrivals.joined();
                    continue;
                }
                _ = looking.tick() => {
                    self.pieces.tidy();
                    if !self.arrivals.take([]) {
                        return;
                    }
                    continue;
                }
            };
            let Some(first) = first else {
                return;
            };
            self.deliver(&mut for_us, Some(first));
        }
    }

    /// Delivers `first` and the frames that are already waiting in `subscriber`.
    fn deliver(&mut self, subscriber: &mut Subscriber, first: Option<Message>) {
        let more = std::iter::from_fn(|| subscriber.next().now_or_never().flatten());
        let mut complete = Vec::new();
        for message in first.into_iter().chain(more).take(BATCH) {
            let Some(control) = Control::parse(&message.payload) else {
                complete.extend(self.pieces.add(message));
                continue;
            };
            if let Some(to) = message.reply {
                let route = SubjectPair {
                    from: message.subject,
                    to,
                };
                self.publisher
                    .update(|schedule, now| schedule.handle(now, route, control));
            }
        }
        self.arrivals.take(complete);
    }
}

impl Pieces {
    /// Adds a frame, and returns the message if it is now complete.
    fn add(&mut self, message: Message) -> Option<Bytes> {
        let Message {
            subject,
            reply,
            payload,
            ..
        } = message;
        let header = FrameHeader::parse(payload.first_chunk()?).ok()?;
        let body = payload.slice(FrameHeader::LEN..);
        if header.is_whole() && body.len() == header.body_len() as usize {
            return Some(body);
        }
        // Messages on one route are never interleaved.
        let way = (reply?.to_string(), subject.to_string());
        if header.offset() == 0 {
            let (id, bytes) = (header.msg_id(), BytesMut::new());
            let at = Instant::now();
            self.0.insert(way.clone(), Unfinished { id, bytes, at });
        }
        let known = self.0.get_mut(&way)?;
        if known.id != header.msg_id() || known.bytes.len() != header.offset() as usize {
            // A piece before it was lost, and its sender will send the message again.
            self.0.remove(&way);
            return None;
        }
        known.bytes.extend_from_slice(&body);
        known.at = Instant::now();
        if known.bytes.len() < header.total_size() as usize {
            self.keep_small();
            return None;
        }
        Some(self.0.remove(&way)?.bytes.freeze())
    }

    fn keep_small(&mut self) {
        let held = self.0.values().map(|message| message.bytes.len());
        if self.0.len() > 1 && held.sum::<usize>() > MAX_BYTES {
            let most = self.0.iter().max_by_key(|(_, message)| message.bytes.len());
            if let Some(way) = most.map(|(way, _)| way.clone()) {
                tracing::warn!(by = %way.0, "dropped a message from another gateway: the reassembly buffer is full");
                self.0.remove(&way);
            }
        }
    }

    /// Forgets messages of which the end was lost.
    fn tidy(&mut self) {
        self.0
            .retain(|_, message| message.at.elapsed() < FRAME_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use nacp::proto::{ChunkSize, Chunker, Encoded};

    use super::*;
    use crate::schedule::to_bytes;

    /// The pieces of a message.
    fn pieces(id: u8, message: &[u8]) -> Vec<Message> {
        let encoded = Encoded::from(Bytes::copy_from_slice(message));
        let mut chunker = Chunker::new(encoded, MsgId([id; 16])).unwrap();
        let size = ChunkSize::new(FrameHeader::LEN as u32 + 2).unwrap();
        let frames = std::iter::from_fn(move || chunker.next_frame(size));
        let frames = frames.map(|frame| Message {
            subject: "all".into(),
            reply: Some("gateway".into()),
            payload: to_bytes(&frame),
            headers: None,
            status: None,
            description: None,
            length: 0,
        });
        frames.collect()
    }

    #[test]
    fn a_lost_piece_costs_its_own_message_and_no_other() {
        for lost in 0..3 {
            let mut first = pieces(1, b"abcdef");
            first.remove(lost);
            let mut known = Pieces::default();
            let all = first.into_iter().chain(pieces(2, b"ghijkl"));
            let whole: Vec<_> = all.filter_map(|piece| known.add(piece)).collect();
            assert_eq!(whole, ["ghijkl"], "without piece {lost}");
            assert!(known.0.is_empty());
        }
    }
}
