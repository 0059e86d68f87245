//! Heartbeats (specification, section 4.7).

use nacp_link::{Config, LinkState, MessageReport, OverflowPolicy};
use nacp_proto::{Body, Lane, MessageId, Payload, RequestKind, Response};
use nacp_test_support::link::{
    ACCEPTOR, DIALLER, Hand, Intake, Serve, World, app, ms, quiet, secs,
};
use serde_json::json;

fn heartbeating(name: &str) -> Config {
    Config::new(app(name)).heartbeat_interval(Some(secs(60)))
}

/// When heartbeats left an end, in milliseconds.
fn heartbeats(world: &World, wire: usize, end: usize) -> Vec<u128> {
    world
        .timed(wire, end)
        .into_iter()
        .filter(|(_, line)| *line == "heartbeat")
        .map(|(at, _)| at)
        .collect()
}

/// A hand with a heartbeating node that accepted it; it answers what `answer_heartbeat` is told to.
fn accepted() -> (World, Hand) {
    let mut world = World::with([heartbeating("b")]);
    let hand = world.native(0, "a");
    (world, hand)
}

#[test]
fn after_the_first_of_each_side_the_diallers_heartbeats_serve_both() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    world.advance_to(secs(300));
    assert_eq!(
        heartbeats(&world, wire, DIALLER),
        [0, 86_250, 142_500, 198_750, 255_000]
    );
    assert_eq!(heartbeats(&world, wire, ACCEPTOR), [30_000]);
}

#[test]
fn behind_a_gateway_the_heartbeats_of_the_smaller_id_serve_both() {
    let mut world = World::with([
        heartbeating("b"),
        heartbeating("a"),
        quiet("g").is_gateway(true),
    ]);
    let wires = [world.link(0, 2), world.link(1, 2)];
    world.signal(0, "a", "m");
    world.advance_to(secs(100));
    let mark = world.mark();
    world.advance(10 * ms(56_250));
    let counts = wires.map(|wire| {
        let sent = world.crossings_since(mark, wire, DIALLER);
        sent.filter(|it| it.line == "heartbeat" && it.message().to != app("g"))
            .count()
    });
    assert_eq!(counts, [0, 10]);
}

#[test]
fn acknowledged_traffic_replaces_all_heartbeats_but_the_first() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    world.sites[1].serve = Serve::Echo;
    let wire = world.link(0, 1);
    while world.at() < secs(300) {
        world.advance(secs(20));
        world.request(0, "b", "q");
    }
    world.advance_to(secs(360));
    assert_eq!(heartbeats(&world, wire, DIALLER), [0, 356_250]);
    assert_eq!(heartbeats(&world, wire, ACCEPTOR), [30_000]);
}

#[test]
fn a_silent_app_is_noticed_within_an_interval_and_an_ack_timeout_of_the_last_proof() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    world.advance_to(secs(40));
    world.signal(0, "b", "m");
    world.signal(1, "a", "m");
    world.advance(ms(1));
    world.swallow(wire);
    world.advance_to(secs(115));
    assert_eq!(world.changes(0, "b")[1], (106_250, "offline"));
    assert_eq!(world.changes(1, "a")[1], (109_062, "offline"));
}

#[test]
fn receipts_keepalive_acks_and_the_apps_own_messages_prove_no_round_trip() {
    let (mut world, hand) = accepted();
    world.advance_to(secs(30));
    hand.answer_heartbeat(&mut world);
    world.advance_to(secs(80));
    hand.signal(&mut world, "m");
    for last_digit in [0, 2, 3] {
        let id = format!("ffffffff-ffff-8ffc-8000-00000000000{last_digit}");
        hand.ack(&mut world, &MessageId::new(&id).unwrap());
    }
    world.advance_to(secs(95));
    assert_eq!(heartbeats(&world, hand.wire, ACCEPTOR), [30_000, 89_062]);
}

