//! A peer that has some of our keys, but no supported level, is refused on every route (specification, section 11).

use nacp_link::{LinkState, Reason};
use nacp_proto::{Body, Outcome, Payload, RequestKind, Response};
use nacp_test_support::link::{Hand, World, app, quiet};
use serde_json::{Value, json};

const ID: &str = "0123456789abcdef0123456789abcdef";

/// Returns payloads that serve as a register, an introduction and the response to either, each with whether it is supported.
fn payloads() -> [(Value, bool); 6] {
    [
        (json!({"instance": ID}), false),
        (json!({"instance": ID, "wire": 2}), false),
        (json!({"link": ID, "wire": 2}), false),
        (json!({"instance": ID, "link": ID}), false),
        (json!({"instance": ID, "link": ID, "wire": 1}), false),
        (json!({"instance": ID, "link": ID, "wire": 2}), true),
    ]
    .map(|(mut keys, is_supported)| {
        keys["isGateway"] = false.into();
        (keys, is_supported)
    })
}

fn outcome(is_supported: bool) -> Outcome {
    let why = Some("version-mismatch".into());
    match is_supported {
        true => Outcome::Ok,
        false => Outcome::NotOk { why },
    }
}

fn answer(world: &World, hand: &Hand, line: &str) -> Outcome {
    let asked = hand.heard(world).into_iter().rfind(|it| it.contains(line));
    let Body::Response(response) = &hand.last(world, asked.unwrap()).body else {
        panic!("no response in {:?}", hand.heard(world));
    };
    response.outcome.clone()
}

fn behind_gateway() -> (World, Hand) {
    let mut world = World::with([quiet("a")]);
    let gateway = world.chosen(0, "g", true);
    let app = app("z");
    (world, Hand { app, ..gateway })
}

#[test]
fn its_register_is_refused() {
    for (keys, is_supported) in payloads() {
        let mut world = World::with([quiet("a")]);
        let hand = world.hand(0, "z");
        let version = json!({"major": 2, "minor": 1});
        let register = json!({"v": version, "type": "register", "meta": {}, "payload": keys});
        hand.say_json(&mut world, register);
        world.run();
        assert_eq!(answer(&world, &hand, "register"), outcome(is_supported));
        let state = is_supported.then_some(LinkState::Online);
        assert_eq!(world.state(0, "z"), state, "{keys}");
    }
}

#[test]
fn its_response_fails_the_dial() {
    for (keys, is_supported) in payloads() {
        let mut world = World::with([quiet("a")]);
        let (hand, token) = world.dialled_by(0, "z");
        world.run();
        let id = hand.last_id(&world, "register");
        let response = Response::ok(id, Payload::new(&keys).unwrap());
        hand.say(&mut world, Body::Response(response));
        world.run();
        let expected = match is_supported {
            true => ("connected z", Some(LinkState::Online)),
            false => ("version-mismatch", None),
        };
        let found = world.outcome(0, token);
        assert_eq!((found.as_str(), world.state(0, "z")), expected, "{keys}");
    }
}

#[test]
fn its_introduction_is_refused_and_opens_no_link() {
    for (keys, is_supported) in payloads() {
        let (mut world, hand) = behind_gateway();
        let introduction = Body::Request {
            kind: RequestKind::Ability,
            target: Some("NApp.introduce".into()),
            payload: Payload::new(&keys).unwrap(),
            options: None,
        };
        hand.say(&mut world, introduction);
        world.run();
        assert_eq!(answer(&world, &hand, "introduce"), outcome(is_supported));
        assert_eq!(world.state(0, "z").is_some(), is_supported, "{keys}");
    }
}

#[test]
fn its_response_to_an_introduction_counts_as_a_refusal_and_gets_no_message() {
    for (keys, is_supported) in payloads() {
        let (mut world, hand) = behind_gateway();
        world.signal(0, "z", "m1");
        world.run();
        let id = hand.last_id(&world, "introduce");
        let response = Response::ok(id, Payload::new(&keys).unwrap());
        hand.say(&mut world, Body::Response(response));
        world.run();
        assert_eq!(hand.heard(&world).contains(&"signal m1"), is_supported);
        let refusal = (!is_supported).then_some(Reason::VersionMismatch);
        assert_eq!(
            world.node(0).apps().refusal_by(&app("z")),
            refusal,
            "{keys}"
        );
    }
}
