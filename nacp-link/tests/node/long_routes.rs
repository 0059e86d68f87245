//! Waits that follow a route's round trip (specification, 4.6.3).

use std::time::Duration;

use nacp_link::{Config, LinkState};
use nacp_proto::MessageId;
use nacp_test_support::link::{ACCEPTOR, DIALLER, Hand, Serve, World, app, ms, quiet, secs};

/// Connects two sites, and lets a minute pass.
fn connect(world: &mut World, (from, to): (usize, usize), round_trip: Duration) -> usize {
    let (wire, _) = world.dial(from, to);
    world.set_delay(wire, round_trip / 2);
    world.advance(secs(60));
    wire
}

fn gateway() -> Config {
    quiet("g").is_gateway(true)
}

#[test]
fn a_distant_gateway_is_not_given_up_because_an_app_behind_it_is_silent() {
    for round_trip in [ms(2_500), secs(6)] {
        let mut world = World::with([quiet("a"), gateway()]);
        connect(&mut world, (0, 1), round_trip);
        world.native(1, "b");
        world.request(0, "b", "q");
        world.advance(secs(100));
        assert_eq!(world.changes(0, "g").len(), 1, "{round_trip:?}");
    }
}

#[test]
fn an_introduction_is_not_repeated_within_its_round_trip() {
    let mut world = World::with([quiet("a"), gateway(), quiet("b")]);
    world.link(2, 1);
    world.sites[2].serve = Serve::Echo;
    let wire = connect(&mut world, (0, 1), secs(6));
    let token = world.request(0, "b", "q");
    world.advance(secs(60));
    assert_eq!(world.outcome(0, token), "ok q");
    let said = world.said(wire, DIALLER);
    assert_eq!(said.iter().filter(|it| **it == "introduce").count(), 1);
}

#[test]
fn after_a_change_of_network_each_side_waits_three_round_trips_up_to_the_ack_timeout() {
    for (millis, wait) in [(100, 2_000), (2_500, 7_500), (6_000, 10_000)] {
        for (site, other) in [(0, "b"), (1, "a")] {
            let mut world = World::with([quiet("a"), quiet("b")]);
            let wire = connect(&mut world, (0, 1), ms(millis));
            world.swallow(wire);
            let now = world.now();
            world.node(site).handle_network_changed(now);
            world.advance(secs(20));
            assert_eq!(world.changes(site, other)[1], (60_000 + wait, "offline"));
        }
    }
}

#[test]
fn a_second_process_takes_over_a_distant_connection_only_if_that_is_dead() {
    for is_dead in [false, true] {
        let mut world = World::with([quiet("a"), quiet("b"), quiet("a")]);
        let wire = connect(&mut world, (0, 1), ms(2_500));
        if is_dead {
            world.swallow(wire);
        }
        world.dial(2, 1);
        world.advance(secs(9));
        let expected = Vec::from_iter(is_dead.then_some((67_500, "online")));
        assert_eq!(world.changes(2, "b"), expected);
    }
}

#[test]
fn a_distant_app_stays_connected_to_two_gateways_of_a_fabric() {
    let gateway = |name| quiet(name).is_gateway(true).has_fabric(true);
    let mut world = World::with([quiet("a"), gateway("g"), gateway("h")]);
    // Each gateway probes it before it knows a round trip.
    let (first, _) = world.dial(0, 1);
    world.set_delay(first, secs(2));
    connect(&mut world, (0, 2), secs(4));
    for name in ["g", "h"] {
        assert_eq!(world.state(0, name), Some(LinkState::Online));
    }
}

#[test]
fn the_diallers_heartbeats_serve_both_sides_on_a_long_route_too() {
    for round_trip in [ms(1_200), ms(2_500), secs(4)] {
        let mut world = World::with(["a", "b"].map(|name| Config::new(app(name))));
        let wire = connect(&mut world, (0, 1), round_trip);
        world.advance(secs(600));
        let said = world.said(wire, ACCEPTOR);
        let count = said.iter().filter(|it| **it == "heartbeat").count();
        assert_eq!(count, 1, "{round_trip:?}");
    }
}

