//! An endpoint connected in memory to a bare node, whose segments a test writes by hand (specification, section 17).

pub mod hand;

use std::time::{Duration, Instant};

use nacp_jobs::{CallId, Effect, Endpoint, Streaming, Submission};
use nacp_link::{
    Config, Event, LinkState, Node, OPEN_STREAMS, Origin, PeerId, Request, Requested, Source,
    Token, Transmit,
};
use nacp_proto::{Accepted, AppId, Headers, Inbound, Message, Payload, RequestKind};

/// The flags of a segment.
pub const WORKER: u8 = 1;
pub const END: u8 = 2;
pub const RESET: u8 = 4;
pub const STOP: u8 = 8;
pub const CANCEL: u8 = 16;
pub const BLOCKED: u8 = 64;

/// The endpoint's limits, in bytes.
pub const WINDOW: u64 = 16 << 10;
pub const MAX_ITEM: u32 = 64 << 10;
pub const MEMORY_MAX: u64 = 16 << 20;

/// The endpoint has the handlers `duplex`, `output` and `plain`.
pub struct StreamPeer {
    pub endpoint: Endpoint,
    pub node: Node,
    pub now: Instant,
    /// What the endpoint and the node have reported.
    pub effects: Vec<Effect>,
    pub events: Vec<Event>,
    /// The endpoint's end of the connection, and the node's.
    sockets: [(PeerId, Accepted); 2],
    last_token: u64,
}

/// It shares no code with the endpoint's, so that it also checks the format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Segment {
    pub flags: u8,
    pub id: u64,
    pub credit: u64,
    pub offset: u64,
    pub data: Vec<u8>,
}

/// What the endpoint's request says of its streams.
#[derive(Debug, serde::Deserialize)]
pub struct Opening {
    pub id: u64,
    pub credit: u64,
}

impl StreamPeer {
    /// Connects the two, after `prepare` has had the endpoint.
    pub fn new(prepare: impl FnOnce(&mut Endpoint, Instant)) -> Self {
        Self::with_limits(WINDOW, MEMORY_MAX, prepare)
    }

    pub fn with_limits(
        window: u64,
        memory_max: u64,
        prepare: impl FnOnce(&mut Endpoint, Instant),
    ) -> Self {
        Self::start(window, memory_max, |config| config, prepare)
    }

    /// Connects the two, after `configure` has had the configuration of the endpoint's node.
    pub fn with_config(configure: impl FnOnce(Config) -> Config) -> Self {
        Self::start(WINDOW, MEMORY_MAX, configure, |_, _| {})
    }

    #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
    fn start(
        window: u64,
        memory_max: u64,
        configure: impl FnOnce(Config) -> Config,
        prepare: impl FnOnce(&mut Endpoint, Instant),
    ) -> Self {
        let now = Instant::now();
        let inner = new_node(configure(link_config("endpoint", memory_max)), now, b'e');
        let mut node = new_node(link_config("peer", memory_max), now, b'p');
        let mut config = nacp_jobs::Config::default();
        config.stream_window = window;
        let mut endpoint = Endpoint::new(inner, config, now, Duration::ZERO);
        endpoint.add_handler(now, "plain".into(), None);
        for (name, streaming) in [("duplex", Streaming::Input), ("output", Streaming::Output)] {
            let handler = endpoint.add_handler(now, name.into(), None);
            endpoint.set_streaming(handler, streaming);
        }
        prepare(&mut endpoint, now);
        let mut peer = Self {
            sockets: connect(endpoint.node_mut(), &mut node, now),
            endpoint,
            node,
            now,
            effects: Vec::new(),
            events: Vec::new(),
            last_token: 0,
        };
        peer.exchange();
        peer
    }

    pub const fn token(&mut self) -> Token {
        self.last_token += 1;
        Token(self.last_token)
    }

    /// Has the endpoint open streams at the node.
    pub fn submit(&mut self) -> Option<CallId> {
        let mut submission = Submission::new(job(&self.node, "duplex", Payload::null()));
        submission.open_streams().unwrap();
        self.endpoint.submit(self.now, &submission).ok()
    }

    /// Returns a request with which the node opens streams at the endpoint.
    pub fn opening(&self, name: &str, id: u64, credit: u64) -> Request {
        opening(self.endpoint.node(), name, id, credit)
    }

    /// Returns any other request for a job of the endpoint.
    pub fn job(&self, target: &str, payload: Payload) -> Request {
        job(self.endpoint.node(), target, payload)
    }

    /// Queues a segment at the node. Returns `false` if the link refuses it.
    pub fn send(&mut self, payload: Payload) -> bool {
        let (token, to) = (self.token(), self.endpoint.node().app_id());
        self.node
            .jobs()
            .send_segment(self.now, to, payload, true, token)
            .is_ok()
    }

    /// Replaces the connection. What has not been exchanged is lost with it.
    pub fn reconnect(&mut self) {
        self.disconnect();
        self.sockets = connect(self.endpoint.node_mut(), &mut self.node, self.now);
        self.exchange();
    }