#[test]
fn traffic_replaces_no_heartbeat_to_a_foreign_app() {
    let mut world = World::with([heartbeating("b")]);
    let hand = world.foreign(0, "a");
    hand.ack_all(&mut world, true);
    world.advance_to(secs(30));
    hand.answer_heartbeat(&mut world);
    world.advance_to(secs(80));
    world.signal(0, "a", "m");
    world.advance_to(secs(95));
    assert_eq!(heartbeats(&world, hand.wire, ACCEPTOR), [30_000, 90_000]);
}

#[test]
fn under_strict_each_side_heartbeats_every_interval() {
    let strict = |name| heartbeating(name).overflow(OverflowPolicy::Strict);
    let mut world = World::with([strict("a"), strict("b")]);
    let wire = world.link(0, 1);
    world.advance_to(secs(300));
    assert_eq!(
        heartbeats(&world, wire, DIALLER),
        [0, 60_000, 120_000, 180_000, 240_000, 300_000]
    );
    assert_eq!(
        heartbeats(&world, wire, ACCEPTOR),
        [30_000, 90_000, 150_000, 210_000, 270_000]
    );
    assert_eq!(world.changes(0, "b"), [(0, "online")]);
    assert_eq!(world.changes(1, "a"), [(0, "online")]);
}

#[test]
fn a_heartbeat_is_an_ability_request_with_the_own_app_answered_true() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    let beat = world
        .crossings_since(0, wire, DIALLER)
        .find(|crossing| crossing.line == "heartbeat")
        .unwrap();
    assert_eq!(beat.lane, Lane::Control);
    let Body::Request {
        kind,
        target,
        payload,
        ..
    } = &beat.message().body
    else {
        panic!("not a request: {beat:?}");
    };
    assert_eq!(*kind, RequestKind::Ability);
    assert_eq!(target.as_deref(), Some("NApp.heartbeat"));
    let payload: serde_json::Value = payload.decode().unwrap();
    assert_eq!(payload, json!({"from": "a"}));
    let answer = world
        .crossings_since(0, wire, ACCEPTOR)
        .find(|crossing| crossing.line == "answer heartbeat")
        .unwrap();
    assert_eq!(answer.lane, Lane::Control);
    let Body::Response(response) = &answer.message().body else {
        panic!("not a response: {answer:?}");
    };
    assert_eq!(response.payload, Payload::new(&true).unwrap());
    assert_eq!(response.kind, Some(RequestKind::Ability));
}

#[test]
fn a_heartbeat_is_not_given_to_the_user() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    world.link(0, 1);
    world.advance_to(secs(100));
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert_eq!(world.handled(1), Vec::<&str>::new());
}

