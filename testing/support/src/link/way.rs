//! What travels on a connection, and how fast.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use nacp_proto::{Accepted, Body, Close, Decoded, Inbound, Lane, Message};

use super::wire::{End, Stop};
use super::{ACCEPTOR, DIALLER, Dice, World, hand, ms, text};

/// How a node's transport takes messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intake {
    /// As many as the way has room for, with a report at once.
    Open,
    /// None: only what `World::accept` says.
    Stalled,
    /// All of them, with a report only from `World::report_accepted`, or at the end.
    Unreported,
}

/// One direction of a wire.
#[derive(Debug)]
pub struct Way {
    pub intake: Intake,
    pub delay: Duration,
    /// Makes the delay vary, up to twice as long; 0 does not.
    pub jitter: u64,
    /// How many messages the line and both operating systems hold; control messages find room.
    pub room: usize,
    /// Bytes in a millisecond; control messages take no time.
    pub speed: usize,
    /// A slow path behind the transport. It takes the place of `room` and `speed`.
    pub bottleneck: Option<Bottleneck>,
    /// When the bottleneck has carried all that it holds.
    busy_until: Option<Instant>,
    /// The bytes that must leave a full bottleneck before the transport accepts again, as behind a relay with large buffers.
    pub refill: u64,
    /// Whether the transport waits for that.
    is_refilling: bool,
    /// Since when the transport has had a message, and neither accepted one nor been told of progress.
    stalled_since: Option<Instant>,
    /// The longest such time, which a stall timeout would have to exceed.
    pub longest_stall: Duration,
    /// How many messages may still arrive. The others are held back.
    pub passes: usize,
    /// Whether what leaves from now on is lost, and nobody is told.
    pub swallows: bool,
    /// Submitted and not taken by the transport: the control lane and the bulk lane.
    pub outbox: [VecDeque<Bytes>; 2],
    pub accepted: Accepted,
    /// The first bulk message, while a slow line takes it: when there is news, and what is left then.
    writing: Option<(Instant, Duration)>,
    pub(super) line: VecDeque<Flight>,
    pub(super) closing: Option<Close>,
    is_finished: bool,
}

/// The buffers of sockets and routers, and the bandwidth at which they drain. Nothing overtakes in them.
#[derive(Debug, Clone, Copy)]
pub struct Bottleneck {
    pub bytes_per_second: u64,
    /// The transport accepts a message while fewer bytes than this wait.
    pub buffer: u64,
}

impl Bottleneck {
    const fn time_of(self, bytes: u64) -> Duration {
        Duration::from_micros(bytes * 1_000_000 / self.bytes_per_second)
    }
}

#[derive(Debug)]
pub(super) struct Flight {
    at: Instant,
    order: u64,
    parcel: Parcel,
}

/// What travels.
#[derive(Debug)]
pub(super) enum Parcel {
    /// A message, with its place in the log.
    Message(Bytes, Option<usize>),
    /// A part of a large one.
    Part,
    End,
}

/// One message that left a node or a hand.
#[derive(Debug, Clone)]
pub struct Crossing {
    /// When it left, since the world began.
    pub at: Duration,
    /// When it was read at the other end.
    pub arrived: Option<Duration>,
    pub wire: usize,
    /// The end that it left.
    pub from: usize,
    pub lane: Lane,
    pub bytes: Bytes,
    pub decoded: Option<Decoded>,
    /// Its line of text.
    pub line: String,
}

/// The target of a request that kills the process of whoever reads it.
pub const KILLS: &str = "kills";
/// The target of a request that makes whoever reads it close the connection.
pub const CLOSES: &str = "closes";

/// How long a slow line shows no sign of life.
const SIGN: Duration = ms(500);
/// The payload of one TCP packet.
const PACKET: u64 = 1448;

impl Crossing {
    /// The good message that it is.
    pub fn message(&self) -> &Message {
        match &self.decoded {
            Some(Decoded::Message(message)) => message,
            other => panic!("not a good message: {other:?}"),
        }
    }
}

