//! A dialler that leaves a draining app (specification, 4.10).

use nacp_link::{Answer, Cause, Config, LinkState, OverflowPolicy, Token};
use nacp_proto::{Close, Payload, RequestKind};
use nacp_test_support::link::{DIALLER, World, app, ms, quiet, secs};
use serde_json::json;

const CLIENT: usize = 0;
const SERVER: usize = 1;

/// Dials the server, and allows leaving it.
fn dial(world: &mut World) -> usize {
    let wire = world.link(CLIENT, SERVER);
    world.node(CLIENT).draining().leave_on_drain(&app("server"));
    wire
}

/// The server refuses calls, but still takes jobs.
fn start_with(client: Config, server: Config) -> (World, usize) {
    let mut world = World::with([client, server]);
    let wire = dial(&mut world);
    world.node(SERVER).draining().refuse_calls();
    (world, wire)
}

fn start() -> (World, usize) {
    start_with(quiet("client"), quiet("server"))
}

/// Makes a call, which the drain refuses.
fn meet_drain(world: &mut World) {
    world.request(CLIENT, "server", "refused");
    world.run();
}

/// Returns when the client has departed, in milliseconds.
fn departures(world: &World) -> Vec<u128> {
    let changes = world.sites[CLIENT].links.iter();
    changes
        .filter(|(_, change)| change.cause == Cause::PeerDraining)
        .map(|(at, _)| at.as_millis())
        .collect()
}

/// Meets the drain, and returns to the same server after the departure.
fn depart_and_return(world: &mut World) {
    meet_drain(world);
    while world.state(CLIENT, "server") == Some(LinkState::Online) {
        assert!(world.at() < secs(60), "it never departs");
        world.advance(ms(50));
    }
    dial(world);
}

#[test]
fn an_idle_link_sends_its_acks_and_departs_at_once() {
    let (mut world, wire) = start();
    world.advance(secs(1));
    meet_drain(&mut world);
    assert_eq!(departures(&world), [1000]);
    assert_eq!(world.closed(CLIENT, wire), [(1000, Close::Flush)]);
    assert_eq!(world.state(CLIENT, "server"), Some(LinkState::Offline));
    assert_eq!(world.state(SERVER, "client"), Some(LinkState::Offline));
    world.assert_at_rest(SERVER);
}

#[test]
fn only_a_departure_counts_as_one_and_only_until_the_link_is_online() {
    let (mut world, _) = start();
    let has_departed = |world: &mut World| world.node(CLIENT).apps().has_departed(&app("server"));
    meet_drain(&mut world);
    assert!(has_departed(&mut world));
    let wire = dial(&mut world);
    assert!(!has_departed(&mut world));
    world.cut(wire);
    world.run();
    assert_eq!(world.state(CLIENT, "server"), Some(LinkState::Offline));
    assert!(!has_departed(&mut world));
}

#[test]
fn the_wait_doubles_from_250_ms_to_4_s() {
    let (mut world, _) = start();
    (0..8).for_each(|_| depart_and_return(&mut world));
    let expected = [0, 250, 750, 1750, 3750, 7750, 11_750, 15_750];
    assert_eq!(departures(&world), expected);
}

#[test]
fn the_wait_starts_over_after_10_s_without_a_departure() {
    for (quiet, wait) in [(9999, 2000), (10_000, 250)] {
        let (mut world, _) = start();
        (0..3).for_each(|_| depart_and_return(&mut world));
        world.advance_to(ms(750 + quiet));
        (0..2).for_each(|_| depart_and_return(&mut world));
        let expected = [0, 250, 750, 750 + quiet, 750 + quiet + wait];
        assert_eq!(departures(&world), expected.map(u128::from));
    }
}

#[test]
fn a_mark_and_the_permission_end_with_their_connection() {
    for is_allowed_again in [true, false] {
        let (mut world, _) = start();
        depart_and_return(&mut world);
        meet_drain(&mut world);
        world.cut(*world.between(CLIENT, SERVER).last().unwrap());
        if is_allowed_again {
            dial(&mut world);
        } else {
            world.link(CLIENT, SERVER);
            meet_drain(&mut world);
        }
        world.advance(secs(60));
        assert_eq!(departures(&world), [0]);
    }
}

#[test]
fn only_the_refusal_of_a_drain_marks_a_connection() {
    let refusal = |payload| Answer::not_ok("processor-rejected", Payload::new(&payload).unwrap());
    let marked = json!({"error": "no", "isUnavailable": true, "isDraining": true});
    for (answer, expected) in [
        (
            refusal(json!({"error": "no", "isUnavailable": true})),
            &[][..],
        ),
        (refusal(json!({"error": "no", "isDraining": true})), &[]),
        (Answer::ok(Payload::new(&marked).unwrap()), &[]),
        (refusal(marked), &[0]),
    ] {
        let (mut world, _) = start();
        world.start(CLIENT, "server", "job");
        world.run();
        world.answer_with(SERVER, "job", answer);
        world.advance(secs(60));
        assert_eq!(departures(&world), expected);
    }
}

