//! Deadlines (specification, sections 4.3, 4.6 and 5).

use std::time::Duration;

use nacp_link::{LinkState, MessageReport};
use nacp_proto::Close;
use nacp_test_support::link::{DIALLER, World, ms, quiet, secs};

#[test]
fn the_first_limit_puts_the_link_offline_at_its_instant_and_the_others_do_nothing() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.swallow(wire);
    let mut tokens = Vec::new();
    for (second, number) in [(1, 1), (4, 2), (9, 3)] {
        world.advance_to(secs(second));
        tokens.extend(world.signals(0, "b", [number]));
    }
    world.advance_to(ms(10_999));
    assert_eq!(world.state(0, "b"), Some(LinkState::Online));
    world.advance_to(secs(12));
    assert_eq!(world.changes(0, "b"), [(0, "online"), (11_000, "offline")]);
    assert_eq!(world.closed(0, wire), [(11_000, Close::Abort)]);
    tokens.extend(world.signals(0, "b", [4]));
    assert_eq!(world.node(0).info().backlog.count, 4);
    world.advance_to(secs(20));
    // `b` still has the old connection, and asks there for a sign of life.
    let (again, _) = world.dial(0, 1);
    world.advance_to(secs(30));
    let said = world.timed(again, DIALLER);
    let m1 = (22_000, "signal m1");
    assert_eq!(said[2], m1);
    assert_eq!(world.handled(1), ["m1", "m2", "m3", "m4"]);
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 4]);
    assert_eq!(
        world.changes(0, "b"),
        [(0, "online"), (11_000, "offline"), (22_000, "online")]
    );
    assert_eq!(
        world.reported(0, MessageReport::AckWarning),
        [(11_000, "timeout")]
    );
}

#[test]
fn the_grace_runs_from_going_offline() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.swallow(wire);
    world.advance_to(secs(1));
    let token = world.signal(0, "b", "m1");
    world.advance_to(ms(130_999));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(131));
    assert_eq!(world.outcome(0, token), "peer-gone");
}

#[test]
fn an_ack_just_before_its_limit_counts_and_one_at_its_limit_does_not() {
    for (at, expected) in [(9_999, LinkState::Online), (10_000, LinkState::Offline)] {
        let mut world = World::with([quiet("b")]);
        let hand = world.native(0, "a");
        world.signal(0, "a", "m1");
        world.run();
        world.set_delay(hand.wire, ms(at));
        hand.ack_line(&mut world, "signal m1");
        world.advance_to(secs(11));
        assert_eq!(world.state(0, "a"), Some(expected), "ACK at {at} ms");
    }
}

#[test]
fn limits_of_an_old_connection_do_nothing_to_the_new_one() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.signal(0, "a", "m1");
    world.advance_to(secs(2));
    hand.hang_up(&mut world);
    world.advance_to(secs(3));
    let hand2 = world.hand(0, "a");
    hand2.register(&mut world);
    world.advance_to(ms(3_100));
    hand2.ack_line(&mut world, "answer register");
    hand2.ack_line(&mut world, "signal m1");
    world.advance_to(ms(9_500));
    let m2 = world.signal(0, "a", "m2");
    world.advance_to(secs(15));
    hand2.ack_line(&mut world, "signal m2");
    world.advance_to(secs(100));
    assert_eq!(world.outcome(0, m2), "delivered");
    assert_eq!(
        world.changes(0, "a"),
        [(0, "online"), (2_000, "offline"), (3_000, "online")]
    );
}

#[test]
fn an_old_grace_never_fires() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let first = world.link(0, 1);
    world.advance_to(secs(200));
    world.cut(first);
    world.advance_to(ms(319_999));
    let second = world.link(0, 1);
    world.advance_to(secs(325));
    world.cut(second);
    world.advance_to(ms(444_999));
    assert_eq!(world.state(0, "b"), Some(LinkState::Offline));
    world.advance_to(secs(445));
    assert_eq!(world.state(0, "b"), None);
    assert_eq!(world.changes(0, "b").last(), Some(&(445_000, "dropped")));
}

#[test]
fn deadlines_that_are_fired_late_fire_earliest_first() {
    let mut world = World::with([quiet("b")]);
    let names = ["a", "c", "d"];
    for (second, name) in (0..).zip(names) {
        world.advance_to(secs(second));
        let hand = world.native(0, name);
        world.signal(0, name, "m");
        world.run();
        let _ = hand;
    }
    world.oversleep_to(secs(500));
    world.run();
    world.advance(secs(1));
    let gone: Vec<_> = world.sites[0]
        .links
        .iter()
        .filter(|(_, change)| change.state == LinkState::Offline)
        .map(|(_, change)| change.app.as_str())
        .collect();
    assert_eq!(gone, names);
}

#[test]
fn an_early_or_needless_handle_timeout_is_harmless() {
    let mut world = World::with([quiet("b")]);
    world.native(0, "a");
    let token = world.signal(0, "a", "m1");
    world.run();
    for millis in (0..10_000).step_by(500) {
        world.advance_to(ms(millis));
        let now = world.now();
        world.node(0).handle_timeout(now);
        world.run();
    }
    assert_eq!(world.outcome(0, token), "pending");
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
}

#[test]
fn the_response_limit_runs_from_the_call_also_while_offline() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.advance_to(secs(5));
    let (token, _) = world.subscribe(0, "a", "x");
    world.advance_to(ms(14_999));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(15));
    assert_eq!(world.outcome(0, token), "timeout");
    assert_eq!(world.node(0).info().backlog.count, 0);
}

#[test]
fn a_node_at_rest_has_no_deadline() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    assert_eq!(world.node(0).poll_timeout(), None);
    world.link(0, 1);
    let token = world.signal(0, "b", "m1");
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
    world.advance_to(secs(60));
    assert_eq!(world.node(0).poll_timeout(), None);
    assert_eq!(world.node(1).poll_timeout(), None);
}

/// `b`'s driver sleeps from 1 s on with a signal un-ACKed; whether the ACK arrives meanwhile.
fn sleeps(until: Duration, is_acked: bool) -> World {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    let token = world.signal(0, "a", "m1");
    world.advance_to(secs(1));
    if is_acked {
        hand.ack_line(&mut world, "signal m1");
    }
    world.oversleep_to(until);
    world.run();
    let outcome = if is_acked { "delivered" } else { "pending" };
    assert_eq!(world.outcome(0, token), outcome);
    world
}

#[test]
fn a_process_that_slept_reads_before_it_judges() {
    // The limit of 10 s has passed 50 ms ago, or 3 s.
    for until in [ms(10_050), secs(13)] {
        assert_eq!(sleeps(until, true).changes(0, "a"), [(0, "online")]);
        let mut world = sleeps(until, false);
        world.advance(secs(1));
        assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
    }
}

#[test]
fn a_driver_that_is_always_late_puts_a_limit_off_once() {
    let mut world = sleeps(ms(10_100), false);
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.oversleep_to(ms(11_200));
    world.run();
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
}
