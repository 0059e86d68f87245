//! Requests that must not start in two instances or sessions (specification, 11.3).

use nacp_link::{OverflowPolicy, Settlement, Token, Undelivered};
use nacp_proto::{Body, MessageId, Payload, PeerInfo, Response, Signal};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Hand, Intake, World, app, quiet, secs};
use serde_json::json;

use crate::foreign::{answer, back, sentinel};

const SENTINEL: &str = "subscribe nacp:sentinel:";

fn world() -> World {
    let mut world = World::with([quiet("b")]);
    world.node(0).calling().report_evidence();
    world
}

fn unstarted(world: &World) -> Vec<Token> {
    let tokens = world.sites[0].unstarted.iter().map(|(token, _)| *token);
    tokens.collect()
}

fn requests<'a>(world: &'a World, hand: &Hand) -> Vec<&'a str> {
    let mut heard = hand.heard(world);
    heard.retain(|line| line.starts_with("request "));
    heard
}

fn pause(world: &mut World, request: &MessageId) -> Token {
    let (now, token) = (world.now(), world.token());
    let node = world.node(0);
    node.signal(now, &app("a"), request, &Signal::Pause, Some(token))
        .unwrap();
    token
}

/// Disconnects a native `a` with three requests: accepted by the transport, only submitted to it, and never transmitted.
fn interrupted(world: &mut World) -> [Token; 3] {
    let hand = world.native(0, "a");
    let accepted = world.request(0, "a", "accepted");
    world.run();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    let submitted = world.request(0, "a", "submitted");
    world.run();
    hand.hang_up(world);
    world.run();
    [accepted, submitted, world.request(0, "a", "unsent")]
}

fn returns(world: &mut World, change: fn(&mut Hand)) -> Hand {
    let mut hand = world.hand(0, "a");
    change(&mut hand);
    hand.ack_all(world, true);
    hand.come(world);
    hand
}

#[test]
fn another_instance_or_session_gets_only_the_requests_that_were_never_transmitted() {
    for change in [Hand::restart, Hand::forget] {
        let mut world = world();
        let tokens = interrupted(&mut world);
        let hand = returns(&mut world, change);
        assert_eq!(requests(&world, &hand), ["request unsent"]);
        let lost = Settlement::Undelivered(Undelivered::SessionLost);
        for token in &tokens[..2] {
            assert_eq!(world.sites[0].settled[token].1, lost);
        }
        assert_eq!(world.outcome(0, tokens[2]), "pending");
        assert_eq!(unstarted(&world), []);
    }
}

#[test]
fn the_same_session_gets_every_request() {
    let mut world = world();
    let tokens = interrupted(&mut world);
    let hand = returns(&mut world, |_| {});
    assert_eq!(
        requests(&world, &hand),
        ["request accepted", "request submitted", "request unsent"]
    );
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 3]);
}

#[test]
fn a_dropped_link_reports_as_unstarted_only_what_it_never_transmitted() {
    let mut world = world();
    let tokens = interrupted(&mut world);
    world.advance(secs(121));
    assert_eq!(world.outcomes(0, &tokens), ["peer-gone"; 3]);
    assert_eq!(unstarted(&world), tokens[2..]);
}

#[test]
fn a_refusal_as_unavailable_still_proves_that_a_request_has_not_started() {
    let mut world = world();
    let tokens = interrupted(&mut world);
    let hand = returns(&mut world, Hand::restart);
    let request = world.sites[0].requests[&tokens[2]].clone();
    let refusal = Response {
        payload: Payload::new(&json!({"isUnavailable": true})).unwrap(),
        ..Response::not_ok(request, "processor-rejected")
    };
    hand.say(&mut world, Body::Response(refusal));
    world.run();
    assert_eq!(unstarted(&world), tokens[2..]);
}

#[test]
fn signals_fail_with_their_request() {
    for change in [Hand::restart, Hand::forget] {
        let mut world = world();
        let hand = world.native(0, "a");
        let (_, transmitted) = world.start(0, "a", "transmitted");
        world.run();
        hand.hang_up(&mut world);
        world.run();
        let (_, unsent) = world.start(0, "a", "unsent");
        let signals = [transmitted, unsent].map(|request| pause(&mut world, &request));
        let hand = returns(&mut world, change);
        assert_eq!(world.outcomes(0, &signals), ["session-lost", "delivered"]);
        assert_eq!(hand.heard(&world)[2..], ["request unsent", "signal pause"]);
    }
}

