//! An app that talks is slow, not dead (specification, 4.8.4 to 4.8.6).

use nacp_link::{Config, OverflowPolicy};
use nacp_proto::{AppId, Body, Response};
use nacp_test_support::link::{
    ACCEPTOR, Bottleneck, DIALLER, Hand, Serve, World, id, ms, quiet, secs,
};
use serde_json::json;

/// Returns when the link goes offline, if its app never acknowledges a signal, but does every later one until `last` seconds.
fn offline_at(config: Config, hand: fn(&mut World, usize, &str) -> Hand, last: u64) -> u128 {
    let mut world = World::with([config]);
    let hand = hand(&mut world, 0, "a");
    world.signal(0, "a", "first");
    for second in (3..=last).step_by(3) {
        world.advance_to(secs(second));
        world.signal(0, "a", &format!("m{second}"));
        world.run();
        if world.changes(0, "a").len() == 1 {
            hand.ack_line(&mut world, &format!("signal m{second}"));
        }
    }
    world.advance_to(secs(last + 10));
    world.changes(0, "a")[1].0
}

#[test]
fn a_silent_app_goes_offline_one_timeout_after_its_last_message() {
    let times = [0, 9, 45].map(|last| offline_at(quiet("b"), World::native, last));
    assert_eq!(times, [10_000, 19_000, 55_000]);
}

#[test]
fn an_app_that_talks_but_does_not_acknowledge_goes_offline_after_twelve_timeouts() {
    assert_eq!(offline_at(quiet("b"), World::native, 150), 120_000);
}

#[test]
fn the_original_rule_holds_under_strict_and_for_a_foreign_app() {
    let times = [
        offline_at(
            quiet("b").overflow(OverflowPolicy::Strict),
            World::native,
            30,
        ),
        offline_at(quiet("b"), World::foreign, 30),
    ];
    assert_eq!(times, [10_000; 2]);
}

#[test]
fn only_notifies_in_close_succession_get_signs_of_life() {
    for (step, is_native, expected) in [
        (1, true, vec![3, 6, 9, 12, 15, 18]),
        (10, true, vec![]),
        (1, false, vec![]),
    ] {
        let mut world = World::with([quiet("b")]);
        let hand = [World::foreign, World::native][usize::from(is_native)](&mut world, 0, "a");
        hand.ack_all(&mut world, true);
        for second in (0..=20).step_by(step) {
            world.advance_to(secs(second));
            hand.notify(&mut world, &id("subscription"), "news", "item");
        }
        let said = world.timed(hand.wire, ACCEPTOR).into_iter();
        let keepalives = said.filter(|(_, line)| *line == "keepalive");
        assert_eq!(
            Vec::from_iter(keepalives.map(|(at, _)| at / 1000)),
            expected
        );
    }
}

/// `a` and `c` have called `b` through the gateway `g`. Returns the wires of `a` and `b`.
fn behind_gateway() -> (World, [usize; 2]) {
    let mut world = World::with([
        quiet("a"),
        quiet("b"),
        quiet("c"),
        quiet("g").is_gateway(true),
    ]);
    let wires = [0, 1, 2].map(|site| world.link(site, 3));
    for site in [1, 2] {
        world.sites[site].serve = Serve::Echo;
        world.request(0, ["a", "b", "c"][site], "hello");
    }
    world.advance_to(secs(1));
    (world, [wires[0], wires[1]])
}

#[test]
fn a_record_that_a_gateway_has_lost_is_replayed_although_the_app_talks() {
    let (mut world, [wire, _]) = behind_gateway();
    world.wires[wire].ways[DIALLER].swallows = true;
    let token = world.request(0, "b", "lost");
    world.run();
    world.wires[wire].ways[DIALLER].swallows = false;
    for second in 2..=20 {
        world.advance_to(secs(second));
        world.request(0, "b", "other");
    }
    assert_eq!(world.settled_at(0, token), Some(secs(11)));
}

