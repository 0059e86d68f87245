//! What an unregister waits for, and what is reported as left (specification, 12.5 and 12.6).

use nacp_link::{Config, OverflowPolicy};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, app, ms, quiet, secs};

/// Returns a node `a` with one subscriber `b`, which acknowledges nothing from now on.
fn subscribed(config: Config) -> (World, Hand) {
    let mut world = World::with([config]);
    let hand = world.native(0, "b");
    hand.ack_all(&mut world, true);
    hand.subscribe(&mut world, "news");
    world.run();
    hand.ack_all(&mut world, false);
    (world, hand)
}

fn emit(world: &mut World, count: usize) {
    for _ in 0..count {
        world.emit(0, "news", "x");
    }
    world.run();
}

fn left(world: &mut World) -> (Vec<String>, u64) {
    let left = world.node(0).leftovers();
    (
        left.subscribers.iter().map(ToString::to_string).collect(),
        left.events,
    )
}

/// Terminates while the subscriber sends a message each second until `until`. Returns the second in which that ends.
fn terminate_beside_talk(world: &mut World, hand: &Hand, until: u64) -> u64 {
    let token = world.terminate(0);
    for second in 1..=until {
        world.advance_to(secs(second));
        if hand.is_open(world) {
            hand.signal(world, "alive");
        }
    }
    world.advance(secs(100));
    world.settled_at(0, token).unwrap().as_secs()
}

#[test]
fn a_flush_lasts_while_its_link_moves_for_up_to_six_timeouts() {
    for (until, end) in [(0, 10), (25, 35), (100, 60)] {
        let (mut world, hand) = subscribed(quiet("a"));
        emit(&mut world, 3);
        assert_eq!(terminate_beside_talk(&mut world, &hand, until), end);
        assert_eq!(left(&mut world), (vec!["b".into()], 0));
    }
}

#[test]
fn a_drain_replaces_the_limit_but_leaves_one_timeout() {
    for (limit, end) in [(0, 10), (25, 25), (80, 80)] {
        let (mut world, hand) = subscribed(quiet("a"));
        world.node(0).draining().set_flush_limit(secs(limit));
        assert_eq!(terminate_beside_talk(&mut world, &hand, 100), end);
    }
}

#[test]
fn the_strict_policy_defers_no_unregister() {
    let config = quiet("a").overflow(OverflowPolicy::Strict);
    let (mut world, hand) = subscribed(config.ack_timeout(secs(100)));
    assert_eq!(terminate_beside_talk(&mut world, &hand, 100), 10);
}

#[test]
fn an_acknowledged_unregister_has_flushed_everything() {
    let (mut world, hand) = subscribed(quiet("a"));
    emit(&mut world, 3);
    hand.ack_all(&mut world, true);
    assert_eq!(terminate_beside_talk(&mut world, &hand, 100), 10);
    assert_eq!(left(&mut world), (vec![], 0));
}

#[test]
fn events_that_no_transport_has_accepted_are_counted() {
    for is_offline in [false, true] {
        let (mut world, hand) = subscribed(quiet("a"));
        emit(&mut world, 2);
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        emit(&mut world, 5);
        if is_offline {
            hand.hang_up(&mut world);
        }
        terminate_beside_talk(&mut world, &hand, 0);
        assert_eq!(left(&mut world), (vec!["b".into()], 5));
    }
}

#[test]
fn the_ack_of_a_later_message_confirms_the_events() {
    let (mut world, hand) = subscribed(quiet("a"));
    emit(&mut world, 3);
    world.advance(ms(1));
    world.signal(0, "b", "later");
    world.run();
    hand.ack_line(&mut world, "signal later");
    terminate_beside_talk(&mut world, &hand, 0);
    assert_eq!(left(&mut world), (vec![], 0));
}

#[test]
fn a_disconnect_fails_if_its_app_may_have_missed_events() {
    for (events, outcome) in [(0, "delivered"), (1, "peer-gone")] {
        let (mut world, _hand) = subscribed(quiet("a"));
        emit(&mut world, events);
        let token = world.disconnect(0, "b");
        world.advance_to(secs(10));
        assert_eq!(world.outcome(0, token), outcome);
        assert!(world.node(0).link(&app("b")).is_none());
    }
}

#[test]
fn a_gateway_lists_an_app_that_has_not_confirmed_its_relayed_events() {
    for (is_lost, apps) in [(false, vec![]), (true, vec!["b".to_owned()])] {
        let mut world = World::with([quiet("g").is_gateway(true), quiet("a"), quiet("b")]);
        let [_, wire] = [1, 2].map(|site| world.link(site, 0));
        world.subscribe(2, "a", "news");
        world.run();
        if is_lost {
            world.swallow(wire);
        }
        world.emit(1, "news", "x");
        world.run();
        world.terminate(0);
        world.advance(secs(10));
        assert_eq!(left(&mut world), (apps, 0));
    }
}

#[test]
fn the_last_events_before_an_outage_stay_unconfirmed_until_another_shows_the_gap() {
    for (idle, later, apps) in [(0, 0, 1), (80, 0, 1), (81, 0, 0), (0, 1, 0)] {
        let (mut world, hand) = subscribed(quiet("a"));
        emit(&mut world, 3);
        world.advance(secs(idle));
        hand.hang_up(&mut world);
        world.run();
        let hand = world.native(0, "b");
        hand.ack_all(&mut world, true);
        emit(&mut world, later);
        terminate_beside_talk(&mut world, &hand, 0);
        assert_eq!(left(&mut world).0.len(), apps, "{idle} s, {later} events");
    }
}

#[test]
fn a_gateway_gets_its_unregister_even_if_an_app_behind_it_has_used_up_the_timeout() {
    let mut world = World::with([quiet("g").is_gateway(true), quiet("a"), quiet("b")]);
    let [own, other] = [1, 2].map(|site| world.link(site, 0));
    world.request(1, "b", "r1");
    world.run();
    world.swallow(other);
    world.set_delay(own, ms(100));
    world.terminate(1);
    world.advance(secs(12));
    assert_eq!(world.state(0, "a"), None);
}
