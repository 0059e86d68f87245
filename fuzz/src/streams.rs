//! Any segments and any use of the ends, against an endpoint that is both caller and worker (specification, section 17).

use std::task::Poll;
use std::time::Duration;

use nacp_jobs::{Effect, StreamFailure, StreamOwner};
use nacp_link::{Answer, Event, LinkState, OPEN_STREAMS, Request, RunningId};
use nacp_proto::{MessageId, Payload, Signal};
use nacp_test_support::stream_peer::{
    MAX_ITEM, MEMORY_MAX, Opening, Segment, StreamPeer, WINDOW, WORKER,
};

use crate::input::Input;

const MAX_STEPS: usize = 200;
/// What the link, a pair and the messages of one step may cost beside their data.
const BYTES_PER_LINK: u64 = 16 << 10;
const BYTES_PER_PAIR: u64 = 4 << 10;
const BYTES_PER_STEP: u64 = 1 << 10;
/// A pair has at most a window or an item to read, and its unsent output. The link adds its segments in flight.
const DATA_PER_PAIR: u64 = WINDOW + MAX_ITEM as u64 + (256 << 10);
const DATA_PER_LINK: u64 = MEMORY_MAX / 16;

/// No input causes a panic, ends the link, takes memory for data that was not sent, or leaves any charged.
pub fn streams(data: &[u8]) {
    let input = &mut Input::new(data);
    let mut world = World {
        peer: StreamPeer::new(|_, _| {}),
        owners: Vec::new(),
        pairs: Vec::new(),
        sent: Vec::new(),
        received: Vec::new(),
        earned: BYTES_PER_LINK + data.len() as u64,
    };
    for _ in 0..MAX_STEPS {
        if input.is_empty() {
            break;
        }
        world.step(input);
        world.observe();
    }
    world.finish();
}

struct World {
    peer: StreamPeer,
    owners: Vec<StreamOwner>,
    /// The side, id and next offset of each pair that the peer knows.
    pairs: Vec<(u8, u64, u64)>,
    /// The peer's requests, and the endpoint's.
    sent: Vec<MessageId>,
    received: Vec<RunningId>,
    /// The memory that the steps so far can justify. A buffer may have twice the size of its data.
    earned: u64,
}

impl World {
    fn step(&mut self, input: &mut Input<'_>) {
        let choice = input.byte();
        self.earned += BYTES_PER_STEP;
        self.act(choice % 16, input);
        // Sometimes the messages stay in flight.
        if choice < 192 {
            self.peer.exchange()
        } else {
            self.peer.poll()
        }
    }

    /// Returns `None` if there is nothing to act on.
    fn act(&mut self, action: u8, input: &mut Input<'_>) -> Option<()> {
        let (token, peer) = (self.peer.token(), &mut self.peer);
        match action {
            0 => self.owners.push(StreamOwner::Call(peer.submit()?)),
            1 => {
                let request = self.request(input)?;
                self.sent.push(
                    self.peer
                        .node
                        .request(self.peer.now, &request, token)
                        .ok()?,
                );
            }
            2 => peer.node.respond(
                peer.now,
                pick(&mut self.received, input)?,
                answer(input),
                None,
            ),
            3 => {
                let signal = &[Signal::Pause, Signal::Resume, Signal::Abort][input.below(3)];
                let (to, request) = (peer.endpoint.node().app_id(), pick(&mut self.sent, input)?);
                peer.node
                    .signal(peer.now, to, request, signal, Some(token))
                    .ok()?;
            }
            4 => match input.byte() {
                0..64 => peer.reconnect(),
                time => {
                    peer.exchange();
                    peer.wait(Duration::from_millis(time.into()));
                }
            },
            5..10 => {
                let payload = match action {
                    5 => Payload::byte_string(data(input)),
                    _ => segment(pick(&mut self.pairs, input)?, input).encode(),
                };
                self.earned += 2 * payload.len() as u64;
                peer.send(payload);
            }
            _ => self.earned += 3 * use_end(peer, *pick(&mut self.owners, input)?, input),
        }
        Some(())
    }

    fn request(&mut self, input: &mut Input<'_>) -> Option<Request> {
        let (name, id) = (["duplex", "output"][input.below(2)], input.below(8) as u64);
        self.pairs.push((0, id, 0));
        Some(match input.below(8) {
            7 => self.peer.job(
                OPEN_STREAMS,
                Payload::from_received(input.bytes().to_vec()).ok()?,
            ),
            6 => self.peer.job(name, Payload::null()),
            _ => self.peer.opening(name, id, number(input)),
        })
    }