#[test]
fn a_request_runs_again_at_a_successor_only_if_it_is_idempotent_or_the_policy_is_strict() {
    let twice = &["hello", "once", "once", "later"][..];
    for (policy, is_idempotent, outcome, handled) in [
        (
            OverflowPolicy::default(),
            false,
            "session-lost",
            &["hello", "once", "later"][..],
        ),
        (OverflowPolicy::default(), true, "pending", twice),
        (OverflowPolicy::Strict, false, "pending", twice),
    ] {
        let caller = quiet("a").overflow(policy);
        let mut world = World::with([caller, quiet("z"), quiet("g").is_gateway(true)]);
        let (_, far) = (world.link(0, 2), world.link(1, 2));
        world.signal(0, "z", "hello");
        world.run();
        world.hold(far, DIALLER);
        let once = match is_idempotent {
            true => world.request_idempotent(0, "z", "once"),
            false => world.request(0, "z", "once"),
        };
        world.run();
        assert_eq!(world.handled(1), ["hello", "once"]);
        world.cut(far);
        world.restart(1, quiet("z"), [7; 32]);
        world.run();
        world.link(1, 2);
        world.advance(secs(30));
        world.request(0, "z", "later");
        world.run();
        assert_eq!(world.outcome(0, once), outcome);
        assert_eq!(world.handled(1), handled, "in both instances together");
    }
}

#[test]
fn a_foreign_app_gets_a_request_again_only_if_it_has_kept_the_sentinel() {
    for (why, outcome, again) in [
        (None, "pending", &["request once"][..]),
        (Some("unknown-subscription"), "session-lost", &[]),
    ] {
        let mut world = world();
        let hand = world.foreign(0, "a");
        let subscribe = sentinel(&world, &hand).unwrap();
        answer(&mut world, &hand, subscribe, None);
        let once = world.request(0, "a", "once");
        world.run();
        let hand = back(&mut world, &hand);
        let check = sentinel(&world, &hand).unwrap();
        answer(&mut world, &hand, check, why);
        assert_eq!(world.outcome(0, once), outcome);
        assert_eq!(requests(&world, &hand), again);
    }
}

#[test]
fn a_foreign_app_that_has_confirmed_no_sentinel_gets_only_idempotent_requests_again() {
    let mut world = World::with([quiet("b")]);
    let hand = world.foreign(0, "a");
    let (once, id) = world.start(0, "a", "once");
    let signal = pause(&mut world, &id);
    let repeatable = world.request_idempotent(0, "a", "repeatable");
    world.run();
    let hand = back(&mut world, &hand);
    assert_eq!(requests(&world, &hand), ["request repeatable"]);
    assert_eq!(
        world.outcomes(0, &[once, signal, repeatable]),
        ["session-lost", "session-lost", "pending"]
    );
}

#[test]
fn a_sentinel_vouches_for_no_request_that_was_transmitted_before_it() {
    let introduce = |world: &mut World, z: &Hand| {
        let info = PeerInfo::to_introduction(&z.info());
        let response = Response::ok(z.last_id(world, "introduce"), info);
        z.say(world, Body::Response(response));
        world.run();
    };
    let config = quiet("b").heartbeat_interval(Some(secs(30)));
    let mut world = World::with([config.ack_timeout(secs(60))]);
    let gateway = world.chosen(0, "g", true);
    let z = Hand {
        app: app("z"),
        native: None,
        ..gateway.clone()
    };
    let once = world.request(0, "z", "once");
    world.run();
    introduce(&mut world, &z);
    // The process runs the request and crashes. Its successor confirms the next sentinel, and then the check.
    let subscribes = |world: &World| {
        let heard = z.heard(world).into_iter();
        heard.filter(|line| line.starts_with(SENTINEL)).count()
    };
    assert_eq!(subscribes(&world), 1);
    world.advance(secs(45));
    assert_eq!(subscribes(&world), 2);
    let subscribe = sentinel(&world, &z).unwrap();
    answer(&mut world, &z, subscribe, None);
    world.advance(secs(16));
    introduce(&mut world, &z);
    let check = sentinel(&world, &z).unwrap();
    answer(&mut world, &z, check, None);
    assert_eq!(requests(&world, &z), ["request once"]);
    assert_eq!(world.outcome(0, once), "session-lost");
}
