//! Peers of release 0.1, which have native ids and an `instance`, but no `link` (specification, section 11).

use nacp_link::LinkState;
use nacp_proto::{Body, MessageId, Payload, RequestKind, Response, Signal};
use nacp_test_support::link::{Hand, World, app, payload, quiet};
use serde_json::{Value, json};

const INSTANCE: &str = "0123456789abcdef0123456789abcdef";

/// Returns the payload of the last message with this description, including keys that the decoder ignores.
fn raw_payload(world: &World, line: &str) -> Value {
    let sent = world.log.iter().rfind(|sent| sent.line == line).unwrap();
    let message = Payload::from_cbor(sent.bytes.clone()).unwrap();
    message.decode::<Value>().unwrap()["payload"].take()
}

/// Accepts the node's register with a session token, then disconnects.
fn accept(world: &mut World, session: &str) {
    let (hand, _) = world.dialled_by(0, "old");
    world.run();
    let info = json!({"isGateway": false, "instance": INSTANCE, "session": session});
    let response = Response::ok(
        hand.last_id(world, "register"),
        Payload::new(&info).unwrap(),
    );
    hand.say(world, Body::Response(response));
    hand.hang_up(world);
    world.run();
}

fn register(world: &mut World, to: &str) {
    let info = json!({"isGateway": false, "instance": INSTANCE});
    let version = json!({"major": 2, "minor": 1});
    world.hand(0, "old").say_json(
        world,
        json!({"v": version, "type": "register", "to": to, "meta": {}, "payload": info}),
    );
    world.run();
}

#[test]
fn a_register_presents_the_latest_session_until_the_link_is_dropped() {
    let mut world = World::with([quiet("a")]);
    let mut expected = Value::Null;
    for session in ["1", "2", "3"].map(|digit| digit.repeat(32)) {
        accept(&mut world, &session);
        assert_eq!(raw_payload(&world, "register")["holds"], expected);
        expected = json!([session]);
    }
    world.disconnect(0, "old");
    accept(&mut world, INSTANCE);
    assert_eq!(raw_payload(&world, "register")["holds"], Value::Null);
}

#[test]
fn the_session_is_confirmed_when_the_old_app_dials_back() {
    let mut world = World::with([quiet("a")]);
    accept(&mut world, INSTANCE);
    let instance = raw_payload(&world, "register")["instance"].take();
    register(&mut world, "a");
    let answer = raw_payload(&world, "answer register");
    assert_eq!(
        [&answer["instance"], &answer["session"], &answer["resumed"]],
        [&instance, &json!(INSTANCE), &json!(true)]
    );
}

#[test]
fn an_old_app_may_register_without_naming_its_target() {
    let mut world = World::with([quiet("a")]);
    register(&mut world, "*");
    assert_eq!(world.state(0, "old"), Some(LinkState::Online));
}

#[test]
fn first_messages_through_a_gateway_are_handled_unless_the_sender_has_a_link_id() {
    for (is_old, expected) in [(true, vec!["e1", "pause"]), (false, vec![])] {
        let mut world = World::with([quiet("a")]);
        let gateway = world.chosen(0, "g", true);
        let hand = Hand {
            app: app("z"),
            native: gateway.native.filter(|_| !is_old),
            ..gateway
        };
        let id = |n| MessageId::sequenced(n, 7);
        let job = Body::Request {
            kind: RequestKind::Event,
            target: Some("work".into()),
            payload: payload("e1"),
            options: None,
        };
        hand.say_with(&mut world, id(1), job);
        hand.say_with(
            &mut world,
            id(2),
            Body::Signal {
                parent_id: id(1),
                signal: Signal::Pause,
            },
        );
        world.run();
        let answer = Response::ok(
            hand.last_id(&world, "introduce"),
            hand.info().to_introduction(),
        );
        hand.say_with(&mut world, id(3), Body::Response(answer));
        world.run();
        assert_eq!(world.handled(0), expected);
        assert_eq!(hand.heard(&world).contains(&"ack e1"), is_old);
    }
}
