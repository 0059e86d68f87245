//! Criterion benches of `nacp-link`.
//!
//! `link/message`: one signal from a node to another in memory: send, encode, decode, dedup, ACK
//! back, settle, acceptance on both sides. `link/replay`: a backlog of 1024 goes out and is ACKed
//! after a bind. `link/heartbeats`: one virtual second of 10 000 idle links.
#![expect(clippy::unwrap_used, reason = "a bench ends where it cannot go on")]

use std::time::{Duration, Instant};

use bytes::Bytes;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use nacp_link::{Config, Node, PeerId, Transmit};
use nacp_proto::{Accepted, Inbound, Lane, Message, MessageId, Payload, Signal};
use nacp_test_support::node_pair::{End, Pair, app, epoch, node};

fn messages(c: &mut Criterion) {
    let mut group = c.benchmark_group("link/message");
    for in_flight in [1_u64, 64] {
        let mut pair = Pair::new();
        let request = MessageId::sequenced(0, 0);
        let signal = Signal::Normal(Payload::new(&[7_u8; 32]).unwrap());
        group.throughput(Throughput::Elements(in_flight));
        group.bench_function(format!("{in_flight}"), |b| {
            b.iter(|| {
                for token in 0..in_flight {
                    pair.signal(&request, &signal, token);
                }
                pair.settle();
            });
        });
    }
    group.finish();
}

fn replay(c: &mut Criterion) {
    let mut group = c.benchmark_group("link/replay");
    group.throughput(Throughput::Elements(1024));
    group.bench_function("1024", |b| {
        b.iter_batched_ref(
            || {
                let mut pair = Pair::new();
                pair.cut();
                for token in 0..1024 {
                    pair.signal(&MessageId::sequenced(0, 0), &Signal::Pause, token);
                }
                pair
            },
            Pair::reconnect,
            BatchSize::LargeInput,
        );
    });
    group.finish();
}

/// A node with so many idle links, which accepted them all.
fn crowd(links: usize, interval: Option<Duration>) -> (Node, Instant) {
    let now = epoch();
    let config = Config::new(app("hub"))
        .heartbeat_interval(interval)
        .max_peers(usize::MAX);
    let mut hub = End::new(Node::new(config, now, 0.0, [3; 32]).unwrap());
    for index in 0..links {
        End::new(node(&format!("guest-{index}"), now, 4)).dial(now, &mut hub);
    }
    (hub.node, now)
}

/// Answers every beat of the hub as a good peer does.
fn answer_beats(
    hub: &mut Node,
    now: Instant,
    counts: &mut std::collections::HashMap<PeerId, Accepted>,
) {
    while let Some(transmit) = hub.poll_transmit() {
        let Transmit::Send {
            peer,
            lane: Lane::Control,
            encoded,
        } = transmit
        else {
            continue;
        };
        let accepted = counts.entry(peer).or_insert(Accepted {
            control: 2,
            bulk: 0,
        });
        accepted.control += 1;
        hub.handle_accepted(now, peer, *accepted);
        let beat = Message::decode(&encoded.to_bytes()).unwrap();
        let Some(message) = beat.into_message() else {
            continue;
        };
        let nacp_proto::Body::Request { .. } = message.body else {
            continue;
        };
        let response = nacp_proto::Response::ok(message.id.clone(), Payload::empty());
        let id = MessageId::sequenced(accepted.control, 9);
        let answer = Message::new(
            id,
            message.to,
            message.from,
            nacp_proto::Body::Response(response),
        );
        let decoded = nacp_proto::Decoded::Message(answer);
        hub.handle_message(
            now,
            peer,
            Inbound {
                bytes: Bytes::new(),
                decoded,
            },
        );
    }
    while hub.poll_event().is_some() {}
}

fn heartbeats(c: &mut Criterion) {
    let mut group = c.benchmark_group("link/heartbeats");
    for links in [100_usize, 10_000] {
        let (mut hub, mut now) = crowd(links, Some(Duration::from_secs(60)));
        let mut counts = std::collections::HashMap::new();
        group.throughput(Throughput::Elements(links as u64));
        group.bench_function(format!("{links}"), |b| {
            b.iter(|| {
                now += Duration::from_secs(1);
                hub.handle_timeout(now);
                answer_beats(&mut hub, now, &mut counts);
            });
        });
        assert_eq!(
            hub.links()
                .filter(|link| link.state == nacp_link::LinkState::Online)
                .count(),
            links,
            "every link has stayed online"
        );
    }
    group.finish();
}

criterion_group!(benches, messages, replay, heartbeats);
criterion_main!(benches);
