//! A node that is a gateway: a switch (specification, section 9).

use nacp_link::{LinkState, MessageReport};
use nacp_proto::{AppId, Body, Lane, Message, MessageId, RequestKind, Signal};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, ack, app, id, payload, quiet, secs};
use serde_json::json;

/// A gateway `g` with `a` and `c` online.
fn start() -> (World, Hand, Hand) {
    let mut world = World::with([quiet("g").is_gateway(true).relay_max_bytes(10_000)]);
    let a = world.native(0, "a");
    let c = world.native(0, "c");
    (world, a, c)
}

fn to(world: &mut World, hand: &Hand, destination: &str, message: &str, body: Body) {
    hand.say_as(world, id(message), &hand.app, &app(destination), body);
}

fn signal(label: &str) -> Body {
    Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload(label)),
    }
}

fn request(label: &str) -> Body {
    Body::Request {
        kind: RequestKind::Ability,
        target: Some("work".into()),
        payload: payload(label),
        options: None,
    }
}

#[test]
fn a_message_for_an_app_here_passes_byte_for_byte_without_ack_dedup_or_dispatch() {
    let (mut world, a, c) = start();
    let mark = world.mark();
    // Odd but legal bytes: extra keys, another order.
    let odd = json!({"zz": [1, 2], "type": "request", "to": "c", "meta": {"kind": "ability", "extra": 1}, "payload": {"k": null}, "t": 5});
    a.say_json(&mut world, odd);
    a.say_json(&mut world, json!({"type": "signal", "to": "c"}));
    a.say_json(&mut world, json!({"type": "novelty", "to": "c"}));
    to(&mut world, &a, "c", "one", signal("m1"));
    to(&mut world, &a, "c", "one", signal("m1"));
    world.run();
    let bytes = |wire: usize, end: usize| {
        let crossings = world.crossings_since(mark, wire, end);
        crossings
            .map(|crossing| crossing.bytes.clone())
            .collect::<Vec<_>>()
    };
    let sent = bytes(a.wire, a.end);
    assert_eq!(sent.len(), 5);
    assert_eq!(bytes(c.wire, ACCEPTOR), sent);
    assert_eq!(a.heard_since(&world, mark), Vec::<&str>::new());
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::GatewaySuccess),
        [(0, "forwarded"); 5]
    );
    assert_eq!(world.node(0).totals().sent_of(None), 5);
}

#[test]
fn acks_and_heartbeats_overtake_at_a_gateway_too() {
    let (mut world, a, c) = start();
    world.set_intake(a.wire, ACCEPTOR, Intake::Stalled);
    to(&mut world, &c, "a", "one", signal("x1"));
    to(&mut world, &c, "a", "two", ack(id("of-a")));
    let heartbeat = Body::Request {
        kind: RequestKind::Ability,
        target: Some("NApp.heartbeat".into()),
        payload: payload("c"),
        options: None,
    };
    to(&mut world, &c, "a", "three", heartbeat);
    world.run();
    assert_eq!(
        world.waiting(a.wire, ACCEPTOR),
        ["ack ?of-a", "heartbeat", "signal x1"]
    );
    world.set_intake(a.wire, ACCEPTOR, Intake::Open);
    world.run();
    let heartbeat = world.crossings_since(0, a.wire, ACCEPTOR);
    let lanes: Vec<_> = heartbeat.map(|crossing| crossing.lane).collect();
    assert_eq!(lanes[2..], [Lane::Control, Lane::Control, Lane::Bulk]);
}

#[test]
fn a_heartbeat_from_an_outbox_keeps_its_place_at_a_gateway() {
    let (mut world, a, c) = start();
    world.set_intake(a.wire, ACCEPTOR, Intake::Stalled);
    to(&mut world, &c, "a", "one", signal("x1"));
    let heartbeat = Body::Request {
        kind: RequestKind::Ability,
        target: Some("NApp.heartbeat".into()),
        payload: payload("c"),
        options: None,
    };
    let queued = MessageId::sequenced(1, 7);
    c.say_as(&mut world, queued, &c.app, &app("a"), heartbeat);
    world.run();
    assert_eq!(world.waiting(a.wire, ACCEPTOR), ["signal x1", "heartbeat"]);
}

