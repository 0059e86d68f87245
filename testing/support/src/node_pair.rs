//! Two nodes in memory, and the connection between them.

use std::hint::black_box;
use std::time::Instant;

use bytes::Bytes;
use nacp_link::{Config, Node, Origin, PeerId, Source, Token, Transmit};
use nacp_proto::{Accepted, AppId, Inbound, Message, MessageId, Signal};

/// One end of a connection: a node, its name for the peer, and what went out there.
pub struct End {
    pub node: Node,
    pub peer: PeerId,
    pub sent: Accepted,
}

/// Two nodes and the connection between them.
pub struct Pair {
    pub now: Instant,
    pub a: End,
    pub b: End,
}

#[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
pub fn epoch() -> Instant {
    Instant::now()
}

pub fn app(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

pub fn node(name: &str, now: Instant, seed: u8) -> Node {
    let config = Config::new(app(name)).heartbeat_interval(None);
    Node::new(config, now, 0.0, [seed; 32]).unwrap()
}

impl End {
    pub fn new(node: Node) -> Self {
        let (peer, sent) = (PeerId::default(), Accepted::default());
        Self { node, peer, sent }
    }

    pub fn dial(&mut self, now: Instant, acceptor: &mut Self) {
        let target = Some(acceptor.node.app_id().clone());
        let dial = self.node.connect(now, target, None, None).unwrap();
        self.peer = self.node.handle_connected(now, Origin::Dialled(dial));
        acceptor.peer = acceptor
            .node
            .handle_connected(now, Origin::Accepted(Source::Unknown));
        (self.sent, acceptor.sent) = (Accepted::default(), Accepted::default());
        settle(now, self, acceptor);
    }

    pub fn drain_events(&mut self) {
        while let Some(event) = self.node.poll_event() {
            black_box(event);
        }
    }
}

/// Carries messages until both are quiet.
pub fn settle(now: Instant, a: &mut End, b: &mut End) {
    loop {
        let moved = carry(now, a, b) + carry(now, b, a);
        a.drain_events();
        b.drain_events();
        if moved == 0 {
            return;
        }
    }
}

/// Moves everything that `from` wants to send, and reports its acceptance.
pub fn carry(now: Instant, from: &mut End, to: &mut End) -> usize {
    let mut moved = 0;
    while let Some(transmit) = from.node.poll_transmit() {
        let Transmit::Send { lane, encoded, .. } = transmit else {
            continue;
        };
        moved += 1;
        from.sent.count(lane);
        let bytes = Bytes::from(encoded);
        let decoded = Message::decode(&bytes).unwrap();
        to.node
            .handle_message(now, to.peer, Inbound { bytes, decoded });
    }
    if moved > 0 {
        from.node.handle_accepted(now, from.peer, from.sent);
    }
    moved
}

impl Pair {
    pub fn new() -> Self {
        let now = epoch();
        let (mut a, mut b) = (End::new(node("a", now, 1)), End::new(node("b", now, 2)));
        a.dial(now, &mut b);
        Self { now, a, b }
    }

    pub fn settle(&mut self) {
        settle(self.now, &mut self.a, &mut self.b);
    }

    pub fn cut(&mut self) {
        for end in [&mut self.a, &mut self.b] {
            end.node.handle_disconnected(self.now, end.peer, None);
            end.drain_events();
        }
    }

    pub fn reconnect(&mut self) {
        self.a.dial(self.now, &mut self.b);
    }

    pub fn signal(&mut self, request: &MessageId, signal: &Signal, token: u64) {
        let (to, token) = (self.b.node.app_id(), Some(Token(token)));
        let sent = self.a.node.signal(self.now, to, request, signal, token);
        sent.unwrap();
    }
}