/// Reports the arrival of some bytes of a message from `a`, and returns how many receipts that has caused.
fn progress(world: &mut World, hand: &Hand) -> usize {
    let (mark, now) = (world.mark(), world.now());
    let peer = world.wires[hand.wire].peer(ACCEPTOR);
    world.node(0).handle_progress(now, peer);
    world.run();
    hand.heard_since(world, mark).len()
}

#[test]
fn an_ack_that_arrives_in_two_pieces_earns_no_receipt() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    let receipt = MessageId::new("ffffffff-ffff-8ffc-8000-000000000000").unwrap();
    for _ in 0..5 {
        assert_eq!(progress(&mut world, &hand), 0);
        world.advance(ms(100));
        hand.ack(&mut world, &receipt);
        world.advance(secs(1));
    }
}

#[test]
fn a_longer_ack_timeout_makes_receipts_rarer() {
    for (timeout, expected) in [(10, 20), (60, 4)] {
        let mut world = World::with([quiet("b").ack_timeout(secs(timeout))]);
        let (hand, mut receipts) = (world.native(0, "a"), 0);
        while world.at() <= secs(10) {
            receipts += progress(&mut world, &hand);
            world.advance(ms(250));
        }
        assert_eq!(receipts, expected);
    }
}

#[test]
fn a_raised_backoff_leaves_an_id_that_is_in_use_to_the_reconnects() {
    let mut world = World::with([
        quiet("a"),
        quiet("b"),
        quiet("a").longest_backoff(secs(120)),
    ]);
    world.link(0, 1);
    let (_, token) = world.dial(2, 1);
    world.advance(ms(250));
    let dial = world.next_dial(2).unwrap();
    world.lay(2, dial, 1);
    world.run();
    assert_eq!(world.outcome(2, token), "appId-in-use");
}

#[test]
fn the_notices_of_two_gateways_cause_one_introduction() {
    let mut world = World::with([
        quiet("a"),
        quiet("b"),
        gateway(),
        gateway().rename(app("h")),
    ]);
    let wires = [2, 3].map(|to| connect(&mut world, (0, to), secs(2)));
    let links = [2, 3].map(|to| world.link(1, to));
    world.signal(0, "b", "m");
    world.advance(secs(30));
    links.into_iter().for_each(|wire| world.cut(wire));
    world.advance(secs(30));
    world.boot(1, quiet("b"), [9; 32]);
    let mark = world.mark();
    let _links = [2, 3].map(|to| world.link(1, to));
    world.advance(secs(5));
    let said = wires.map(|wire| world.said_since(mark, wire, DIALLER));
    let introductions = said.iter().flatten().filter(|it| **it == "introduce");
    assert_eq!(introductions.count(), 1);
    assert_eq!(world.state(0, "b"), Some(LinkState::Online));
}

#[test]
fn a_heartbeat_that_has_waited_in_a_queue_lengthens_no_wait() {
    let mut world = World::with([Config::new(app("a")), quiet("b")]);
    let wire = connect(&mut world, (0, 1), ms(100));
    world.set_delay(wire, secs(4));
    world.advance(secs(65));
    assert_eq!(
        world.node(0).link(&app("b")).unwrap().round_trip,
        Some(secs(8))
    );
    assert_eq!(world.node(0).apps().response_time(&app("b")), ms(300));
}

#[test]
fn the_round_trip_that_a_link_shows_is_only_a_heartbeats() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    connect(&mut world, (0, 1), secs(2));
    assert_eq!(world.node(0).link(&app("b")).unwrap().round_trip, None);
    assert_eq!(world.node(0).apps().response_time(&app("b")), secs(6));
}