    /// Replaces the node by a new instance. That receives the endpoint's replay, and has yet to acknowledge it.
    pub fn restart_node(&mut self) {
        self.disconnect();
        let seed = self.token().0 as u8;
        self.node = new_node(
            link_config("peer", self.node.memory().max()),
            self.now,
            seed,
        );
        self.sockets = connect(self.endpoint.node_mut(), &mut self.node, self.now);
        while self.endpoint.node().link_state(self.node.app_id()) != Some(LinkState::Online) {
            self.deliver(0);
            self.deliver(1);
        }
        self.deliver(0);
    }

    /// Ends the connection, and leaves both links offline.
    pub fn disconnect(&mut self) {
        let nodes = [self.endpoint.node_mut(), &mut self.node];
        for (node, (peer, _)) in nodes.into_iter().zip(self.sockets) {
            while node.poll_transmit().is_some() {}
            node.handle_disconnected(self.now, peer, None);
        }
    }

    pub fn wait(&mut self, time: Duration) {
        self.now += time;
        self.endpoint.handle_timeout(self.now);
        self.node.handle_timeout(self.now);
        self.exchange();
    }

    /// Lets the endpoint act on its inputs, and delivers nothing.
    pub fn poll(&mut self) {
        let effects = std::iter::from_fn(|| self.endpoint.poll_effect(self.now));
        self.effects
            .extend(effects.filter(|effect| !matches!(effect, Effect::Transmit)));
        self.events
            .extend(std::iter::from_fn(|| self.node.poll_event()));
    }

    /// Delivers messages until both sides are idle.
    pub fn exchange(&mut self) {
        self.poll();
        while self.deliver(0) | self.deliver(1) {}
    }

    /// Delivers only the endpoint's messages, so that the node's ACKs share a read with what it sends next.
    pub fn deliver_to_node(&mut self) {
        self.deliver(0);
    }

    /// Delivers only the node's messages.
    pub fn deliver_to_endpoint(&mut self) {
        self.deliver(1);
    }

    fn deliver(&mut self, side: usize) -> bool {
        let mut nodes = [self.endpoint.node_mut(), &mut self.node];
        nodes.swap(0, side);
        let ([from, to], mut has_sent) = (nodes, false);
        while let Some(transmit) = from.poll_transmit() {
            if let Transmit::Send {
                peer,
                lane,
                encoded,
            } = transmit
                && peer == self.sockets[side].0
            {
                has_sent = true;
                self.sockets[side].1.count(lane);
                from.handle_accepted(self.now, peer, self.sockets[side].1);
                let bytes = encoded.to_bytes().to_vec().into();
                let decoded = Message::decode(&bytes).unwrap();
                to.handle_message(
                    self.now,
                    self.sockets[1 - side].0,
                    Inbound { bytes, decoded },
                );
            }
        }
        self.poll();
        has_sent
    }
}

fn link_config(name: &str, memory_max: u64) -> Config {
    Config::new(AppId::new(name).unwrap())
        .heartbeat_interval(None)
        .max_message_bytes(MAX_ITEM.into())
        .memory_max(memory_max)
}

fn new_node(config: Config, now: Instant, seed: u8) -> Node {
    Node::new(config, now, 0.0, [seed; 32]).unwrap()
}

impl Opening {
    pub fn of(request: &Requested) -> Self {
        request.payload.decode::<(Self, ())>().unwrap().0
    }
}

impl Segment {
    pub fn encode(&self) -> Payload {
        let numbers = [self.id, self.credit, self.offset].map(u64::to_be_bytes);
        Payload::byte_string([&[self.flags], numbers.as_flattened(), &self.data].concat())
    }

    /// Returns the segment that an event of the node carries.
    pub fn of(event: &Event) -> Option<Self> {
        let Event::Segment { payload, .. } = event else {
            return None;
        };
        let bytes = payload.as_byte_string().unwrap();
        assert!(!bytes.is_empty(), "17.4.7 a marker on a direct link");
        let [id, credit, offset] =
            [1, 9, 17].map(|at| u64::from_be_bytes(*bytes[at..].first_chunk().unwrap()));
        Some(Self {
            flags: bytes[0],
            id,
            credit,
            offset,
            data: bytes[25..].to_vec(),
        })
    }
}

fn connect(acceptor: &mut Node, dialler: &mut Node, now: Instant) -> [(PeerId, Accepted); 2] {
    let dial = dialler.connect(now, Some(acceptor.app_id().clone()), None, None);
    [
        acceptor.handle_connected(now, Origin::Accepted(Source::Unknown)),
        dialler.handle_connected(now, Origin::Dialled(dial.unwrap())),
    ]
    .map(|peer| (peer, Accepted::default()))
}

/// Returns a request that opens streams.
pub fn opening(to: &Node, name: &str, id: u64, credit: u64) -> Request {
    let name = Payload::new(name).unwrap();
    let (id, credit) = (id.to_be_bytes(), credit.to_be_bytes());
    let cbor = [
        b"\x82\xa3\x64name",
        name.as_cbor(),
        b"\x62id\x1b",
        &id,
        b"\x66credit\x1b",
        &credit,
        b"\xf6",
    ];
    job(
        to,
        OPEN_STREAMS,
        Payload::from_received(cbor.concat()).unwrap(),
    )
}

pub fn job(to: &Node, target: &str, payload: Payload) -> Request {
    Request {
        to: to.app_id().clone(),
        kind: RequestKind::Event,
        target: target.into(),
        payload,
        limit: None,
        key: None,
        headers: Headers::default(),
    }
}
