//! Backpressure (specification, sections 5 and 6).

use nacp_link::{Config, Interest, MessageReport, OverflowPolicy, Token};
use nacp_proto::{Body, RequestKind};
use nacp_test_support::link::{
    ACCEPTOR, Dice, Hand, Intake, Serve, World, ms, payload, quiet, secs,
};

/// A hand that ACKs nothing, at a node whose link has this much room.
fn full(config: Config) -> (World, Hand) {
    let mut world = World::with([config]);
    let hand = world.native(0, "a");
    (world, hand)
}

fn signals_heard<'a>(world: &'a World, hand: &Hand) -> Vec<&'a str> {
    let mut heard = hand.heard(world);
    heard.retain(|line| line.starts_with("signal"));
    heard
}

fn ask(world: &mut World, hand: &Hand, label: &str) {
    let body = Body::Request {
        kind: RequestKind::Ability,
        target: Some("work".into()),
        payload: payload(label),
        options: None,
    };
    hand.say(world, body);
}

#[test]
fn a_record_goes_out_only_if_no_more_than_the_cap_are_unacked_from_the_first_of_them() {
    let (mut world, hand) = full(quiet("b").queue_max_count(3));
    world.signals(0, "a", 1..=5);
    world.run();
    let info = world.node(0).info();
    assert_eq!((info.ack_pending.count, info.backlog.count), (3, 2));
    // The window is counted from the first: an ACK in the middle moves nothing.
    hand.ack_line(&mut world, "signal m2");
    world.run();
    assert_eq!(signals_heard(&world, &hand).len(), 3);
    hand.ack_line(&mut world, "signal m1");
    world.run();
    assert_eq!(
        signals_heard(&world, &hand),
        [
            "signal m1",
            "signal m2",
            "signal m3",
            "signal m4",
            "signal m5"
        ]
    );
}

#[test]
fn a_peer_has_4_mib_unaccepted_at_most_or_one_larger_message() {
    let (mut world, hand) = full(quiet("b"));
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    let mib = "x".repeat(1 << 20);
    for _ in 0..5 {
        world.signal(0, "a", &mib);
    }
    world.run();
    assert_eq!(world.waiting(hand.wire, ACCEPTOR).len(), 3);
    world.accept(hand.wire, ACCEPTOR, 3);
    world.signal(0, "a", &"l".repeat(5 << 20));
    world.run();
    assert_eq!(world.waiting(hand.wire, ACCEPTOR).len(), 2);
    world.accept(hand.wire, ACCEPTOR, 2);
    world.run();
    assert_eq!(world.waiting(hand.wire, ACCEPTOR).len(), 1);
}

#[test]
fn callers_without_room_wait_in_order_and_newcomers_behind_them() {
    let (mut world, hand) = full(quiet("b").queue_max_count(1));
    let tokens = world.signals(0, "a", 1..=4);
    world.run();
    assert_eq!(world.callers(0), 2);
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 4]);
    assert_eq!(world.reported(0, MessageReport::BacklogWarning), []);
    for number in 1..=8 {
        hand.ack_line(&mut world, &format!("signal m{number}"));
        if number <= 4 {
            world.signals(0, "a", [number + 4]);
        }
        world.run();
    }
    let expected: Vec<_> = (1..=8).map(|number| format!("signal m{number}")).collect();
    assert_eq!(signals_heard(&world, &hand), expected);
    assert_eq!(world.callers(0), 0);
}

#[test]
fn callers_without_room_keep_their_order_when_the_link_goes_offline() {
    let (mut world, hand) = full(quiet("b").queue_max_count(2).overflow(OverflowPolicy::Wait));
    world.signals(0, "a", 1..=6);
    world.run();
    hand.hang_up(&mut world);
    world.run();
    world.signals(0, "a", 7..=8);
    assert_eq!(world.callers(0), 4);
    let back = world.hand(0, "a");
    back.ack_all(&mut world, true);
    back.come(&mut world);
    let expected: Vec<_> = (1..=8).map(|number| format!("signal m{number}")).collect();
    assert_eq!(signals_heard(&world, &back), expected);
}

#[test]
fn a_notify_without_room_is_refused_and_counted_as_missed() {
    let (mut world, hand) = full(quiet("b").queue_max_count(1));
    hand.subscribe(&mut world, "x");
    world.run();
    world.signals(0, "a", 1..=2);
    let tokens = [world.emit(0, "x", "n0")[0], world.emit(0, "x", "n1")[0]];
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["refused"; 2]);
    hand.ack_line(&mut world, "answer subscribe x");
    world.run();
    hand.ack_line(&mut world, "signal m1");
    world.run();
    hand.ack_line(&mut world, "signal m2");
    world.run();
    world.emit(0, "x", "n2");
    world.run();
    let Body::Notify { seq, .. } = hand.last(&world, "notify n2").body else {
        panic!("not a notify");
    };
    assert_eq!(seq, Some(2));
}