    fn observe(&mut self) {
        for effect in self.peer.effects.drain(..) {
            match effect {
                Effect::Start(start) => {
                    self.peer.endpoint.open_output(self.peer.now, start.run);
                    self.owners.push(StreamOwner::Run(start.run));
                }
                Effect::Node(Event::Link(change)) => assert_ne!(change.state, LinkState::Dropped),
                _ => {}
            }
        }
        for event in self.peer.events.drain(..) {
            match event {
                Event::Request(request) => {
                    let id = Opening::of(&request).id;
                    self.pairs.push((WORKER, id, 0));
                    self.received.push(request.running);
                }
                Event::Told { running, .. } => self.received.push(running),
                _ => {}
            }
        }
        let pairs = self.owners.len() as u64;
        let limit =
            (self.earned + BYTES_PER_PAIR * pairs).min(DATA_PER_LINK + DATA_PER_PAIR * pairs);
        assert!(self.peer.endpoint.node().memory().used() < limit.min(MEMORY_MAX / 2));
    }

    fn finish(mut self) {
        let peer = &mut self.peer;
        peer.endpoint.node_mut().terminate_now(peer.now);
        peer.exchange();
        for owner in self.owners {
            end_job(peer, owner, Answer::ok(Payload::null()));
        }
        peer.exchange();
        peer.effects.clear();
        assert_eq!(peer.endpoint.node().memory().used(), 0);
    }
}

/// Returns the bytes written, which are also charged while they are in flight.
fn use_end(peer: &mut StreamPeer, owner: StreamOwner, input: &mut Input<'_>) -> u64 {
    let (endpoint, now) = (&mut peer.endpoint, peer.now);
    match input.below(16) {
        0..5 => {
            if let Poll::Ready(Ok(Some(mut items))) = endpoint.poll_items(now, owner)
                && let Some(StreamFailure::Violation(violation)) = items.find_map(Result::err)
            {
                endpoint.reject_item(now, owner, violation);
            }
        }
        5..10 if endpoint.poll_writable(now, owner) == Poll::Ready(Ok(())) => {
            let item = Payload::byte_string(vec![0; size(input)]);
            assert_eq!(
                endpoint
                    .write_item(owner, &item)
                    .err()
                    .filter(|_| item.len() <= MAX_ITEM as usize),
                None
            );
            return item.len() as u64;
        }
        10 => drop(endpoint.poll_close(now, owner)),
        11 => endpoint.reset_writer(now, owner),
        12 => endpoint.drop_writer(now, owner),
        13 => endpoint.drop_reader(now, owner),
        14 => end_job(peer, owner, answer(input)),
        _ => drop(endpoint.poll_stopped(now, owner)),
    }
    0
}

fn end_job(peer: &mut StreamPeer, owner: StreamOwner, answer: Answer) {
    match owner {
        StreamOwner::Call(call) => peer.endpoint.release(peer.now, call),
        StreamOwner::Run(run) => peer.endpoint.handle_returned(peer.now, run, answer),
    }
}

/// Most segments continue their stream or come close to that, so that it lives long enough to reach its later states.
fn segment((side, id, next): &mut (u8, u64, u64), input: &mut Input<'_>) -> Segment {
    let offset = match input.below(8) {
        7 => number(input),
        6 => next.saturating_add_signed((input.byte() as i8).into()),
        _ => *next,
    };
    let flags = *side ^ input.byte().saturating_sub(224);
    let data = data(input);
    if offset == *next {
        *next += data.len() as u64;
    }
    Segment {
        flags,
        id: *id,
        credit: number(input),
        offset,
        data,
    }
}

fn data(input: &mut Input<'_>) -> Vec<u8> {
    match input.below(4) {
        0 => (0..input.below(32)).map(|_| input.byte()).collect(),
        1 => vec![0; size(input)],
        2 => (size(input) as u32).to_be_bytes().into(),
        _ => {
            let item = Payload::byte_string(vec![0; size(input)]);
            [&(item.len() as u32).to_be_bytes(), item.as_cbor()].concat()
        }
    }
}

fn size(input: &mut Input<'_>) -> usize {
    usize::from(input.byte()) << input.below(10)
}

fn number(input: &mut Input<'_>) -> u64 {
    u64::from(input.byte()) << [0, 4, 8, 12, 45, 56][input.below(6)]
}

fn answer(input: &mut Input<'_>) -> Answer {
    match input.below(2) {
        0 => Answer::ok(Payload::null()),
        _ => Answer::failed("the handler has failed"),
    }
}

fn pick<'a, T>(items: &'a mut [T], input: &mut Input<'_>) -> Option<&'a mut T> {
    items.get_mut(input.below(items.len().clamp(1, 256)))
}
