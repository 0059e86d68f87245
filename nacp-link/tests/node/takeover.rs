//! A register for an app that is online through another connection (specification, section 4.2).

use nacp_link::{LinkState, MessageReport};
use nacp_proto::Close;
use nacp_test_support::link::{ACCEPTOR, DIALLER, Hand, World, ms, quiet, secs};

const IN_USE: [&str; 2] = ["ack register", "answer register: appId-in-use"];

/// `b` with `a` online on a native hand that stays silent from now on.
fn with_silent_peer() -> (World, Hand) {
    let mut world = World::with([quiet("b")]);
    let old = world.native(0, "a");
    (world, old)
}

/// A hand that registers as `a` at this second, and has to wait.
fn challenger(world: &mut World, second: u64) -> Hand {
    world.advance_to(secs(second));
    let hand = world.hand(0, "a");
    hand.register(world);
    world.run();
    hand
}

#[test]
fn a_challenger_is_acked_at_once_and_the_old_peer_is_asked_for_a_sign_of_life() {
    let (mut world, old) = with_silent_peer();
    let mark = world.mark();
    let new = challenger(&mut world, 1);
    assert_eq!(new.heard(&world), ["ack register"]);
    assert_eq!(old.heard_since(&world, mark), ["heartbeat"]);
    assert_eq!(world.register_warnings(0), [(1_000, "takeover-probe")]);
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
}

#[test]
fn a_silent_old_peer_is_taken_over_after_the_probe_and_its_end_changes_nothing() {
    let (mut world, old) = with_silent_peer();
    world.swallow(old.wire);
    let new = challenger(&mut world, 1);
    new.ack_all(&mut world, true);
    world.advance_to(secs(2));
    let x1 = world.signal(0, "a", "x1");
    world.advance_to(ms(2_999));
    assert_eq!(new.heard(&world), ["ack register"]);
    world.advance_to(secs(3));
    assert_eq!(
        new.heard(&world),
        ["ack register", "answer register", "signal x1"]
    );
    assert_eq!(world.outcome(0, x1), "delivered");
    let changes = [(0, "online"), (3_000, "offline"), (3_000, "online")];
    assert_eq!(world.changes(0, "a"), changes);
    assert_eq!(world.closed(0, old.wire), [(3_000, Close::Abort)]);
    world.advance_to(secs(30));
    world.notice(old.wire, ACCEPTOR, None);
    let tokens = world.signals(0, "a", 1..=100);
    world.advance_to(secs(200));
    assert_eq!(world.outcomes(0, &tokens), vec!["delivered"; 100]);
    assert_eq!(world.changes(0, "a"), changes);
}

#[test]
fn a_live_peer_withstands_a_hundred_impostors() {
    let (mut world, old) = with_silent_peer();
    for second in 1..=100 {
        let impostor = challenger(&mut world, second);
        old.answer_heartbeat(&mut world);
        world.run();
        assert_eq!(impostor.heard(&world), IN_USE);
        assert_eq!(
            world.closed(0, impostor.wire),
            [(u128::from(second) * 1000, Close::Refuse)]
        );
        impostor.hang_up(&mut world);
    }
    let token = world.signal(0, "a", "m1");
    world.run();
    old.ack_line(&mut world, "signal m1");
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    assert_eq!(world.node(0).info().peers, 1);
}

#[test]
fn a_probe_of_zero_refuses_at_once() {
    let mut world = World::with([quiet("b").takeover_probe(ms(0))]);
    let old = world.native(0, "a");
    let mark = world.mark();
    let new = challenger(&mut world, 0);
    assert_eq!(new.heard(&world), IN_USE);
    assert_eq!(old.heard_since(&world, mark), Vec::<&str>::new());
}

#[test]
fn the_end_of_the_old_peer_lets_the_challenger_in() {
    let (mut world, old) = with_silent_peer();
    let new = challenger(&mut world, 1);
    world.advance_to(ms(1_200));
    old.hang_up(&mut world);
    world.advance_to(secs(10));
    assert_eq!(new.heard(&world), ["ack register", "answer register"]);
    assert_eq!(
        world.changes(0, "a"),
        [(0, "online"), (1_200, "offline"), (1_200, "online")]
    );
}

#[test]
fn a_limit_of_the_old_link_that_strikes_first_lets_the_challenger_in() {
    let (mut world, _old) = with_silent_peer();
    world.signal(0, "a", "m1");
    let new = challenger(&mut world, 9);
    world.advance_to(secs(10));
    assert_eq!(new.heard(&world)[..2], ["ack register", "answer register"]);
    assert_eq!(world.changes(0, "a")[1], (10_000, "offline"));
}

#[test]
fn a_challenger_that_closes_while_it_waits_is_never_bound() {
    let (mut world, _old) = with_silent_peer();
    let new = challenger(&mut world, 1);
    world.advance_to(secs(2));
    new.hang_up(&mut world);
    world.advance_to(secs(9));
    assert_eq!(world.changes(0, "a"), [(0, "online"), (3_000, "offline")]);
}

#[test]
fn of_two_challengers_the_first_is_bound_and_the_other_meets_a_live_peer() {
    let (mut world, _old) = with_silent_peer();
    let second = challenger(&mut world, 1);
    world.advance_to(ms(1_500));
    let third = world.hand(0, "a");
    third.register(&mut world);
    world.advance_to(secs(3));
    assert_eq!(
        second.heard(&world),
        ["ack register", "answer register", "heartbeat"]
    );
    assert_eq!(third.heard(&world), ["ack register"]);
    second.answer_heartbeat(&mut world);
    world.run();
    assert_eq!(third.heard(&world), IN_USE);
}

#[test]
fn messages_of_a_challenger_are_handled_right_behind_its_answer() {
    let (mut world, _old) = with_silent_peer();
    let new = challenger(&mut world, 0);
    new.signal(&mut world, "m1");
    new.signal(&mut world, "m2");
    world.advance_to(ms(1_999));
    assert_eq!(world.handled(0), Vec::<&str>::new());
    world.advance_to(secs(2));
    assert_eq!(world.handled(0), ["m1", "m2"]);
    assert_eq!(
        new.heard(&world),
        ["ack register", "answer register", "ack m1, m2"]
    );
    assert_eq!(world.reported(0, MessageReport::InboundError), []);
}

#[test]
fn a_challenger_that_waits_when_we_say_good_bye_is_answered() {
    let mut world = World::with([quiet("b").takeover_probe(secs(60))]);
    world.native(0, "a");
    let new = challenger(&mut world, 0);
    world.disconnect(0, "a");
    world.advance_to(secs(11));
    assert_eq!(new.heard(&world).len(), 2, "{:?}", new.heard(&world));
    let bound = new.registered(&world).is_some();
    assert_eq!(world.state(0, "a"), bound.then_some(LinkState::Online));
}

#[test]
fn two_nodes_of_which_one_has_noticed_the_end_lose_nothing() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let first = world.link(0, 1);
    world.swallow(first);
    world.advance_to(secs(1));
    let m1 = world.signal(0, "b", "m1");
    let x1 = world.signal(1, "a", "x1");
    world.advance_to(secs(2));
    world.notice(first, DIALLER, None);
    world.dial(0, 1);
    world.advance_to(secs(4));
    assert_eq!(world.outcome(0, m1), "delivered");
    assert_eq!(world.outcome(1, x1), "delivered");
    assert_eq!(world.handled(0), ["x1"]);
    assert_eq!(world.handled(1), ["m1"]);
}