#[test]
fn a_slow_app_holds_up_no_other() {
    let (mut world, _hand) = full(quiet("b").queue_max_count(1));
    let other = world.native(0, "c");
    other.ack_all(&mut world, true);
    world.signals(0, "a", 1..=5);
    world.run();
    let tokens = world.signals(0, "c", 1..=5);
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 5]);
}

#[test]
fn a_call_that_reaches_its_limit_or_is_given_up_leaves_its_place_to_the_next() {
    for gives_up in [false, true] {
        let (mut world, hand) = full(quiet("b").queue_max_count(1));
        world.signal(0, "a", "m1");
        let limit = Some(secs(5));
        let call = world.ask(0, "a", "r1", RequestKind::Ability, limit);
        world.signal(0, "a", "m2");
        world.run();
        assert_eq!(world.callers(0), 1);
        if gives_up {
            let (now, request) = (world.now(), world.sites[0].requests[&call].clone());
            let to = hand.app.clone();
            world.node(0).abandon(now, &to, &request);
            world.run();
        } else {
            world.advance_to(ms(4_999));
            assert_eq!(world.callers(0), 1);
            world.advance_to(secs(5));
            assert_eq!(world.outcome(0, call), "timeout");
        }
        assert_eq!(world.callers(0), 0);
        hand.ack_line(&mut world, "signal m1");
        world.run();
        assert_eq!(signals_heard(&world, &hand), ["signal m1", "signal m2"]);
        assert!(!hand.heard(&world).contains(&"request r1"));
    }
}

#[test]
fn an_answer_always_finds_room_and_evicts_nothing() {
    let (mut world, hand) = full(quiet("b").queue_max_count(1));
    for number in 1..=5 {
        ask(&mut world, &hand, &format!("r{number}"));
    }
    let tokens = world.signals(0, "a", 1..=2);
    world.run();
    let answers: Vec<_> = (1..=5)
        .map(|number| world.answer(0, &format!("r{number}")))
        .collect();
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 2]);
    hand.ack_all(&mut world, true);
    hand.ack_line(&mut world, "signal m1");
    world.run();
    assert_eq!(world.outcomes(0, &answers), ["delivered"; 5]);
}

#[test]
fn requests_above_16384_without_an_acked_answer_are_rejected() {
    let (mut world, hand) = full(quiet("b"));
    world.sites[0].serve = Serve::Echo;
    hand.ack_all(&mut world, false);
    let mark = world.mark();
    for _ in 0..20_000 {
        ask(&mut world, &hand, "r");
    }
    world.run();
    assert_eq!(world.handled(0).len(), 16_384);
    hand.ack_all(&mut world, true);
    hand.ack_line(&mut world, "answer r");
    let all: Vec<_> = world
        .crossings_since(mark, hand.wire, ACCEPTOR)
        .filter(|crossing| crossing.line.starts_with("answer"))
        .map(|crossing| crossing.message().id.clone())
        .collect();
    for id in all {
        hand.ack(&mut world, &id);
    }
    world.run();
    let heard = hand.heard_since(&world, mark);
    let count = |line: &str| heard.iter().filter(|heard| **heard == line).count();
    assert_eq!(count("answer r"), 16_384);
    assert_eq!(count("answer r: processor-rejected"), 3616);
}

#[test]
fn control_messages_stand_outside_window_and_caps_and_overtake() {
    let (mut world, hand) = full(quiet("b").queue_max_count(1));
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    world.signals(0, "a", 1..=3);
    for number in 1..=3 {
        hand.signal(&mut world, &format!("x{number}"));
    }
    world.run();
    assert_eq!(
        world.waiting(hand.wire, ACCEPTOR),
        ["ack x1", "ack x2", "ack x3", "signal m1"]
    );
}

#[test]
fn whoever_asks_and_does_not_listen_is_not_read() {
    let (mut world, hand) = full(quiet("b"));
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    for _ in 0..5000 {
        hand.signal(&mut world, "x");
    }
    world.run();
    assert!(world.wires[hand.wire].paused[ACCEPTOR]);
    assert_eq!(world.waiting(hand.wire, ACCEPTOR).len(), 4097);
    world.set_intake(hand.wire, ACCEPTOR, Intake::Open);
    world.run();
    assert!(!world.wires[hand.wire].paused[ACCEPTOR]);
    assert_eq!(world.handled(0).len(), 5000);
}

