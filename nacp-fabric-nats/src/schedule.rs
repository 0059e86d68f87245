//! Decides what to publish next. Messages leave in order, except that a destination with a full window is skipped.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use async_nats::Subject;
use bytes::{BufMut, Bytes, BytesMut};
use nacp::proto::{ChunkSize, Chunker, Encoded, Frame, MsgId};
use tokio::time::Instant;

use crate::window::{Control, Window};

/// The limit on queued bytes. One message may exceed it.
const MAX_BYTES: usize = 64 << 20;

/// Bytes that each destination may queue beyond that, so that a slow one cannot starve the others.
const RESERVED_BYTES: usize = 256 << 10;

/// Bytes charged for each message in addition to its length.
const OVERHEAD: usize = 256;

/// The limit on queued flow control messages. A lost one is repeated.
const MAX_CONTROLS: usize = 1 << 16;

/// How long the window of an unused route is remembered.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubjectPair {
    pub(crate) from: Subject,
    pub(crate) to: Subject,
}

impl Hash for SubjectPair {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.to.as_str().hash(state);
    }
}

#[derive(Default)]
pub(crate) struct Schedule {
    lanes: HashMap<SubjectPair, Lane>,
    /// The lanes that may be able to send, by the number of their first message.
    ready: BTreeMap<u128, SubjectPair>,
    controls: VecDeque<(SubjectPair, Control)>,
    last_number: u128,
    bytes: usize,
}

struct Lane {
    messages: VecDeque<Queued>,
    bytes: usize,
    /// `None` for broadcasts, which carry the heartbeats.
    window: Option<Window>,
    used: Instant,
}

struct Queued {
    number: u128,
    cost: usize,
    frames: Chunker,
}

impl Lane {
    fn head(&self, route: &SubjectPair) -> Option<(u128, SubjectPair)> {
        Some((self.messages.front()?.number, route.clone()))
    }
}

impl Schedule {
    /// Queues a message. Returns `false` if the queue is full.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        route: &SubjectPair,
        is_broadcast: bool,
        message: Encoded,
    ) -> bool {
        let lane = self.lanes.entry(route.clone()).or_insert_with(|| Lane {
            messages: VecDeque::new(),
            bytes: 0,
            window: (!is_broadcast).then(Window::default),
            used: now,
        });
        let (number, cost) = (self.last_number + 1, message.len() + OVERHEAD);
        if self.bytes >= MAX_BYTES && lane.bytes + cost > RESERVED_BYTES {
            return false;
        }
        let Ok(frames) = Chunker::new(message, MsgId(number.to_be_bytes())) else {
            return false;
        };
        lane.messages.push_back(Queued {
            number,
            cost,
            frames,
        });
        lane.used = now;
        lane.bytes += cost;
        self.bytes += cost;
        self.last_number = number;
        self.ready.extend(lane.head(route));
        true
    }

    /// Handles a flow control message from the destination of `route`.
    pub(crate) fn handle(&mut self, now: Instant, route: SubjectPair, control: Control) {
        match control {
            Control::Mark(_) if self.controls.len() >= MAX_CONTROLS => {}
            Control::Mark(offset) => self.controls.push_back((route, Control::Echo(offset))),
            Control::Echo(offset) => {
                if let Some(lane) = self.lanes.get_mut(&route)
                    && let Some(window) = &mut lane.window
                {
                    window.echoed(now, offset);
                    self.ready.extend(lane.head(&route));
                }
            }
        }
    }

    /// Repeats unanswered marks, retries blocked lanes and forgets idle ones.
    pub(crate) fn tick(&mut self, now: Instant) {
        self.lanes.retain(|route, lane| {
            let mark = lane
                .window
                .as_ref()
                .and_then(|window| window.unanswered(now));
            self.controls.extend(mark.map(|mark| (route.clone(), mark)));
            self.ready.extend(lane.head(route));
            !lane.messages.is_empty() || now - lane.used < IDLE_TIMEOUT
        });
    }

    /// Returns the next payload to publish, of at most `size` bytes.
    pub(crate) fn pop(&mut self, now: Instant, size: ChunkSize) -> Option<(SubjectPair, Bytes)> {
        if let Some((route, control)) = self.controls.pop_front() {
            return Some((route, control.to_bytes()));
        }
        loop {
            let (_, route) = self.ready.pop_first()?;
            let lane = self.lanes.get_mut(&route)?;
            if lane
                .window
                .as_mut()
                .is_some_and(|window| !window.is_open(now))
            {
                continue;
            }
            let frame = lane.messages.front_mut()?.frames.next_frame(size);
            if frame.is_none() {
                let cost = lane.messages.pop_front()?.cost;
                lane.bytes -= cost;
                self.bytes -= cost;
            }
            self.ready.extend(lane.head(&route));
            if let Some(bytes) = frame.as_ref().map(to_bytes) {
                let mark = lane
                    .window
                    .as_mut()
                    .and_then(|window| window.sent(now, bytes.len()));
                self.controls.extend(mark.map(|mark| (route.clone(), mark)));
                return Some((route, bytes));
            }
        }
    }
}

pub(crate) fn to_bytes(frame: &Frame) -> Bytes {
    let header = frame.header.to_bytes();
    let mut bytes = BytesMut::with_capacity(header.len() + frame.body.len());
    bytes.put_slice(&header);
    for piece in frame.body.pieces() {
        bytes.put_slice(piece);
    }
    bytes.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_destination_delays_and_starves_no_other() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let mut push = |to: &'static str, len| {
            let route = SubjectPair {
                from: "own".into(),
                to: to.into(),
            };
            schedule.push(now, &route, to == "all", Bytes::from(vec![0; len]).into())
        };
        assert!(push("slow", MAX_BYTES));
        assert!(!push("slow", 1));
        assert!(push("fast", 1) && push("all", 1) && push("fast", 1));
        let published = std::iter::from_fn(|| schedule.pop(now, ChunkSize::NATIVE));
        let frames = published.filter(|(_, bytes)| Control::parse(bytes).is_none());
        let order: Vec<_> = frames.map(|(route, _)| route.to.to_string()).collect();
        assert_eq!(order, ["slow", "fast", "all", "fast"]);
    }
}