#[test]
fn the_ack_limit_of_a_heartbeat_runs_from_its_acceptance_however_late_that_is() {
    let (mut world, hand) = accepted();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
    world.advance_to(secs(42));
    world.report_accepted(hand.wire, ACCEPTOR);
    world.advance_to(ms(51_999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.advance_to(secs(52));
    assert_eq!(world.changes(0, "a"), [(0, "online"), (52_000, "offline")]);
}

#[test]
fn a_response_serves_as_the_ack_of_a_heartbeat() {
    let (mut world, hand) = accepted();
    world.advance_to(secs(30));
    hand.answer_heartbeat(&mut world);
    world.advance_to(secs(89));
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
}

#[test]
fn a_response_that_says_no_proves_life() {
    let (mut world, hand) = accepted();
    world.advance_to(secs(30));
    let parent_id = hand.last_id(&world, "heartbeat");
    hand.say(
        &mut world,
        Body::Response(Response::not_ok(parent_id, "processor-failed")),
    );
    world.advance_to(secs(99));
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    assert_eq!(heartbeats(&world, hand.wire, ACCEPTOR), [30_000, 89_062]);
}

#[test]
fn other_messages_do_not_serve_as_an_answer_to_a_heartbeat() {
    let (mut world, hand) = accepted();
    hand.ack_all(&mut world, true);
    for second in (5..=200).step_by(5) {
        world.advance_to(secs(second));
        hand.signal(&mut world, "m");
    }
    // They only defer the timeout, which first expires at 90 s.
    assert_eq!(world.changes(0, "a"), [(0, "online"), (200_000, "offline")]);
}

#[test]
fn a_heartbeat_of_an_old_connection_is_not_judged_on_the_new_one() {
    let mut world = World::with([heartbeating("a")]);
    world.advance_to(secs(3));
    let (hand, _) = world.dialled_by(0, "b");
    world.run();
    hand.admit(&mut world);
    world.run();
    hand.ack_line(&mut world, "heartbeat");
    world.advance_to(secs(50));
    hand.hang_up(&mut world);
    world.advance_to(secs(55));
    let (again, _) = world.dialled_by(0, "b");
    world.run();
    again.admit(&mut world);
    world.run();
    again.ack_line(&mut world, "heartbeat");
    world.advance_to(secs(114));
    assert_eq!(world.state(0, "b"), Some(LinkState::Online));
    world.advance_to(secs(115));
    assert_eq!(
        world.changes(0, "b"),
        [
            (3_000, "online"),
            (50_000, "offline"),
            (55_000, "online"),
            (115_000, "offline")
        ]
    );
}

#[test]
fn with_heartbeats_off_none_is_sent_and_others_are_still_answered() {
    let mut world = World::with([quiet("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    world.advance_to(secs(300));
    assert_eq!(heartbeats(&world, wire, DIALLER), Vec::<u128>::new());
    assert_eq!(heartbeats(&world, wire, ACCEPTOR).len(), 5);
    assert_eq!(world.changes(1, "a"), [(0, "online")]);
}

#[test]
fn the_link_tells_the_round_trip_of_the_last_heartbeat() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let (wire, _) = world.dial(0, 1);
    world.set_delay(wire, ms(20));
    world.advance_to(secs(1));
    let link = world.sites[0].node.link(&app("b")).unwrap();
    assert_eq!(link.round_trip, Some(ms(40)));
}

#[test]
fn whoever_looks_has_the_round_trips_measured_but_not_again_and_again() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    for look in 1..=4 {
        world.advance_to(ms(10_000 + 300 * look));
        let now = world.now();
        world.node(0).apps_mut().measure(now, 64);
        world.run();
    }
    assert_eq!(heartbeats(&world, wire, DIALLER), [0, 10_300, 10_900]);
    // The acceptor's first one, at 30 s, begins the next interval.
    world.advance_to(secs(90));
    assert_eq!(
        heartbeats(&world, wire, DIALLER),
        [0, 10_300, 10_900, 86_250]
    );
    let now = world.now();
    world.node(0).apps_mut().measure(now, 0);
    world.run();
    assert_eq!(heartbeats(&world, wire, DIALLER).len(), 4);
}

#[test]
fn a_late_answer_to_an_old_heartbeat_harms_nothing() {
    let (mut world, hand) = accepted();
    hand.ack_all(&mut world, true);
    world.advance_to(secs(30));
    hand.answer_heartbeat(&mut world);
    world.run();
    hand.answer_heartbeat(&mut world);
    world.run();
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    assert_eq!(
        world.reported(0, MessageReport::ResponseError),
        [(30_000, "has-no-consumer")]
    );
}

#[test]
fn a_probe_that_is_open_when_a_heartbeat_falls_due_still_has_its_own_limit() {
    let (mut world, hand) = accepted();
    hand.ack_all(&mut world, true);
    world.advance_to(secs(29));
    let claim = world.hand(0, "a");
    claim.register(&mut world);
    world.advance_to(ms(30_999));
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    hand.answer_heartbeat(&mut world);
    world.advance_to(secs(40));
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
}
