//! The unregister, and what makes it safe to send a request again (specification, 4.5, 4.9, 9.2.13 and 12.4).

mod draining;
mod leaving;
mod relayed;
mod unstarted;

use nacp_link::{Event, LinkState, Token};
use nacp_proto::{Body, LinkId, MessageId, Payload, Response};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, ms, quiet, secs};
use serde_json::{Value, json};

fn hex(link: LinkId) -> String {
    format!("{:032x}", u128::from_be_bytes(link.0))
}

fn link_of(hand: &Hand) -> String {
    hex(hand.native.unwrap().link)
}

/// Returns the payload of the node's last unregister.
fn farewell(world: &World, hand: &Hand) -> Value {
    let crossings = world.crossings_since(0, hand.wire, 1 - hand.end);
    let last = crossings.filter(|it| it.line == "unregister").last();
    let message: Value = ciborium::from_reader(&last.unwrap().bytes[..]).unwrap();
    message["payload"].clone()
}

fn unregister(world: &mut World, hand: &Hand, payload: &Value) {
    hand.say_json(
        world,
        json!({"type": "unregister", "meta": {}, "payload": payload}),
    );
    world.run();
}

fn refuse(world: &mut World, hand: &Hand, request: MessageId, why: &str, details: &Value) {
    let mut response = Response::not_ok(request, why);
    response.payload = Payload::new(details).unwrap();
    hand.say(world, Body::Response(response));
    world.run();
}

fn unstarted(world: &World) -> Vec<Token> {
    let tokens = world.sites[0].unstarted.iter().map(|(token, _)| *token);
    tokens.collect()
}

#[test]
fn an_answer_to_an_unregister_that_is_not_accepted_is_waited_for_one_second() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    hand.say(&mut world, Body::Unregister);
    world.advance_to(ms(999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.advance_to(secs(1));
    assert_eq!(world.changes(0, "a"), [(0, "online"), (1_000, "dropped")]);
}

#[test]
fn from_an_unregister_on_nothing_more_of_that_peer_is_handled() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.signal(&mut world, "m1");
    hand.say(&mut world, Body::Unregister);
    hand.signal(&mut world, "m2");
    hand.register(&mut world);
    world.run();
    assert_eq!(world.handled(0), ["m1"]);
    assert_eq!(world.state(0, "a"), None);
    assert_eq!(world.app_reports(0, "a").len(), 2);
}