#[test]
fn a_refusal_for_lack_of_memory_is_no_drain() {
    let mut world = World::with([quiet("client"), quiet("server").memory_max(1 << 20)]);
    dial(&mut world);
    let account = world
        .node(SERVER)
        .memory()
        .account_of(&app("client"))
        .unwrap();
    let _held = account.charge(7 << 16);
    let call = world.request(CLIENT, "server", "call");
    world.advance(secs(60));
    assert_eq!(world.outcome(CLIENT, call), "not ok: processor-rejected");
    assert_eq!(world.changes(CLIENT, "server"), [(0, "online")]);
}

#[test]
fn an_own_request_keeps_the_link_until_its_response_or_its_timeout() {
    for (is_answered, expected) in [(true, 3000), (false, 5000)] {
        let (mut world, _) = start();
        world.ask(CLIENT, "server", "job", RequestKind::Event, Some(secs(5)));
        meet_drain(&mut world);
        world.advance(secs(3));
        if is_answered {
            world.answer(SERVER, "job");
        }
        world.advance(secs(60));
        assert_eq!(departures(&world), [expected]);
    }
}

#[test]
fn a_served_request_keeps_the_link_until_its_response_is_acknowledged() {
    let (mut world, wire) = start();
    let call = world.request(SERVER, "client", "call");
    meet_drain(&mut world);
    world.advance(secs(3));
    world.hold(wire, DIALLER);
    world.answer(CLIENT, "call");
    world.advance(secs(1));
    world.release(wire, DIALLER);
    world.advance(secs(60));
    assert_eq!(world.outcome(SERVER, call), "ok call");
    // The server acknowledges a response after 1 ms.
    assert_eq!(departures(&world), [4001]);
}

#[test]
fn a_reopenable_request_and_subscriptions_neither_keep_the_link_nor_end() {
    let (mut world, _) = start();
    let (watch, _) = world.start(SERVER, "client", "watch");
    world.subscribe(CLIENT, "server", "news");
    world.subscribe(SERVER, "client", "news");
    meet_drain(&mut world);
    world.advance(secs(3));
    let (_, running) = world.sites[CLIENT].running["watch"].clone();
    world.node(CLIENT).draining().set_reopenable(&running);
    world.run();
    assert_eq!(departures(&world), [3000]);
    dial(&mut world);
    world.answer(CLIENT, "watch");
    world.run();
    assert_eq!(world.outcome(SERVER, watch), "ok watch");
    let subscriptions = [CLIENT, SERVER].map(|it| world.node(it).info().subscriptions);
    assert_eq!(subscriptions, [1, 1]);
}

/// Returns the outcomes of three signals to an offline server, for which the backlog has only two places.
fn overflow(world: &mut World) -> Vec<String> {
    let tokens: [Token; 3] = ["m1", "m2", "m3"].map(|it| world.signal(CLIENT, "server", it));
    world.run();
    dial(world);
    world.advance(secs(1));
    world.outcomes(CLIENT, &tokens)
}

#[test]
fn the_default_policy_evicts_nothing_until_the_link_is_online_again() {
    let (mut world, _) = start_with(quiet("client").queue_max_count(2), quiet("server"));
    meet_drain(&mut world);
    assert_eq!(overflow(&mut world), ["delivered"; 3]);
    world.cut(*world.between(CLIENT, SERVER).last().unwrap());
    assert_eq!(overflow(&mut world), ["evicted", "delivered", "delivered"]);
}

#[test]
fn a_policy_that_always_evicts_does_so_after_a_departure_too() {
    for policy in [OverflowPolicy::Evict, OverflowPolicy::Strict] {
        let client = quiet("client").queue_max_count(2).overflow(policy);
        let (mut world, _) = start_with(client, quiet("server"));
        meet_drain(&mut world);
        assert_eq!(overflow(&mut world), ["evicted", "delivered", "delivered"]);
    }
}

#[test]
fn neither_a_gateway_nor_its_member_departs() {
    for is_dialler in [true, false] {
        let client = quiet("client").is_gateway(is_dialler);
        let (mut world, _) = start_with(client, quiet("server").is_gateway(!is_dialler));
        meet_drain(&mut world);
        world.advance(secs(60));
        assert_eq!(world.changes(CLIENT, "server"), [(0, "online")]);
    }
}

#[test]
fn an_acceptor_does_not_depart() {
    let mut world = World::with([quiet("client"), quiet("server")]);
    world.link(SERVER, CLIENT);
    world.node(CLIENT).draining().leave_on_drain(&app("server"));
    world.node(SERVER).draining().refuse_calls();
    meet_drain(&mut world);
    world.advance(secs(60));
    assert_eq!(world.changes(CLIENT, "server"), [(0, "online")]);
}

/// It cannot tell a departure from an outage.
#[test]
fn the_server_applies_its_own_policy_to_a_client_that_has_departed() {
    let (mut world, _) = start_with(quiet("client"), quiet("server").queue_max_count(2));
    meet_drain(&mut world);
    let tokens = ["m1", "m2", "m3"].map(|it| world.request(SERVER, "client", it));
    world.run();
    dial(&mut world);
    world.advance(secs(1));
    assert_eq!(world.outcome(SERVER, tokens[0]), "evicted");
    assert_eq!(world.handled(CLIENT), ["m2", "m3"]);
}
