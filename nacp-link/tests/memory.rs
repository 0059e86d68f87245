//! What an idle link costs, and that a busy one allocates nothing for the node itself.
#![expect(clippy::unwrap_used, reason = "a test fails where it cannot go on")]
#![expect(
    clippy::print_stdout,
    reason = "the figures are what the test is run by hand for"
)]

use std::time::Instant;

use nacp_link::{Config, Node, Origin, PeerId, Source, Token, Transmit};
use nacp_proto::{Accepted, AppId, Inbound, Message, MessageId, Payload, Signal};
use nacp_test_support::alarm::check_record;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

fn live_bytes() -> usize {
    let stats = HEAP.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

fn total_blocks() -> u64 {
    let stats = HEAP.stats();
    (stats.allocations + stats.reallocations) as u64
}

#[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
fn epoch() -> Instant {
    Instant::now()
}

fn node(name: &str, seed: u8, now: Instant) -> Node {
    let config = Config::new(AppId::new(name).unwrap());
    Node::new(config, now, 0.0, [seed; 32]).unwrap()
}

/// One end of a connection: a node, its name for the peer, and what it has sent there.
struct End<'a> {
    node: &'a mut Node,
    peer: PeerId,
    sent: Accepted,
}

fn carry(now: Instant, from: &mut End<'_>, to: &mut End<'_>) -> usize {
    let mut moved = 0;
    while let Some(transmit) = from.node.poll_transmit() {
        let Transmit::Send { lane, encoded, .. } = transmit else {
            continue;
        };
        moved += 1;
        from.sent.count(lane);
        let bytes = encoded.to_bytes();
        let decoded = Message::decode(&bytes).unwrap();
        to.node
            .handle_message(now, to.peer, Inbound { bytes, decoded });
    }
    from.node.handle_accepted(now, from.peer, from.sent);
    moved
}

fn settle(now: Instant, a: &mut End<'_>, b: &mut End<'_>) {
    while carry(now, a, b) + carry(now, b, a) > 0 {
        while a.node.poll_event().is_some() {}
        while b.node.poll_event().is_some() {}
    }
}

fn link(now: Instant, guest: &mut Node, hub: &mut Node) -> (PeerId, PeerId) {
    let dial = guest.connect(now, Some(hub.app_id().clone()), None, None);
    let at_guest = guest.handle_connected(now, Origin::Dialled(dial.unwrap()));
    let at_hub = hub.handle_connected(now, Origin::Accepted(Source::Unknown));
    let mut a = End {
        node: guest,
        peer: at_guest,
        sent: Accepted::default(),
    };
    let mut b = End {
        node: hub,
        peer: at_hub,
        sent: Accepted::default(),
    };
    settle(now, &mut a, &mut b);
    (at_guest, at_hub)
}

/// One test, because the heap is counted for the whole process.
#[test]
fn an_idle_link_takes_its_recorded_memory_and_a_busy_one_settles_back_to_what_it_had() {
    let (now, baseline) = (epoch(), live_bytes());
    let mut hub = node("hub", 1, now);
    const LINKS: usize = 2048;
    for index in 0..LINKS {
        let mut guest = node(&format!("guest-{index}"), 2, now);
        link(now, &mut guest, &mut hub);
    }
    assert_eq!(hub.info().links, LINKS);
    let per_link = (live_bytes() - baseline) / LINKS;
    check_record("bytes per idle link", per_link, 2474);
    drop(hub);

    let (mut a, mut b) = (node("a", 3, now), node("b", 4, now));
    let (at_a, at_b) = link(now, &mut a, &mut b);
    let mut a = End {
        node: &mut a,
        peer: at_a,
        sent: Accepted {
            control: 3,
            bulk: 0,
        },
    };
    let mut b = End {
        node: &mut b,
        peer: at_b,
        sent: Accepted {
            control: 4,
            bulk: 0,
        },
    };
    let round = |a: &mut End<'_>, b: &mut End<'_>| {
        for token in 0..64 {
            let signal = Signal::Normal(Payload::empty());
            let to = b.node.app_id().clone();
            let run = MessageId::sequenced(0, 0);
            let sent = (a.node).signal(now, &to, &run, &signal, Some(Token(token)));
            assert!(sent.is_ok());
        }
        settle(now, a, b);
    };
    // The dedup window fills before anything is in its steady state.
    for _ in 0..128 {
        round(&mut a, &mut b);
    }
    let (before, blocks) = (live_bytes(), total_blocks());
    for _ in 0..64 {
        round(&mut a, &mut b);
    }
    let after = live_bytes();
    let allocations = (total_blocks() - blocks) as f64 / 4096.0;
    println!("{allocations:.2} allocations per acknowledged signal");
    // Two for the signal's bytes, which the record and its transmit share. The ACK of many takes a part
    // of one.
    assert!(
        allocations <= 2.5,
        "{allocations} allocations per acknowledged signal"
    );
    assert_eq!(after, before, "the steady state keeps nothing");
}
