//! Deduplication (specification, sections 6 and 8).

use nacp_proto::{Body, Signal};
use nacp_test_support::link::{ACCEPTOR, Hand, World, app, id, ms, payload, quiet};

fn say(world: &mut World, hand: &Hand, from: &str, message: &str, label: &str) {
    let signal = Signal::Normal(payload(label));
    let parent_id = id("run");
    let body = Body::Signal { parent_id, signal };
    hand.say_as(world, id(message), &app(from), &hand.node, body);
    world.run();
}

#[test]
fn a_repeat_is_acked_again_and_not_handled_again() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    let mark = world.mark();
    for _ in 0..1000 {
        say(&mut world, &hand, "a", "one", "m1");
    }
    assert_eq!(hand.heard_since(&world, mark), vec!["ack m1"; 1000]);
    assert_eq!(world.handled(0), ["m1"]);
}

/// `a` sends `b` 1024 messages, and only the first ACK comes back. The wire.
fn one_ack_of_1024(world: &mut World) -> usize {
    let wire = world.link(0, 1);
    world.hold(wire, ACCEPTOR);
    world.signals(0, "b", 1..=512);
    for number in 513..=1024 {
        world.request(0, "b", &format!("m{number}"));
    }
    world.run();
    assert_eq!(world.handled(1).len(), 1024);
    world.release_some(wire, ACCEPTOR, 1);
    world.run();
    wire
}

#[test]
fn known_ids_survive_the_connection() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let mut wire = one_ack_of_1024(&mut world);
    for repeats in [1023, 1022, 1021, 1020, 1019] {
        world.cut(wire);
        wire = world.dial(0, 1).0;
        world.hold(wire, ACCEPTOR);
        world.run();
        // The ACK of the register, its answer, and one more.
        world.release_some(wire, ACCEPTOR, 3);
        world.run();
        let acks = world.said(wire, ACCEPTOR);
        let acks = acks.iter().filter(|line| line.starts_with("ack m"));
        assert_eq!(acks.count(), repeats);
    }
    world.release(wire, ACCEPTOR);
    world.run();
    assert_eq!(world.handled(1).len(), 1024);
    for number in 513..=1024 {
        world.answer(1, &format!("m{number}"));
    }
    world.advance(ms(1));
    world.assert_at_rest(0);
    world.assert_at_rest(1);
}

#[test]
fn what_is_sent_during_a_replay_pushes_no_repeatable_id_out() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = one_ack_of_1024(&mut world);
    world.cut(wire);
    let wire = world.dial(0, 1).0;
    world.hold(wire, ACCEPTOR);
    world.run();
    world.release_some(wire, ACCEPTOR, 4);
    world.run();
    world.signals(0, "b", 1025..=1524);
    world.run();
    world.cut(wire);
    let info = world.node(0).info();
    assert_eq!(info.backlog.count, 1521);
    world.link(0, 1);
    let expected: Vec<_> = (1..=1524).map(|number| format!("m{number}")).collect();
    assert_eq!(world.handled(1), expected);
}

#[test]
fn ack_pending_follows_the_cap_up_to_3072_and_its_replay_is_recognized() {
    for (cap, out) in [(2000, 2000), (10_000, 3072)] {
        let mut world = World::with([quiet("a").queue_max_count(cap), quiet("b")]);
        let wire = world.link(0, 1);
        world.hold(wire, ACCEPTOR);
        let tokens = world.signals(0, "b", 1..=4000);
        world.run();
        assert_eq!(world.handled(1).len(), out);
        world.cut(wire);
        world.link(0, 1);
        assert_eq!(world.outcomes(0, &tokens), vec!["delivered"; 4000]);
        assert_eq!(world.handled(1).len(), 4000);
    }
}

#[test]
fn the_last_4096_ids_are_known_and_older_ones_are_forgotten() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    for number in 1..=4097 {
        say(&mut world, &hand, "a", &number.to_string(), "m");
    }
    say(&mut world, &hand, "a", "2", "repeat");
    say(&mut world, &hand, "a", "1", "forgotten");
    assert_eq!(world.handled(0).len(), 4098);
    assert_eq!(world.handled(0)[4097], "forgotten");
}

#[test]
fn two_apps_may_use_one_id_also_behind_one_gateway() {
    let mut world = World::with([quiet("b")]);
    let gateway = world.chosen(0, "g", true);
    let (a, c) = (world.foreign(0, "a"), world.foreign(0, "c"));
    for _ in 0..2 {
        say(&mut world, &a, "a", "1", "of a");
        say(&mut world, &c, "c", "1", "of c");
        say(&mut world, &gateway, "d", "1", "of d");
        say(&mut world, &gateway, "e", "1", "of e");
    }
    assert_eq!(world.handled(0), ["of a", "of c", "of d", "of e"]);
}

#[test]
fn notifies_are_not_deduplicated() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    world.subscribe(0, "a", "x");
    world.run();
    hand.respond(&mut world, "subscribe x", "fine");
    let parent_id = hand.last_id(&world, "subscribe x");
    for _ in 0..3 {
        hand.notify(&mut world, &parent_id, "x", "n");
    }
    world.run();
    assert_eq!(world.sites[0].hits.len(), 3);
}
