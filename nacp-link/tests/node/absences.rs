//! Introductions to an app that is down (specification, 9.2.1 and 9.3.6).

use nacp_link::{Config, LinkState};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Serve, Stop, World, app, ms, quiet, secs};

/// Returns when `a` has sent each such message to its gateway, in seconds.
fn sent(world: &World, wire: usize, line: &str) -> Vec<u128> {
    let sent = world.timed(wire, DIALLER).into_iter();
    sent.filter_map(|(at, it)| (it == line).then_some(at / 1000))
        .collect()
}

/// `b` has crashed, and the gateway still has its link. Returns the wire of `a`.
fn start(a: Config) -> (World, usize) {
    let gateway = quiet("g").is_gateway(true).reconnect_grace(secs(3600));
    let mut world = World::with([a, quiet("b"), gateway.clone(), gateway.rename(app("h"))]);
    let wire = world.link(0, 2);
    world.link(1, 2);
    world.stop(1, Stop::Reset);
    world.run();
    (world, wire)
}

fn restart(world: &mut World, gateway: usize) {
    world.boot(1, quiet("b"), [9; 32]);
    world.sites[1].serve = Serve::Echo;
    world.link(1, gateway);
}

#[test]
fn an_absent_app_is_looked_for_once_an_interval_and_its_gateway_is_not_probed() {
    let (mut world, wire) = start(quiet("a").reconnect_grace(secs(600)));
    let token = world.request(0, "b", "q");
    world.advance_to(secs(200));
    assert_eq!(sent(&world, wire, "introduce"), [0, 60, 120, 180]);
    assert_eq!(sent(&world, wire, "heartbeat"), [0; 0]);
    restart(&mut world, 2);
    assert_eq!(world.outcome(0, token), "ok q");
}

#[test]
fn a_lost_notice_is_made_up_for_within_half_of_the_grace_period() {
    let (mut world, wire) = start(quiet("a").heartbeat_interval(Some(secs(120))));
    let token = world.request(0, "b", "q");
    world.advance_to(secs(5));
    world.wires[wire].ways[ACCEPTOR].swallows = true;
    restart(&mut world, 2);
    world.wires[wire].ways[ACCEPTOR].swallows = false;
    world.advance_to(secs(100));
    assert_eq!(world.settled_at(0, token).map(|it| it.as_secs()), Some(60));
}

#[test]
fn a_lost_notice_of_a_second_gateway_is_made_up_for_as_soon() {
    let (mut world, _) = start(quiet("a"));
    let wire = world.link(0, 3);
    let token = world.request(0, "b", "q");
    world.advance_to(secs(5));
    world.wires[wire].ways[ACCEPTOR].swallows = true;
    restart(&mut world, 3);
    world.wires[wire].ways[ACCEPTOR].swallows = false;
    world.advance_to(secs(70));
    assert_eq!(world.outcome(0, token), "ok q");
}

#[test]
fn every_gateway_must_have_reported_the_absence() {
    let (mut world, _) = start(quiet("a"));
    world.link(0, 3);
    let token = world.request(0, "b", "q");
    world.run();
    assert!(!is_absent(&mut world, "b"));
    world.advance(secs(5));
    assert!(is_absent(&mut world, "b"));
    restart(&mut world, 3);
    assert_eq!(world.outcome(0, token), "ok q");
}

fn is_absent(world: &mut World, name: &str) -> bool {
    let now = world.now();
    world.node(0).apps().is_absent(now, &app(name))
}

#[test]
fn a_gateway_that_stops_answering_is_probed_after_the_next_introduction() {
    let (mut world, wire) = start(quiet("a").reconnect_grace(secs(600)));
    world.request(0, "b", "q");
    world.advance_to(secs(5));
    world.swallow(wire);
    world.advance_to(secs(70));
    assert_eq!(world.changes(0, "g")[1], (64_000, "offline"));
}

#[test]
fn an_unknown_app_is_absent_until_it_connects_but_a_request_still_looks_for_it() {
    let (mut world, wire) = start(quiet("a"));
    for at in [0, 1] {
        world.advance_to(secs(at));
        let token = world.request(0, "z", "q");
        world.run();
        assert_eq!(world.outcome(0, token), "no-route");
        assert!(is_absent(&mut world, "z"));
    }
    assert_eq!(sent(&world, wire, "introduce"), [0, 1]);
    world.native(2, "z");
    assert!(!is_absent(&mut world, "z"));
    assert_eq!(world.state(0, "z"), None);
}

#[test]
fn an_absence_ends_with_its_interval_or_the_gateways_connection() {
    let (mut world, wire) = start(quiet("a"));
    world.request(0, "z", "q");
    world.advance_to(ms(59_999));
    assert!(is_absent(&mut world, "z"));
    world.advance_to(secs(60));
    assert!(!is_absent(&mut world, "z"));
    world.request(0, "z", "q");
    world.run();
    world.cut(wire);
    world.link(0, 2);
    assert!(!is_absent(&mut world, "z"));
}

#[test]
fn without_a_promise_introductions_back_off_further_only_with_a_raised_backoff() {
    for (longest, expected) in [
        (0, vec![0, 1, 3, 7, 17, 27, 37, 47, 57, 67, 77]),
        (30, vec![0, 1, 3, 7, 17, 37, 67]),
    ] {
        let mut world = World::with([
            quiet("a").longest_backoff(secs(longest)),
            quiet("g").is_gateway(true),
        ]);
        let wire = world.link(0, 1);
        // It is connected, and never answers.
        world.native(1, "b");
        world.request(0, "b", "q");
        world.advance_to(secs(80));
        assert_eq!(sent(&world, wire, "introduce"), expected);
        assert_eq!(world.state(0, "g"), Some(LinkState::Online));
    }
}