impl Way {
    pub(super) const fn new() -> Self {
        Self {
            intake: Intake::Open,
            delay: Duration::ZERO,
            jitter: 0,
            room: usize::MAX,
            speed: usize::MAX,
            bottleneck: None,
            busy_until: None,
            refill: 0,
            is_refilling: false,
            stalled_since: None,
            longest_stall: Duration::ZERO,
            passes: usize::MAX,
            swallows: false,
            outbox: [const { VecDeque::new() }; 2],
            accepted: Accepted {
                control: 0,
                bulk: 0,
            },
            writing: None,
            line: VecDeque::new(),
            closing: None,
            is_finished: false,
        }
    }

    /// Returns the number of messages, parts and closes that have not arrived yet.
    pub fn in_transit(&self) -> usize {
        self.line.len()
    }

    pub(super) const fn is_open(&self) -> bool {
        !self.swallows && self.passes > 0
    }

    /// How long what leaves now is under way. Depends on nothing else that travels.
    fn travel(&self, at: Duration) -> Duration {
        if self.jitter == 0 {
            return self.delay;
        }
        let moment = u64::try_from(at.as_micros()).unwrap();
        let part = Dice::new(self.jitter ^ moment).roll(1000);
        self.delay + self.delay * u32::try_from(part).unwrap() / 1000
    }

    fn is_congested(&mut self, now: Instant) -> bool {
        let both = self.bottleneck.zip(self.busy_until);
        let gap = if self.is_refilling { self.refill } else { 0 };
        self.is_refilling =
            both.is_some_and(|(it, until)| until >= now + it.time_of(it.buffer - gap));
        self.is_refilling
    }

    /// The transport has accepted a message, or the node has told it that the peer reads.
    pub(super) fn handle_progress(&mut self, now: Instant) {
        self.watch_stall(now);
        self.stalled_since = self.stalled_since.map(|_| now);
    }

    fn watch_stall(&mut self, now: Instant) {
        let since = self.stalled_since.unwrap_or(now);
        self.longest_stall = self.longest_stall.max(now - since);
        self.stalled_since = self.outbox.iter().any(|it| !it.is_empty()).then_some(since);
    }

    /// Returns when the parts of a message leave the bottleneck, and when its end does.
    fn queue(&mut self, bytes: u64, now: Instant) -> (Vec<Instant>, Instant) {
        let Some(bottleneck) = self.bottleneck else {
            return (Vec::new(), now);
        };
        let start = self.busy_until.map_or(now, |until| until.max(now));
        let end = start + bottleneck.time_of(bytes);
        self.busy_until = Some(end);
        // More frequent parts would only slow the simulation down.
        let step = bottleneck.time_of(PACKET).max(SIGN / 4);
        let parts = (1..).map(|count| start + step * count);
        (parts.take_while(|at| *at < end).collect(), end)
    }

    /// Takes the first bulk message as far as the line is fast. What came of that.
    fn write(&mut self, now: Instant) -> Written {
        let Some(first) = self.outbox[1]
            .front()
            .filter(|_| self.line.len() < self.room)
        else {
            return Written::Wait;
        };
        let needed = ms(u64::try_from(first.len() / self.speed).unwrap());
        let (at, left) = self.writing.get_or_insert((now, needed));
        if *at > now {
            return Written::Wait;
        }
        if left.is_zero() {
            self.writing = None;
            return Written::Whole;
        }
        let step = SIGN.min(*left);
        (*at, *left) = (*at + step, *left - step);
        Written::Part
    }
}

enum Written {
    Wait,
    Part,
    Whole,
}

impl World {
    /// The way with the next thing to do, as time, order, wire and end.
    pub(super) fn next_arrival(&self) -> Option<(Instant, u64, usize, usize)> {
        let ways = (self.open.iter()).flat_map(|wire| [(*wire, DIALLER), (*wire, ACCEPTOR)]);
        let due = |(wire, from)| {
            let (at, order) = self.due(wire, from)?;
            Some((at, order, wire, from))
        };
        ways.filter_map(due).min()
    }

