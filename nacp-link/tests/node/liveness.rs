//! Activity, probes, and the receipts of slow transfers (specification, sections 4.7 and 4.8).

use nacp_link::{Config, LinkState, MessageReport};
use nacp_proto::{Lane, MessageType};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Intake, Serve, World, app, ms, quiet, secs};

fn activity(world: &mut World, site: usize, of: &str) -> Option<u64> {
    world.node(site).apps().activity(&app(of))
}

fn probe(world: &mut World, site: usize, to: &str) {
    let now = world.now();
    world.node(site).apps_mut().probe(now, &app(to));
    world.run();
}

/// Part of a message arrives at one end of a wire.
fn trickle(world: &mut World, site: usize, wire: usize, end: usize) {
    let (now, peer) = (world.now(), world.wires[wire].peer(end));
    world.node(site).handle_progress(now, peer);
    world.run();
}

fn times(world: &World, wire: usize, from: usize, wanted: &str) -> Vec<u128> {
    let said = world.timed(wire, from).into_iter();
    said.filter_map(|(at, line)| (line == wanted).then_some(at))
        .collect()
}

/// `a`, `b` and `c` with the gateway `g`. `a` and `c` have called `b`. Returns the wires of `a` and `b`.
fn behind_gateway(config: fn(&str) -> Config) -> (World, [usize; 2]) {
    let gateway = config("g").is_gateway(true);
    let mut world = World::with([config("a"), config("b"), config("c"), gateway]);
    world.sites[1].serve = Serve::Echo;
    let wires = [world.link(0, 3), world.link(1, 3)];
    world.link(2, 3);
    world.request(0, "b", "a0");
    world.request(2, "b", "c0");
    world.run();
    (world, wires)
}

#[test]
fn activity_counts_acks_and_parts_and_is_none_offline() {
    let mut world = World::with([quiet("b")]);
    assert_eq!(activity(&mut world, 0, "a"), None);
    let hand = world.native(0, "a");
    world.signal(0, "a", "m1");
    world.run();
    let before = activity(&mut world, 0, "a").unwrap();
    hand.ack_line(&mut world, "signal m1");
    world.run();
    assert_eq!(activity(&mut world, 0, "a"), Some(before + 1));
    trickle(&mut world, 0, hand.wire, ACCEPTOR);
    assert_eq!(activity(&mut world, 0, "a"), Some(before + 2));
    let now = world.now();
    let is_receiving =
        [999, 1000].map(|at| world.node(0).apps().is_receiving(now + ms(at), &app("a")));
    assert_eq!(is_receiving, [true, false]);
    hand.hang_up(&mut world);
    world.run();
    assert_eq!(activity(&mut world, 0, "a"), None);
}

#[test]
fn a_probe_is_answered_through_a_gateway_in_the_control_lane() {
    let (mut world, [wire, _]) = behind_gateway(quiet);
    let (before, mark) = (activity(&mut world, 0, "b").unwrap(), world.mark());
    probe(&mut world, 0, "b");
    assert_eq!(activity(&mut world, 0, "b"), Some(before + 2));
    let answers = world.crossings_since(mark, wire, ACCEPTOR);
    let answers: Vec<_> = answers
        .map(|sent| (sent.line.as_str(), sent.lane))
        .collect();
    let expected = ["ack heartbeat", "answer heartbeat"].map(|line| (line, Lane::Control));
    assert_eq!(answers, expected);
    assert_eq!(world.reported(0, MessageReport::ResponseError), []);
}

#[test]
fn an_unanswered_probe_suppresses_the_next_and_never_takes_the_link_offline() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    for second in 0..=25 {
        world.advance_to(secs(second));
        if second == 12 {
            hand.ack_line(&mut world, "heartbeat");
            world.run();
        } else if second == 14 {
            trickle(&mut world, 0, hand.wire, ACCEPTOR);
        }
        probe(&mut world, 0, "a");
    }
    let sent = times(&world, hand.wire, ACCEPTOR, "heartbeat");
    assert_eq!(sent, [0, 10_000, 12_000, 14_000, 24_000]);
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
}

