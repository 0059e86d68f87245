//! Two nodes that dial each other at once (specification, section 4.2).

use nacp_link::LinkState;
use nacp_test_support::link::{ACCEPTOR, DIALLER, World, ms, quiet, secs};

#[test]
fn the_smaller_app_refuses_the_other_accepts_and_both_attempts_succeed() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let (from_a, token_a) = world.dial(0, 1);
    let (from_b, token_b) = world.dial(1, 0);
    world.set_delay(from_a, ms(30));
    world.set_delay(from_b, ms(50));
    world.advance_to(secs(5));
    assert_eq!(world.outcome(0, token_a), "connected b");
    assert_eq!(world.outcome(1, token_b), "connected a");
    assert_eq!(
        world.said(from_b, ACCEPTOR),
        ["ack register", "answer register: appId-in-use"]
    );
    assert_eq!(
        world.said(from_a, ACCEPTOR),
        ["ack register", "answer register"]
    );
    for (site, of) in [(0, "b"), (1, "a")] {
        assert_eq!(world.changes(site, of).len(), 1);
        assert_eq!(world.node(site).info().peers, 1);
    }
}

#[test]
fn a_foreign_register_that_crosses_is_accepted_and_the_own_attempt_given_up() {
    // `a` is the smaller: it would refuse a native `b`.
    let mut world = World::with([quiet("a")]);
    let (dialled, token) = world.dialled_by(0, "b");
    world.run();
    world.foreign(0, "b");
    assert_eq!(world.outcome(0, token), "connected b");
    assert!(!dialled.is_open(&world));
    assert_eq!(world.state(0, "b"), Some(LinkState::Online));
}

#[test]
fn a_native_register_that_crosses_is_refused_by_the_smaller_whose_own_attempt_goes_on() {
    let mut world = World::with([quiet("a")]);
    let (dialled, token) = world.dialled_by(0, "b");
    world.run();
    let crossing = world.hand(0, "b");
    crossing.register(&mut world);
    world.run();
    assert_eq!(
        crossing.heard(&world),
        ["ack register", "answer register: appId-in-use"]
    );
    dialled.admit(&mut world);
    world.run();
    assert_eq!(world.outcome(0, token), "connected b");
    assert!(dialled.is_open(&world));
}

#[test]
fn links_that_come_back_by_crossing_registers_lose_nothing() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.hold(wire, DIALLER);
    world.hold(wire, ACCEPTOR);
    let tokens = [world.signal(0, "b", "m1"), world.signal(1, "a", "x1")];
    world.run();
    world.cut(wire);
    world.advance_to(secs(1));
    let dials = [world.dial(0, 1).1, world.dial(1, 0).1];
    world.run();
    assert_eq!(world.outcome(0, dials[0]), "connected b");
    assert_eq!(world.outcome(1, dials[1]), "connected a");
    assert_eq!(world.outcome(0, tokens[0]), "delivered");
    assert_eq!(world.outcome(1, tokens[1]), "delivered");
    assert_eq!(world.handled(0), ["x1"]);
    assert_eq!(world.handled(1), ["m1"]);
    for (site, of) in [(0, "b"), (1, "a")] {
        let reports = world.app_reports(site, of);
        assert_eq!(reports.last(), Some(&(1_000, "bound", Some(true))));
    }
}
