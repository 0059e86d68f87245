//! The endpoint under test, with a driver that counts what it allocates and how often it is woken.

use std::collections::BTreeMap;
use std::task::Poll;
use std::time::{Duration, Instant};

use allocation_counter::{measure, opt_out};
use bytes::Bytes;
use nacp_jobs::{Effect, Endpoint, StreamOwner, Streaming, Submission};
use nacp_link::{Answer, Config, Node, Origin, PeerId, Source, Transmit};
use nacp_proto::{Accepted, AppId, Inbound, Message, Payload};
use nacp_test_support::stream_peer::job;

use super::super::ends::CONTENT;

/// Its handler `sink` reads to the end, as its calls do. `source` writes for ever.
pub(super) struct Server {
    pub(super) endpoint: Endpoint,
    pub(super) now: Instant,
    /// The bytes that the endpoint has allocated since its start, and not freed.
    pub(super) heap: i64,
    pub(super) peak_charge: u64,
    pub(super) reader_wakeups: u64,
    pub(super) timer_wakeups: u64,
    /// The sizes of the items of each stream that has ended well.
    pub(super) complete: Vec<Vec<u64>>,
    reading: BTreeMap<StreamOwner, Vec<u64>>,
    sockets: BTreeMap<PeerId, (Accepted, Vec<Bytes>)>,
}

impl Server {
    pub(super) fn new(now: Instant, memory_max: u64) -> Self {
        let config = Config::new(AppId::new("server").unwrap())
            .heartbeat_interval(None)
            .memory_max(memory_max);
        let node = Node::new(config, now, 0.0, [255; 32]).unwrap();
        let mut endpoint = Endpoint::new(node, nacp_jobs::Config::default(), now, Duration::ZERO);
        for (name, streaming) in [("sink", Streaming::Input), ("source", Streaming::Output)] {
            let handler = endpoint.add_handler(now, name.into(), None);
            endpoint.set_streaming(handler, streaming);
        }
        Self {
            endpoint,
            now,
            heap: 0,
            peak_charge: 0,
            reader_wakeups: 0,
            timer_wakeups: 0,
            complete: Vec::new(),
            reading: BTreeMap::new(),
            sockets: BTreeMap::new(),
        }
    }

    pub(super) fn accept(&mut self) -> PeerId {
        let peer = self
            .endpoint
            .node_mut()
            .handle_connected(self.now, Origin::Accepted(Source::Unknown));
        self.sockets.entry(peer).or_default();
        peer
    }

    pub(super) fn advance(&mut self, until: Instant) {
        while let Some(at) = self.endpoint.poll_timeout().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.timer_wakeups += 1;
            self.feed(|it| it.endpoint.handle_timeout(it.now));
        }
        self.now = until;
    }

    pub(super) fn call(&mut self, worker: &Node) {
        self.feed(|it| {
            let mut submission = Submission::new(job(worker, "any", Payload::null()));
            submission.open_streams().unwrap();
            let call = it.endpoint.submit(it.now, &submission).unwrap();
            it.read(StreamOwner::Call(call));
        });
    }

    pub(super) fn receive(&mut self, peer: PeerId, messages: &[Bytes]) {
        self.feed(|it| {
            for message in messages {
                let bytes = Bytes::copy_from_slice(message);
                let decoded = Message::decode(&bytes).unwrap();
                it.endpoint
                    .node_mut()
                    .handle_message(it.now, peer, Inbound { bytes, decoded });
            }
        });
    }

    /// Returns `None` once the server has closed the connection.
    pub(super) fn take_sent(&mut self, peer: PeerId) -> Option<Vec<Bytes>> {
        Some(std::mem::take(&mut self.sockets.get_mut(&peer)?.1))
    }

    pub(super) fn feed(&mut self, input: impl FnOnce(&mut Self)) {
        let allocations = measure(|| {
            input(self);
            self.transmit();
            while let Some(effect) = self.endpoint.poll_effect(self.now) {
                self.apply(effect);
                self.transmit();
            }
        });
        self.heap += allocations.bytes_current;
        self.peak_charge = self.peak_charge.max(self.endpoint.node().memory().used());
    }

    fn transmit(&mut self) {
        let node = self.endpoint.node_mut();
        while let Some(transmit) = node.poll_transmit() {
            match transmit {
                Transmit::Send {
                    peer,
                    lane,
                    encoded,
                } => {
                    let bytes = encoded.to_bytes();
                    if let Some((accepted, sent)) = self.sockets.get_mut(&peer) {
                        opt_out(|| sent.push(Bytes::copy_from_slice(&bytes)));
                        accepted.count(lane);
                        node.handle_accepted(self.now, peer, *accepted);
                    }
                }
                Transmit::Close { peer, .. } => {
                    opt_out(|| drop(self.sockets.remove(&peer)));
                    node.handle_disconnected(self.now, peer, None);
                }
                _ => {}
            }
        }
    }

    fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::Start(start) if start.name == "source" => {
                self.endpoint.open_output(self.now, start.run);
                self.write(StreamOwner::Run(start.run));
            }
            Effect::Start(start) => self.read(StreamOwner::Run(start.run)),
            Effect::Writable(owner) => self.write(owner),
            Effect::Readable(owner) => {
                self.reader_wakeups += 1;
                self.read(owner);
            }
            _ => {}
        }
    }

    fn write(&mut self, owner: StreamOwner) {
        while let Poll::Ready(room) = self.endpoint.poll_writable(self.now, owner) {
            if room.is_err() {
                return self.finish(owner);
            }
            self.endpoint
                .write_bytes(owner, &Bytes::from_static(&[0; 1000]))
                .unwrap();
        }
    }

    fn read(&mut self, owner: StreamOwner) {
        while let Poll::Ready(next) = self.endpoint.poll_items(self.now, owner) {
            let Ok(Some(items)) = next else {
                opt_out(|| {
                    self.complete
                        .extend(self.reading.remove(&owner).filter(|_| next.is_ok()))
                });
                return self.finish(owner);
            };
            // A hostile peer's item is not CBOR.
            for item in items.flatten() {
                let bytes = item.as_byte_string().unwrap();
                let is_intact = bytes
                    .chunks(CONTENT.len())
                    .all(|chunk| CONTENT.starts_with(chunk));
                assert!(is_intact, "17 an item is changed");
                opt_out(|| {
                    self.reading
                        .entry(owner)
                        .or_default()
                        .push(item.len() as u64)
                });
            }
        }
    }

    fn finish(&mut self, owner: StreamOwner) {
        match owner {
            StreamOwner::Call(call) => self.endpoint.release(self.now, call),
            StreamOwner::Run(run) => {
                self.endpoint
                    .handle_returned(self.now, run, Answer::ok(Payload::null()))
            }
        }
    }
}