#[test]
fn a_node_reports_its_memory_limit() {
    let mut world = World::with([quiet("a"), quiet("b").memory_max(1 << 20)]);
    let seen = [0, 1].map(|site| world.node(site).memory().max());
    let default = if usize::BITS == 32 { 1 << 30 } else { 4 << 30 };
    assert_eq!(seen, [default, 1 << 20]);
}

#[test]
fn a_slow_message_gets_two_receipts_a_second_unless_its_sender_is_foreign() {
    let mut world = World::with([quiet("b")]);
    let hands = [world.native(0, "native"), world.foreign(0, "foreign")];
    for step in 0..=16 {
        world.advance_to(ms(100 * step));
        for hand in &hands {
            trickle(&mut world, 0, hand.wire, ACCEPTOR);
        }
    }
    let receipts = hands.map(|hand| times(&world, hand.wire, ACCEPTOR, "receipt"));
    assert_eq!(receipts, [vec![500, 1000, 1500], vec![]]);
}

#[test]
fn messages_that_complete_quickly_get_no_receipt() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    for step in 0..20 {
        world.advance_to(ms(200 * step));
        trickle(&mut world, 0, hand.wire, ACCEPTOR);
        if step % 2 == 1 {
            hand.signal(&mut world, "m");
        }
    }
    assert_eq!(times(&world, hand.wire, ACCEPTOR, "receipt"), [0; 0]);
}

#[test]
fn a_message_that_was_accepted_into_buffers_times_out_only_after_its_last_receipt() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.hold(wire, DIALLER);
    world.signal(0, "b", "m1");
    // In bursts, as on a line that loses packets.
    for second in (0..=40).step_by(4) {
        world.advance_to(secs(second));
        trickle(&mut world, 1, wire, ACCEPTOR);
    }
    world.advance_to(secs(60));
    assert_eq!(world.changes(0, "b"), [(0, "online"), (50_000, "offline")]);
}

#[test]
fn rare_receipts_still_keep_a_connection_after_a_change_of_network() {
    let mut world = World::with(["a", "b"].map(|name| quiet(name).ack_timeout(secs(60))));
    let wire = world.link(0, 1);
    world.hold(wire, DIALLER);
    world.signal(0, "b", "m1");
    for step in 0..=80 {
        world.advance_to(ms(250) * step);
        trickle(&mut world, 1, wire, ACCEPTOR);
        if step == 20 {
            let now = world.now();
            world.node(0).handle_network_changed(now);
        }
    }
    assert_eq!(world.changes(0, "b"), [(0, "online")]);
}

#[test]
fn a_slow_leg_on_either_side_of_a_gateway_takes_no_link_offline() {
    let large = "l".repeat(10_000_000);
    for slow in 0..2 {
        let (mut world, wires) = behind_gateway(|name| Config::new(app(name)));
        // 25 kB/s: 400 s there, and as long back.
        for way in &mut world.wires[wires[slow]].ways {
            way.speed = 25;
        }
        let mut tokens = vec![world.request(0, "b", &large)];
        for second in (5..800).step_by(5) {
            let before = activity(&mut world, 0, "b");
            probe(&mut world, 0, "b");
            world.advance_to(secs(second));
            assert_ne!(activity(&mut world, 0, "b"), before);
            tokens.extend([0, 2].map(|site| world.request(site, "b", "small")));
        }
        world.advance_to(secs(810));
        for (at, token) in tokens.into_iter().enumerate() {
            let site = if at > 0 && at % 2 == 0 { 2 } else { 0 };
            assert!(world.outcome(site, token).starts_with("ok "), "call {at}");
        }
        for (site, of) in [(0, "b"), (0, "g"), (1, "a"), (1, "c"), (1, "g"), (2, "b")] {
            assert_eq!(world.changes(site, of), [(0, "online")], "{site} to {of}");
            assert_eq!(world.node(site).link(&app(of)).unwrap().replayed, 0);
        }
    }
}