#[test]
fn the_messages_of_another_app_behind_the_gateway_excuse_nobody() {
    let (mut world, [_, silent]) = behind_gateway();
    world.hold(silent, ACCEPTOR);
    world.request(0, "b", "unheard");
    for second in 2..=20 {
        world.advance_to(secs(second));
        world.request(0, "c", "other");
    }
    assert_eq!(world.changes(0, "b"), [(0, "online"), (11_000, "offline")]);
}

#[test]
fn a_flow_of_events_does_not_excuse_a_missing_ack_for_ever() {
    for (overflow, expected) in [
        (OverflowPolicy::EvictOffline, 121_000),
        (OverflowPolicy::Strict, 11_000),
    ] {
        let mut world = World::with([quiet("a").overflow(overflow), quiet("b")]);
        let wire = world.link(0, 1);
        world.subscribe(1, "a", "news");
        world.advance_to(secs(1));
        world.wires[wire].ways[DIALLER].swallows = true;
        world.signal(0, "b", "lost");
        world.run();
        world.wires[wire].ways[DIALLER].swallows = false;
        for second in 2..=130 {
            world.advance_to(secs(second));
            world.emit(0, "news", "item");
        }
        assert_eq!(world.changes(0, "b")[1], (expected, "offline"));
    }
}

#[test]
fn an_introduction_that_waits_behind_a_burst_does_not_cut_the_gateway_off() {
    let mut world = World::with([
        quiet("a"),
        quiet("b"),
        quiet("c"),
        quiet("g").is_gateway(true),
    ]);
    let wires = [0, 1, 2].map(|site| world.link(site, 3));
    world.sites[1].serve = Serve::Echo;
    world.request(0, "b", "hello");
    world.advance_to(secs(1));
    world.wires[wires[0]].ways[DIALLER].bottleneck = Some(Bottleneck {
        bytes_per_second: 16_000,
        buffer: 1 << 20,
    });
    for _ in 0..200 {
        world.request(0, "b", &"x".repeat(2_000));
    }
    world.advance_to(secs(2));
    world.request(0, "c", "hello");
    world.advance_to(secs(60));
    for of in ["b", "g"] {
        assert_eq!(world.changes(0, of), [(0, "online")], "the link to {of}");
    }
}

/// Returns for an introduction, and for its repeats after 1 s, just under 5 s and 5 s, whether a waiting signal is sent.
fn sends_after_introductions(is_new_session: bool) -> Vec<bool> {
    // This gateway names no users, so only a stranger keeps its link there.
    let mut world = World::with([quiet("a").admittance(nacp_link::Admittance::Strangers)]);
    let (gateway, mut app) = (world.chosen(0, "g", true), world.native(0, "b"));
    app.hang_up(&mut world);
    world.signal(0, "b", "waiting");
    if is_new_session {
        app.restart();
    }
    let mut session: serde_json::Value = app.info().native.unwrap().to_payload().decode().unwrap();
    let mut sent = Vec::new();
    for (number, millis) in [0, 1_000, 4_999, 5_000].into_iter().enumerate() {
        world.advance_to(ms(millis));
        let (mark, own) = (world.mark(), format!("introduction-{number}"));
        let meta = json!({ "kind": "ability", "target": "NApp.introduce" });
        let message =
            json!({ "type": "request", "id": own, "from": "b", "meta": meta, "payload": session });
        gateway.say_json(&mut world, message);
        world.run();
        if is_new_session && number == 0 {
            let ours = gateway.last_id(&world, "introduce");
            let response = Body::Response(Response::ok(ours, app.info().to_introduction()));
            let id = world.fresh_id();
            let [from, to] = ["b", "a"].map(|it| AppId::new(it).unwrap());
            gateway.say_as(&mut world, id, &from, &to, response);
            world.run();
        }
        let heard = gateway.heard_since(&world, mark);
        sent.push(heard.contains(&"signal waiting"));
        session["repeats"] = own.into();
    }
    sent
}

#[test]
fn a_new_sessions_repeated_introduction_causes_a_replay_only_once_the_response_is_five_seconds_old()
{
    assert_eq!(sends_after_introductions(true), [true, false, false, true]);
}

#[test]
fn each_repeated_introduction_of_a_known_session_causes_a_replay() {
    assert_eq!(sends_after_introductions(false), [true; 4]);
}
