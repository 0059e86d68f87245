//! A gateway and a foreign sender, which never replays a relayed message (specification, 9.1.6 to 9.1.8).

use nacp_link::{Config, MessageReport};
use nacp_proto::{Body, Decl, Decoded, RequestKind, Response};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, app, id, ms, payload, quiet, secs};

const PADDING: &str = "~";

/// A gateway with a foreign `a` and a native `c`.
fn start(config: Config) -> (World, Hand, Hand) {
    let mut world = World::with([config.is_gateway(true).relay_max_bytes(10_000)]);
    let a = world.foreign(0, "a");
    let c = world.native(0, "c");
    (world, a, c)
}

fn padded(label: &str, bytes: usize) -> String {
    label.to_owned() + &PADDING.repeat(bytes)
}

fn request(world: &mut World, from: &Hand, label: &str, bytes: usize) {
    let body = Body::Request {
        kind: RequestKind::Event,
        target: Some("work".into()),
        payload: payload(&padded(label, bytes)),
        options: None,
    };
    from.say_as(world, id(label), &from.app, &app("c"), body);
}

fn respond(world: &mut World, from: &Hand, request: &str, bytes: usize) {
    let response = Response::ok(id(request), payload(&padded("", bytes)));
    let fresh = world.fresh_id();
    from.say_as(world, fresh, &from.app, &app("c"), Body::Response(response));
}

/// Returns what a hand has been sent by or in the name of another app.
fn relayed(world: &World, hand: &Hand) -> Vec<String> {
    let is_relayed = |it: &Decoded| *it.envelope().from != hand.node;
    let crossings = world.crossings_since(0, hand.wire, ACCEPTOR);
    let crossings = crossings.filter(|it| it.decoded.as_ref().is_some_and(is_relayed));
    let words = |line: &str| line.replace(PADDING, "");
    crossings.map(|it| words(&it.line)).collect()
}

fn leave(world: &mut World, hand: &Hand) {
    hand.hang_up(world);
    world.run();
}

#[test]
fn its_messages_wait_for_an_offline_app_in_order() {
    let (mut world, a, c) = start(quiet("g"));
    leave(&mut world, &c);
    respond(&mut world, &a, "q1", 0);
    request(&mut world, &a, "r1", 0);
    world.advance(secs(119));
    let c = world.native(0, "c");
    request(&mut world, &a, "r2", 0);
    world.run();
    assert_eq!(
        relayed(&world, &c),
        ["answer ?q1", "request r1", "request r2"]
    );
    assert_eq!(world.reported(0, MessageReport::GatewayError), []);
}

#[test]
fn a_native_senders_messages_do_not_wait() {
    let (mut world, _, c) = start(quiet("g"));
    let b = world.native(0, "b");
    leave(&mut world, &c);
    request(&mut world, &b, "r1", 0);
    world.run();
    let c = world.native(0, "c");
    assert_eq!(relayed(&world, &c), [""; 0]);
}

#[test]
fn its_waiting_requests_fail_when_the_app_is_dropped() {
    let (mut world, a, c) = start(quiet("g"));
    leave(&mut world, &c);
    request(&mut world, &a, "r1", 0);
    world.advance(ms(119_999));
    assert_eq!(relayed(&world, &a), [""; 0]);
    world.advance(ms(1));
    assert_eq!(relayed(&world, &a), ["answer r1: no-route"]);
    let c = world.native(0, "c");
    assert_eq!(relayed(&world, &c), [""; 0]);
}

#[test]
fn beyond_its_share_only_the_calls_of_further_messages_fail() {
    let (mut world, a, c) = start(quiet("g"));
    leave(&mut world, &c);
    request(&mut world, &a, "r1", 10_000);
    request(&mut world, &a, "r2", 0);
    respond(&mut world, &a, "q1", 10_000);
    world.run();
    assert_eq!(relayed(&world, &a), ["answer r2: limit-reached"]);
    let c = world.native(0, "c");
    assert_eq!(
        relayed(&world, &c),
        ["request r1", "answer ?q1: processor-rejected"]
    );
    leave(&mut world, &c);
    request(&mut world, &a, "r3", 0);
    world.run();
    let c = world.native(0, "c");
    assert_eq!(
        relayed(&world, &c),
        ["request r3"],
        "its share is free again"
    );
}

#[test]
fn a_message_above_the_destinations_limit_fails_its_call() {
    let mut world = World::with([quiet("g").is_gateway(true)]);
    let a = world.foreign(0, "a");
    let mut c = world.hand(0, "c");
    c.native.as_mut().unwrap().max_message_bytes = 4_000;
    c.come(&mut world);
    request(&mut world, &a, "r1", 5_000);
    respond(&mut world, &a, "q1", 5_000);
    world.run();
    assert_eq!(relayed(&world, &a), ["answer r1: too-large"]);
    assert_eq!(relayed(&world, &c), ["answer ?q1: processor-rejected"]);
}