#[test]
fn a_message_that_is_lost_during_a_slow_transfer_is_still_replayed() {
    let (mut world, [wire, slow]) = behind_gateway(quiet);
    world.advance_to(secs(1));
    world.wires[wire].ways[DIALLER].swallows = true;
    let token = world.request(0, "b", "lost");
    world.run();
    world.wires[wire].ways[DIALLER].swallows = false;
    for second in 1..=20 {
        world.advance_to(secs(second));
        trickle(&mut world, 3, slow, ACCEPTOR);
    }
    assert_eq!(world.outcome(0, token), "ok lost");
    assert_eq!(world.settled_at(0, token), Some(secs(11)));
}

#[test]
fn a_transfer_from_the_gateway_excuses_a_silent_app_for_one_grace_period_at_most() {
    let (mut world, [wire, silent]) = behind_gateway(quiet);
    world.advance_to(secs(1));
    world.hold(silent, ACCEPTOR);
    world.request(0, "b", "unheard");
    for second in 1..=131 {
        assert_eq!(world.state(0, "b"), Some(LinkState::Online));
        world.advance_to(secs(second));
        trickle(&mut world, 0, wire, DIALLER);
        if second % 2 == 0 {
            world.signal(3, "a", "complete");
            world.run();
        }
    }
    assert_eq!(world.changes(0, "b"), [(0, "online"), (131_000, "offline")]);
}

#[test]
fn a_message_from_the_gateway_that_has_begun_in_time_excuses_a_silent_app_until_its_end() {
    let (mut world, [wire, silent]) = behind_gateway(quiet);
    world.advance_to(secs(1));
    world.hold(silent, ACCEPTOR);
    world.request(0, "b", "unheard");
    for second in 1..=400 {
        world.advance_to(secs(second));
        trickle(&mut world, 0, wire, DIALLER);
    }
    world.signal(3, "a", "complete");
    world.advance(secs(1));
    assert_eq!(world.changes(0, "b"), [(0, "online"), (401_000, "offline")]);
}

#[test]
fn a_transfer_that_has_stopped_does_not_delay_a_takeover() {
    let mut world = World::with([quiet("b")]);
    let old = world.native(0, "a");
    for second in 0..=1 {
        world.advance_to(secs(second));
        trickle(&mut world, 0, old.wire, ACCEPTOR);
    }
    world.hand(0, "a").register(&mut world);
    world.advance_to(secs(3));
    let expected = [(0, "online"), (3000, "offline"), (3000, "online")];
    assert_eq!(world.changes(0, "a"), expected);
}

#[test]
fn a_large_message_that_is_not_accepted_has_a_native_link_checked() {
    for (is_native, bytes, changes) in [(true, 16 << 10, 2), (true, 100, 1), (false, 16 << 10, 1)] {
        let mut world = World::with([Config::new(app("b"))]);
        let hand = match is_native {
            true => world.native(0, "a"),
            false => world.foreign(0, "a"),
        };
        hand.ack_all(&mut world, true);
        world.run();
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        world.signal(0, "a", &"x".repeat(bytes));
        world.advance_to(secs(29));
        let expected = [(0, "online"), (12_500, "offline")];
        assert_eq!(
            world.changes(0, "a"),
            expected[..changes],
            "{is_native} {bytes}"
        );
    }
}

#[test]
fn a_transport_that_keeps_accepting_large_messages_causes_no_check() {
    let mut world = World::with([Config::new(app("b"))]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    for _ in 0..12 {
        world.signal(0, "a", &"x".repeat(16 << 10));
    }
    for _ in 0..12 {
        world.advance(secs(2));
        // The ACKs earn keepalive ACKs, which go first.
        let keepalives = world.wires[hand.wire].ways[ACCEPTOR].outbox[0].len();
        world.accept(hand.wire, ACCEPTOR, keepalives + 1);
        world.run();
    }
    let requests = world.node(0).totals().sent_of(Some(MessageType::Request));
    assert_eq!((requests, world.changes(0, "a").len()), (0, 1));
}
