//! A foreign app whose handler blocks, and which so acknowledges nothing for a while (specification, 4.3.5).

use nacp_link::{Config, LinkState, OverflowPolicy, Token};
use nacp_proto::Close;
use nacp_test_support::link::{Hand, World, app, id, ms, quiet, secs};

use crate::foreign::{answer, sentinel};

/// A node `b` whose call `slow` to a foreign `a` has had no ACK for 11 s.
fn blocked(config: Config) -> (World, Hand, Token) {
    let mut world = World::with([config]);
    let hand = world.foreign(0, "a");
    let subscribe = sentinel(&world, &hand).unwrap();
    answer(&mut world, &hand, subscribe, None);
    let call = world.request(0, "a", "slow");
    world.advance(secs(11));
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
    (world, hand, call)
}

#[test]
fn its_link_goes_offline_and_its_late_answer_arrives_on_the_same_connection() {
    for policy in [OverflowPolicy::EvictOffline, OverflowPolicy::Strict] {
        let (mut world, hand, call) = blocked(quiet("b").overflow(policy));
        let mark = world.mark();
        world.request(0, "a", "next");
        world.advance(secs(1));
        assert_eq!(hand.heard_since(&world, mark), [""; 0]);
        hand.ack_line(&mut world, "request slow");
        hand.respond(&mut world, "request slow", "done");
        world.run();
        assert_eq!(world.outcome(0, call), "ok done");
        assert_eq!(
            world.changes(0, "a"),
            [(0, "online"), (10_000, "offline"), (12_000, "online")]
        );
        let mut heard = hand.heard_since(&world, mark);
        heard.sort_unstable();
        assert_eq!(heard, ["ack answer slow", "request next"]);
        assert_eq!(world.closed(0, hand.wire), []);
    }
}

#[test]
fn nothing_is_replayed_on_that_connection_and_overdue_acks_get_a_new_timeout() {
    let (mut world, hand, _) = blocked(quiet("b"));
    let mark = world.mark();
    hand.signal(&mut world, "awake");
    world.advance(ms(9_999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    assert_eq!(hand.heard_since(&world, mark), ["ack awake"]);
    world.advance(ms(1));
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
}

#[test]
fn an_app_that_talks_but_never_acknowledges_is_reset_at_its_twelfth_timeout() {
    let (mut world, hand, _) = blocked(quiet("b"));
    let mut timeouts = 1;
    while hand.is_open(&world) && timeouts < 20 {
        hand.signal(&mut world, "awake");
        world.advance(secs(10));
        timeouts += 1;
    }
    assert_eq!(timeouts, 12);
}

#[test]
fn the_connection_is_reset_when_the_grace_period_ends() {
    let (mut world, hand, call) = blocked(quiet("b"));
    world.advance(secs(200));
    assert_eq!(world.closed(0, hand.wire), [(130_000, Close::Abort)]);
    assert_eq!(world.outcome(0, call), "peer-gone");
}

#[test]
fn a_new_connection_replaces_it_and_gets_the_replay() {
    let (mut world, first, _) = blocked(quiet("b"));
    let second = world.foreign(0, "a");
    assert_eq!(world.closed(0, first.wire), [(11_000, Close::Abort)]);
    let check = sentinel(&world, &second).unwrap();
    answer(&mut world, &second, check, None);
    assert_eq!(second.heard(&world).last(), Some(&"request slow"));
}

#[test]
fn its_end_does_not_restart_the_grace_period() {
    let (mut world, hand, _) = blocked(quiet("b"));
    hand.hang_up(&mut world);
    world.advance(secs(200));
    assert_eq!(
        world.changes(0, "a"),
        [(0, "online"), (10_000, "offline"), (130_000, "dropped")]
    );
}

#[test]
fn a_register_that_crosses_the_apps_waking_decides_which_connection_stays() {
    for is_accepted in [false, true] {
        let (mut world, first, _) = blocked(quiet("b"));
        let (mut second, connect) = world.dialled_by(0, "a");
        second.native = None;
        first.ack_line(&mut world, "request slow");
        world.run();
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        match is_accepted {
            true => drop(second.admit(&mut world)),
            false => second.refuse(&mut world, "appId-in-use"),
        }
        world.run();
        assert_eq!(world.outcome(0, connect), "connected a");
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        assert_eq!(
            (first.is_open(&world), second.is_open(&world)),
            (!is_accepted, is_accepted)
        );
    }
}

#[test]
fn it_is_reset_once_the_app_has_twice_called_its_id_in_use() {
    let (mut world, first, _) = blocked(quiet("b"));
    let (second, _) = world.dialled_by(0, "a");
    world.run();
    second.refuse(&mut world, "appId-in-use");
    world.advance(ms(250));
    assert!(first.is_open(&world));
    let dial = world.next_dial(0).unwrap();
    let third = world.dialled_for(0, dial, "a");
    world.run();
    third.refuse(&mut world, "appId-in-use");
    world.run();
    assert_eq!(world.closed(0, first.wire), [(11_250, Close::Abort)]);
}

#[test]
fn only_the_apps_own_message_brings_the_link_online() {
    let (mut world, hand, _) = blocked(quiet("b"));
    let body = nacp_test_support::link::ack(id("unknown"));
    hand.say_as(&mut world, id("forwarded"), &app("c"), &app("b"), body);
    world.run();
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
}

#[test]
fn a_native_apps_connection_is_reset_at_the_timeout() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.request(0, "a", "slow");
    world.advance(secs(11));
    assert_eq!(world.closed(0, hand.wire), [(10_000, Close::Abort)]);
}