/// Sends `c`, which does not read, more than the sender's share.
fn congested() -> (World, Hand, Hand) {
    let (mut world, a, c) = start(quiet("g"));
    world.set_intake(c.wire, ACCEPTOR, Intake::Stalled);
    for label in ["r1", "r2", "r3", "r4"] {
        request(&mut world, &a, label, 6_000);
    }
    world.run();
    assert!(world.wires[a.wire].paused[ACCEPTOR]);
    (world, a, c)
}

#[test]
fn it_is_not_read_while_a_destination_is_behind_and_loses_nothing() {
    let (mut world, a, c) = congested();
    world.advance(secs(6));
    assert!(world.wires[a.wire].paused[ACCEPTOR]);
    world.set_intake(c.wire, ACCEPTOR, Intake::Open);
    world.run();
    assert!(!world.wires[a.wire].paused[ACCEPTOR]);
    assert_eq!(
        relayed(&world, &c),
        ["request r1", "request r2", "request r3", "request r4"]
    );
}

#[test]
fn a_destination_delays_its_other_messages_by_one_ack_timeout_at_most() {
    let (mut world, a, _) = congested();
    world.advance(ms(9_999));
    assert!(world.wires[a.wire].paused[ACCEPTOR]);
    world.advance(ms(1));
    request(&mut world, &a, "r5", 6_000);
    world.run();
    assert!(!world.wires[a.wire].paused[ACCEPTOR]);
    assert_eq!(world.reported(0, MessageReport::GatewayError), []);
}

#[test]
fn it_is_read_again_when_that_destination_disconnects() {
    let (mut world, a, c) = congested();
    leave(&mut world, &c);
    assert!(!world.wires[a.wire].paused[ACCEPTOR]);
}

#[test]
fn a_slow_reader_does_not_renew_the_pause_with_each_message() {
    let (mut world, a, c) = congested();
    for second in 1..=12 {
        request(&mut world, &a, &format!("s{second}"), 6_000);
        world.accept(c.wire, ACCEPTOR, 1);
        world.advance_to(secs(second));
        assert_eq!(
            world.wires[a.wire].paused[ACCEPTOR],
            second < 10,
            "{second}"
        );
    }
}

#[test]
fn a_refusal_waits_for_a_sender_that_is_offline() {
    let (mut world, a, c) = start(quiet("g"));
    leave(&mut world, &c);
    request(&mut world, &a, "r1", 0);
    world.advance(secs(100));
    leave(&mut world, &a);
    world.advance(secs(30));
    let a = world.foreign(0, "a");
    assert_eq!(relayed(&world, &a), ["answer r1: no-route"]);
}

#[test]
fn a_held_answer_outlasts_its_sender_and_keeps_its_user() {
    let mut world = World::with([quiet("g").is_gateway(true), quiet("c")]);
    let wire = world.link(1, 0);
    let a = world.foreign(0, "a");
    let call = world.request(1, "a", "q1");
    let reply = |world: &mut World, line, payload| {
        world.run();
        let response = Body::Response(Response::ok(a.last_id(world, line), payload));
        let fresh = world.fresh_id();
        a.say_as(world, fresh, &a.app, &app("c"), response);
        world.run();
    };
    reply(&mut world, "introduce", Decl::default().to_payload());
    world.cut(wire);
    reply(&mut world, "request q1", payload("done"));
    a.say(&mut world, Body::Unregister);
    world.run();
    assert_eq!(world.state(0, "a"), None);
    world.link(1, 0);
    assert_eq!(world.outcome(1, call), "ok done");
}

#[test]
fn in_a_fabric_a_message_follows_its_destination_to_any_gateway() {
    for (left, returned) in [(0, 1), (1, 0), (1, 1), (1, 2)] {
        let mut world = World::with([(); 3].map(|()| quiet("g").is_gateway(true).has_fabric(true)));
        let (a, c) = (world.foreign(0, "a"), world.native(left, "c"));
        world.advance(secs(5));
        leave(&mut world, &c);
        world.advance(secs(1));
        request(&mut world, &a, "r1", 0);
        world.advance(secs(1));
        let c = world.native(returned, "c");
        world.advance(secs(1));
        assert_eq!(relayed(&world, &c), ["request r1"], "{left} to {returned}");
    }
}

#[test]
fn in_a_fabric_a_held_request_fails_when_its_destination_is_dropped() {
    let mut world = World::with([(); 2].map(|()| quiet("g").is_gateway(true).has_fabric(true)));
    let (a, c) = (world.foreign(0, "a"), world.native(1, "c"));
    world.advance(secs(5));
    leave(&mut world, &c);
    world.advance(secs(1));
    request(&mut world, &a, "r1", 0);
    world.advance(secs(120));
    assert_eq!(relayed(&world, &a), ["answer r1: no-route"]);
}