#[test]
fn what_cannot_pass_is_dropped_and_reported_and_no_sender_is_harmed() {
    let (mut world, a, c) = start();
    c.hang_up(&mut world);
    world.run();
    let stranger = world.hand(0, "s");
    let mark = world.mark();
    // To an app that is offline, to nobody, back to where it came from, and a register.
    to(&mut world, &a, "c", "one", signal("m1"));
    to(&mut world, &a, "z", "two", signal("m2"));
    to(&mut world, &a, "a", "three", signal("m3"));
    let register = a.register_body();
    to(&mut world, &a, "c", "four", register);
    let wildcard = Message::new(id("five"), app("a"), AppId::any(), signal("m5"));
    a.say_bytes(&mut world, wildcard.encode().to_bytes());
    world.run();
    assert_eq!(a.heard_since(&world, mark), Vec::<&str>::new());
    assert_eq!(stranger.heard(&world), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::GatewayError),
        [(0, "dropped"); 5]
    );
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert!(a.is_open(&world));
}

#[test]
fn a_request_or_subscribe_to_an_unknown_app_is_answered_in_its_name() {
    let (mut world, a, _) = start();
    let mark = world.mark();
    to(&mut world, &a, "z", "one", request("r1"));
    let target_sub_name = "x".into();
    to(
        &mut world,
        &a,
        "z",
        "two",
        Body::Subscribe { target_sub_name },
    );
    world.run();
    assert_eq!(
        a.heard_since(&world, mark),
        ["answer r1: no-route", "answer subscribe x: no-route"]
    );
    assert_eq!(a.last(&world, "answer r1: no-route").from, app("z"));
    // One that is offline may come back: its sender repeats what it must.
    let d = world.native(0, "d");
    d.hang_up(&mut world);
    world.run();
    let mark = world.mark();
    to(&mut world, &a, "d", "three", request("r2"));
    world.run();
    assert_eq!(a.heard_since(&world, mark), Vec::<&str>::new());
}

#[test]
fn a_source_that_is_not_bound_to_the_peer_passes_nothing() {
    let (mut world, a, c) = start();
    let mark = world.mark();
    let fresh = world.fresh_id();
    a.say_as(&mut world, fresh, &app("z"), &app("c"), signal("m1"));
    world.run();
    assert_eq!(c.heard_since(&world, mark), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::InboundError),
        [(0, "source-mismatch")]
    );
}

#[test]
fn each_sender_has_its_own_room_towards_a_slow_app_and_half_of_it_for_notifies() {
    let (mut world, a, c) = start();
    let other = world.native(0, "d");
    world.set_intake(c.wire, ACCEPTOR, Intake::Stalled);
    let large = "x".repeat(900);
    let notify = |label: &str| Body::Notify {
        parent_id: id("some"),
        target_sub_name: "x".into(),
        hit_sub_name: "x".into(),
        payload: payload(label),
        seq: None,
        joined: None,
    };
    for number in 0..20 {
        to(&mut world, &a, "c", &format!("n{number}"), notify(&large));
    }
    world.run();
    assert_eq!(world.waiting(c.wire, ACCEPTOR).len(), 5);
    for number in 0..20 {
        to(&mut world, &a, "c", &format!("s{number}"), signal(&large));
    }
    world.run();
    assert_eq!(world.waiting(c.wire, ACCEPTOR).len(), 11);
    to(&mut world, &other, "c", "one", signal("of d"));
    world.run();
    assert_eq!(world.waiting(c.wire, ACCEPTOR).len(), 12);
    assert_eq!(world.reported(0, MessageReport::GatewayError).len(), 29);
}

#[test]
fn a_message_that_is_too_large_for_its_destination_does_not_pass() {
    let (mut world, a, _) = start();
    let mut small = world.hand(0, "d");
    small.native.as_mut().unwrap().max_message_bytes = 500;
    small.come(&mut world);
    let mark = world.mark();
    to(&mut world, &a, "d", "one", signal(&"x".repeat(500)));
    to(&mut world, &a, "d", "two", signal("m2"));
    world.run();
    assert_eq!(small.heard_since(&world, mark), ["signal m2"]);
}

#[test]
fn a_node_that_is_no_gateway_drops_what_is_addressed_to_others() {
    let mut world = World::with([quiet("b")]);
    let (a, c) = (world.native(0, "a"), world.native(0, "c"));
    let mark = world.mark();
    to(&mut world, &a, "c", "one", request("r1"));
    world.run();
    assert_eq!(c.heard_since(&world, mark), Vec::<&str>::new());
    assert_eq!(a.heard_since(&world, mark), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::GatewayError),
        [(0, "dropped")]
    );
}

#[test]
fn a_gateway_keeps_no_copy_of_what_was_accepted() {
    let (mut world, a, c) = start();
    for number in 0..100 {
        to(&mut world, &a, "c", &format!("s{number}"), signal("m"));
    }
    world.run();
    world.assert_at_rest(0);
    // No ACK is waited for.
    world.advance_to(secs(60));
    assert_eq!(world.state(0, "c"), Some(LinkState::Online));
    assert!(c.is_open(&world));
}