#[test]
fn two_nodes_with_tiny_caps_deliver_everything_in_order() {
    for policy in [OverflowPolicy::EvictOffline, OverflowPolicy::Wait] {
        let tiny = |name| quiet(name).queue_max_count(4).overflow(policy);
        let mut world = World::with([tiny("a"), tiny("b")]);
        world.link(0, 1);
        let tokens = world.signals(0, "b", 1..=500);
        let back = world.signals(1, "a", 1..=500);
        world.run();
        assert_eq!(world.outcomes(0, &tokens), vec!["delivered"; 500]);
        assert_eq!(world.outcomes(1, &back), vec!["delivered"; 500]);
        let expected: Vec<_> = (1..=500).map(|number| format!("m{number}")).collect();
        assert_eq!(world.handled(0), expected);
        assert_eq!(world.handled(1), expected);
        world.assert_at_rest(0);
        world.assert_at_rest(1);
    }
}

/// One random step of a node with two apps; the hands as they are now.
fn step(world: &mut World, dice: &mut Dice, hands: &mut [Hand; 2], tokens: &mut Vec<Token>) {
    let which = dice.roll(2);
    let name = ["a", "c"][which];
    let wire = hands[which].wire;
    match dice.roll(12) {
        0..=3 => tokens.push(world.signal(0, name, "m")),
        4 => tokens.push(world.request(0, name, "r")),
        5 => tokens.push(world.ask(0, name, "l", RequestKind::Ability, Some(secs(3)))),
        6 => {
            let intake = dice.pick(&[Intake::Open, Intake::Stalled, Intake::Unreported]);
            world.set_intake(wire, ACCEPTOR, intake);
        }
        7 => world.accept(wire, ACCEPTOR, dice.roll(4)),
        8 => hands[which].ack_all(world, dice.one_in(2)),
        9 => {
            let peer = world.wires[wire].peer(ACCEPTOR);
            let index = world.wires[wire].ways[ACCEPTOR].accepted.bulk;
            let now = world.now();
            world.node(0).handle_send_failed(now, peer, index);
        }
        10 => world.advance(ms(100 * dice.roll(50) as u64)),
        _ => {
            if hands[which].is_open(world) {
                hands[which].hang_up(world);
                world.run();
            }
            let mut next = world.hand(0, name);
            next.native = hands[which].native;
            if dice.one_in(4) {
                next.restart();
            }
            next.register(world);
            world.run();
            hands[which] = next;
        }
    }
    world.run();
}

#[test]
fn whatever_happens_caps_hold_and_books_and_waiters_come_back_to_zero() {
    let policies = [
        OverflowPolicy::EvictOffline,
        OverflowPolicy::Wait,
        OverflowPolicy::Evict,
    ];
    for (seed, policy) in (1..=40).flat_map(|seed| policies.map(|policy| (seed, policy))) {
        let mut dice = Dice::new(seed);
        let config = quiet("b").queue_max_count(6).overflow(policy);
        let mut world = World::with([config.max_unregistered_peers(1000)]);
        world.node(0).set_interest(Interest::NONE);
        let mut hands = [world.native(0, "a"), world.native(0, "c")];
        let mut tokens = Vec::new();
        for _ in 0..150 {
            step(&mut world, &mut dice, &mut hands, &mut tokens);
            let mut sum = [(0, 0); 3];
            for link in world.sites[0].node.links() {
                // A cut sets back what was out, and evicts nothing.
                assert!(
                    link.backlog.count <= 12,
                    "seed {seed}, {policy:?}: {link:?}"
                );
                assert!(link.ack_pending.count <= 6, "seed {seed}: {link:?}");
                for (sum, part) in
                    sum.iter_mut()
                        .zip([link.backlog, link.in_flight, link.ack_pending])
                {
                    *sum = (sum.0 + part.count, sum.1 + part.bytes);
                }
            }
            let info = world.node(0).info();
            let whole = [info.backlog, info.in_flight, info.ack_pending];
            let whole = whole.map(|part| (part.count, part.bytes));
            assert_eq!(sum, whole, "seed {seed}, {policy:?}");
        }
        for name in ["a", "c"] {
            world.disconnect(0, name);
        }
        world.advance(secs(300));
        for token in tokens {
            let outcome = world.outcome(0, token);
            assert!(outcome != "pending", "seed {seed}, {policy:?}: {token:?}");
        }
        world.assert_at_rest(0);
        assert_eq!(world.node(0).info().links, 0, "seed {seed}, {policy:?}");
    }
}