    fn due(&self, wire: usize, from: usize) -> Option<(Instant, u64)> {
        let wire = &self.wires[wire];
        let runs = |end: usize| match wire.ends[end] {
            End::Site { site, .. } => self.sites[site].is_running,
            End::Hand => true,
        };
        let way = &wire.ways[from];
        if way.line.is_empty() && way.writing.is_none() {
            return None;
        }
        let reads = way.passes > 0 && !wire.paused[1 - from] && runs(1 - from);
        let first = way.line.front().filter(|_| reads);
        let writes = runs(from) && !wire.gone[from] && way.line.len() < way.room;
        let writing = way.writing.filter(|_| writes);
        let written = writing.map(|(at, _)| (at, 0));
        first
            .map(|flight| (flight.at, flight.order))
            .into_iter()
            .chain(written)
            .min()
    }

    /// Moves what is due on one way. Whether anything was.
    pub(super) fn carry(&mut self) -> bool {
        let Some((at, order, wire, from)) = self.next_arrival() else {
            return false;
        };
        if at > self.now {
            return false;
        }
        if order == 0 {
            self.pump(wire, from);
            return true;
        }
        let way = &mut self.wires[wire].ways[from];
        if way.passes != usize::MAX {
            way.passes -= 1;
        }
        if let Some(flight) = way.line.pop_front() {
            self.arrive(wire, 1 - from, flight.parcel);
        }
        self.wake(wire, from);
        true
    }

    /// There may be something to write at this end.
    pub(super) fn wake(&mut self, wire: usize, end: usize) {
        if let End::Site { site, .. } = self.wires[wire].ends[end] {
            self.sites[site].has_work = true;
        }
    }

    /// Lets an end's transport take what it takes, and finishes a close.
    pub(super) fn pump(&mut self, wire: usize, from: usize) {
        let intake = self.wires[wire].ways[from].intake;
        if intake != Intake::Stalled {
            let before = self.wires[wire].ways[from].accepted;
            while self.take_one(wire, from) {}
            if intake == Intake::Open && self.wires[wire].ways[from].accepted != before {
                self.report_accepted(wire, from);
            }
        }
        let way = &mut self.wires[wire].ways[from];
        way.watch_stall(self.now);
        let is_flushed = way.outbox.iter().all(VecDeque::is_empty);
        if is_flushed && way.closing.is_some() && !way.is_finished {
            way.is_finished = true;
            let waits = way.closing == Some(Close::Refuse);
            self.launch(wire, from, Parcel::End);
            if !waits {
                self.disconnect_end(wire, from, None);
            }
        }
    }

    /// Moves one message from an end's outbox onto the line.
    pub(super) fn take_one(&mut self, wire: usize, from: usize) -> bool {
        let now = self.now;
        let way = &mut self.wires[wire].ways[from];
        if way.is_congested(now) {
            return false;
        }
        let lane = if let Some(bytes) = way.outbox[0].pop_front() {
            (Lane::Control, bytes)
        } else {
            match way.write(now) {
                Written::Wait => return false,
                Written::Part => {
                    self.launch(wire, from, Parcel::Part);
                    return true;
                }
                Written::Whole => match way.outbox[1].pop_front() {
                    Some(bytes) => (Lane::Bulk, bytes),
                    None => return false,
                },
            }
        };
        way.accepted.count(lane.0);
        way.handle_progress(now);
        self.put(wire, from, lane.0, lane.1);
        true
    }

    /// Logs a message and sends it off.
    pub(super) fn put(&mut self, wire: usize, from: usize, lane: Lane, bytes: Bytes) {
        let entry = self.is_logged.then(|| {
            let decoded = Message::decode(&bytes).ok();
            let line = match &decoded {
                Some(Decoded::Message(message)) if !self.is_described => {
                    message.message_type().as_str().to_owned()
                }
                Some(decoded) => text::describe(&mut self.labels, decoded),
                None => "undecodable".to_owned(),
            };
            self.log.push(Crossing {
                at: self.now - self.epoch,
                arrived: None,
                wire,
                from,
                lane,
                bytes: bytes.clone(),
                decoded,
                line,
            });
            self.log.len() - 1
        });
        self.launch(wire, from, Parcel::Message(bytes, entry));
    }

