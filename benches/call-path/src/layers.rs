//! Workloads for single layers, without I/O and with the map envelope.
#![expect(clippy::unwrap_used, reason = "a bench ends where it cannot go on")]

use std::hint::black_box;

use bytes::Bytes;
use nacp_link::{Answer, Event, Request, Token};
use nacp_proto::{Body, Headers, Message, MessageId, Payload, RequestKind};
use nacp_queue::{Caps, Outbox, Rank, Record};
use nacp_test_support::node_pair::{Pair, app, carry};

/// A name, and a function that runs the workload a given number of times.
type Path = (&'static str, fn(u64));

pub(crate) const PATHS: [Path; 5] = [
    ("encode", encode),
    ("decode", decode),
    ("record", record),
    ("call", call),
    ("event", event),
];

/// The message of a call with 64 bytes.
fn message() -> Message {
    let body = Body::Request {
        kind: RequestKind::Ability,
        target: Some("echo".into()),
        payload: Payload::byte_string(vec![7; 64]),
        options: None,
    };
    let mut message = Message::new(MessageId::sequenced(1, 2), app("a"), app("b"), body);
    message.time = Some(1_700_000_000_000.0);
    message
}

fn encode(count: u64) {
    let message = message();
    for _ in 0..count {
        black_box(message.encode());
    }
}

fn decode(count: u64) {
    let bytes = message().encode().to_bytes();
    for _ in 0..count {
        black_box(Message::decode(&bytes).unwrap());
    }
}

struct Ten;

impl Record for Ten {
    fn bytes(&self) -> u64 {
        10
    }

    fn rank(&self) -> Rank {
        Rank::Usual
    }
}

/// The way of a record through an outbox in which 100 others wait for their ACKs.
fn record(count: u64) {
    let mut outbox = Outbox::new(Caps::NONE);
    let mut places = std::collections::VecDeque::new();
    for _ in 0..count + 100 {
        places.push_back(outbox.push(Ten).ok().unwrap());
        let place = outbox.submit().unwrap();
        outbox.accept(place, None);
        if places.len() > 100 {
            outbox.remove(places.pop_front().unwrap()).unwrap();
        }
    }
}

/// A call from one node to another, with its answer and all ACKs.
fn call(count: u64) {
    let mut pair = Pair::new();
    let request = Request {
        to: app("b"),
        kind: RequestKind::Ability,
        target: "echo".into(),
        payload: Payload::byte_string(vec![7; 64]),
        limit: None,
        key: None,
        headers: Headers::default(),
    };
    for number in 0..count {
        let now = pair.now;
        pair.a.node.request(now, &request, Token(number)).unwrap();
        carry(now, &mut pair.a, &mut pair.b);
        while let Some(event) = pair.b.node.poll_event() {
            if let Event::Request(requested) = event {
                let answer = Answer::ok(requested.payload);
                let node = &mut pair.b.node;
                node.respond(now, &requested.running, answer, None);
            }
        }
        pair.settle();
    }
}

/// An event for a remote subscriber, 16 at a time.
fn event(count: u64) {
    let mut pair = Pair::new();
    let now = pair.now;
    let to = app("b");
    let node = &mut pair.a.node;
    node.subscribe(now, &to, &"tick".into(), Token(0)).unwrap();
    carry(now, &mut pair.a, &mut pair.b);
    let Some(Event::Subscribed { subscription, .. }) = pair.b.node.poll_event() else {
        panic!("nobody has subscribed");
    };
    pair.settle();
    let payload = Payload::from_cbor(Bytes::from_static(b"\x01")).unwrap();
    for _ in 0..count / 16 {
        for _ in 0..16 {
            let node = &mut pair.b.node;
            node.notify(now, &subscription, &"tick".into(), &payload, None)
                .unwrap();
        }
        pair.settle();
    }
}