    pub(super) fn launch(&mut self, wire: usize, from: usize, parcel: Parcel) {
        let (now, at) = (self.now, self.at());
        let way = &mut self.wires[wire].ways[from];
        if way.swallows {
            return;
        }
        let (parts, end) = match &parcel {
            Parcel::Message(bytes, _) => way.queue(bytes.len() as u64, now),
            Parcel::Part | Parcel::End => (Vec::new(), now),
        };
        let travel = way.travel(at);
        let parts = parts.into_iter().map(|leaves| (leaves, Parcel::Part));
        for (leaves, parcel) in parts.chain([(end, parcel)]) {
            let before = way.line.back().map_or(now, |flight| flight.at);
            let at = (leaves + travel).max(before);
            self.launched += 1;
            let order = self.launched;
            way.line.push_back(Flight { at, order, parcel });
        }
    }

    fn arrive(&mut self, wire: usize, to: usize, parcel: Parcel) {
        let at = self.at();
        let (is_gone, is_closing) = {
            let wire = &self.wires[wire];
            (wire.gone[to], wire.ways[to].closing.is_some())
        };
        match parcel {
            Parcel::End => {
                self.disconnect_end(wire, to, None);
                // The other side may have waited for this.
                if self.wires[wire].ways[1 - to].is_finished {
                    self.disconnect_end(wire, 1 - to, None);
                }
            }
            // Nobody knows this connection any more.
            Parcel::Message(..) if is_gone => self.reset(wire, to),
            Parcel::Message(..) | Parcel::Part if is_gone || is_closing => {}
            Parcel::Message(bytes, entry) => {
                if let Some(entry) = entry {
                    self.log[entry].arrived = Some(at);
                }
                self.read(wire, to, bytes, entry);
            }
            Parcel::Part => {
                let now = self.now;
                if let End::Site { site, peer } = self.wires[wire].ends[to] {
                    self.node(site).handle_progress(now, peer);
                }
            }
        }
    }

    fn read(&mut self, wire: usize, to: usize, bytes: Bytes, entry: Option<usize>) {
        let now = self.now;
        let (site, peer) = match (self.wires[wire].ends[to], entry) {
            (End::Site { site, peer }, _) => (site, peer),
            (End::Hand, Some(entry)) => return hand::hear(self, wire, to, entry),
            (End::Hand, None) => return,
        };
        let logged = entry.and_then(|entry| self.log[entry].decoded.clone());
        let decoded = logged.map_or_else(|| Message::decode(&bytes), Ok);
        if nacp_proto::Compact::matches(&bytes)
            && let Ok(decoded) = &decoded
            && self.wires[wire].ends[1 - to] != End::Hand
        {
            assert!(
                !self.sites[site].is_older,
                "a compact message for an older app"
            );
            assert_eq!(
                *decoded.envelope().to,
                self.app_of(site),
                "a compact message to relay"
            );
        }
        let fault = match decoded {
            Ok(decoded) => match self.poison(wire, to, &decoded) {
                Some(KILLS) => return self.stop(site, Stop::Reset),
                Some(_) => "decode-failed",
                None => {
                    let inbound = Inbound { bytes, decoded };
                    return self.node(site).handle_message(now, peer, inbound);
                }
            },
            Err(fault) => fault.reason(),
        };
        self.reset(wire, to);
        self.disconnect_end(wire, to, Some(fault));
    }

    /// Whether a message is poison for its reader, and of which kind. One that makes it close the
    /// connection kills it behind a gateway, whose connection is not to blame.
    fn poison(&self, wire: usize, to: usize, decoded: &Decoded) -> Option<&'static str> {
        let Decoded::Message(message) = decoded else {
            return None;
        };
        let Body::Request { target, .. } = &message.body else {
            return None;
        };
        let kind = [KILLS, CLOSES]
            .into_iter()
            .find(|kind| target.as_deref() == Some(kind))?;
        let app_at = |end: usize| match self.wires[wire].ends[end] {
            End::Site { site, .. } => Some(self.app_of(site)),
            End::Hand => None,
        };
        let is_direct = app_at(1 - to).as_ref() == Some(&message.from);
        (app_at(to).as_ref() == Some(&message.to)).then_some(if is_direct { kind } else { KILLS })
    }
}
