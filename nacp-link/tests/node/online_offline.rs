//! Going offline, coming back, being dropped (specification, sections 4.3 to 4.5).

use nacp_link::LinkState;
use nacp_proto::Close;
use nacp_test_support::link::{ACCEPTOR, DIALLER, Intake, World, ms, quiet, secs};

#[test]
fn offline_is_reported_once_whatever_else_happens() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.signals(0, "a", 1..=3);
    world.run();
    world.advance_to(secs(10));
    // The ACK limit has struck; the peer's own end comes later and changes nothing.
    assert_eq!(world.changes(0, "a"), [(0, "online"), (10_000, "offline")]);
    world.notice(hand.wire, ACCEPTOR, None);
    world.advance_to(secs(60));
    assert_eq!(world.changes(0, "a"), [(0, "online"), (10_000, "offline")]);
    assert_eq!(world.app_reports(0, "a").len(), 2);
}

#[test]
fn a_second_cause_does_not_start_the_grace_again() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.signal(0, "a", "m1");
    world.advance_to(secs(20));
    world.notice(hand.wire, ACCEPTOR, None);
    world.advance_to(ms(129_999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
    world.advance_to(secs(130));
    assert_eq!(world.state(0, "a"), None);
}

#[test]
fn an_old_peer_that_did_not_disconnect_is_reset() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.signal(0, "a", "m1");
    world.advance_to(secs(10));
    assert_eq!(world.closed(0, hand.wire), [(10_000, Close::Abort)]);
    assert!(!hand.is_open(&world));
}

#[test]
fn an_old_peer_that_disconnected_is_not_closed_again() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.run();
    assert_eq!(world.closed(0, hand.wire), []);
}

#[test]
fn acceptance_that_preceded_the_end_counts_before_it() {
    // A notify that was accepted is done; one that was not is sent again.
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    hand.subscribe(&mut world, "x");
    world.run();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    for label in ["n1", "n2"] {
        world.emit(0, "x", label);
        world.run();
    }
    world.accept(hand.wire, ACCEPTOR, 1);
    hand.hang_up(&mut world);
    world.run();
    assert_eq!(world.node(0).info().backlog.count, 1);
    let back = world.native(0, "a");
    assert_eq!(back.heard(&world)[2..], ["notify n2"]);
}

#[test]
fn a_register_at_the_very_end_of_the_grace_comes_too_late() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.advance_to(secs(119));
    let back = world.hand(0, "a");
    // The register arrives at the instant at which the grace ends.
    world.set_delay(back.wire, secs(1));
    let token = world.signal(0, "a", "m1");
    back.register(&mut world);
    world.advance_to(secs(122));
    assert_eq!(world.outcome(0, token), "peer-gone");
    assert_eq!(
        world.changes(0, "a"),
        [
            (0, "online"),
            (0, "offline"),
            (120_000, "dropped"),
            (120_000, "online")
        ]
    );
}

#[test]
fn a_dropped_app_is_forgotten_and_can_register_afresh() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.advance_to(secs(120));
    assert_eq!(world.node(0).info().links, 0);
    let token = world.signal(0, "a", "m1");
    world.run();
    assert_eq!(world.outcome(0, token), "no-route");
    world.native(0, "a");
    assert_eq!(
        world.app_reports(0, "a").last(),
        Some(&(120_000, "bound", Some(false)))
    );
}

#[test]
fn an_ack_of_a_record_that_is_back_in_the_backlog_settles_it() {
    // The ACK was on its way when the peer ended, and comes on the new one.
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    let token = world.signal(0, "a", "m1");
    world.run();
    let m1 = hand.last_id(&world, "signal m1");
    hand.hang_up(&mut world);
    world.run();
    assert_eq!(world.node(0).info().backlog.count, 1);
    let back = world.hand(0, "a");
    world.set_intake(back.wire, ACCEPTOR, Intake::Stalled);
    back.register(&mut world);
    back.ack(&mut world, &m1);
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
    world.assert_at_rest(0);
}

#[test]
fn a_dropped_app_that_returns_gets_nothing_of_before() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    let request = world.request(0, "b", "r1");
    world.subscribe(0, "b", "x");
    world.run();
    world.cut(wire);
    world.advance_to(secs(121));
    let mark = world.mark();
    let again = world.link(0, 1);
    assert_eq!(world.outcome(0, request), "peer-gone");
    assert_eq!(
        world.said_since(mark, again, DIALLER),
        ["register", "ack answer register"]
    );
    world.emit(1, "x", "n1");
    world.run();
    assert_eq!(world.sites[0].hits, []);
}

#[test]
fn dropping_settles_every_part_of_the_outbox_alike() {
    let mut world = World::with([quiet("b").queue_max_count(4)]);
    let hand = world.native(0, "a");
    let mut tokens = world.signals(0, "a", 1..=2);
    world.run();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    tokens.extend(world.signals(0, "a", 3..=6));
    world.run();
    let info = world.node(0).info();
    let counts = [info.ack_pending, info.in_flight, info.backlog].map(|part| part.count);
    assert_eq!(counts, [2, 2, 2]);
    hand.say(&mut world, nacp_proto::Body::Unregister);
    world.advance_to(secs(1));
    assert_eq!(world.outcomes(0, &tokens), ["peer-gone"; 6]);
    world.assert_at_rest(0);
}

#[test]
fn a_grace_that_ends_beside_our_unanswered_register_drops_the_link_and_the_attempt_goes_on() {
    let mut world = World::with([quiet("a")]);
    let hand = world.chosen(0, "b", false);
    hand.hang_up(&mut world);
    world.advance_to(secs(119));
    let token = world.signal(0, "b", "m1");
    let (late, dial) = world.dialled_by(0, "b");
    world.advance_to(secs(120));
    assert_eq!(world.outcome(0, token), "peer-gone");
    assert_eq!(world.changes(0, "b")[2], (120_000, "dropped"));
    assert!(!late.is_open(&world));
    let again = world.next_dial(0).unwrap();
    let hand = world.dialled_for(0, again, "b");
    world.run();
    hand.admit(&mut world);
    world.run();
    assert_eq!(world.outcome(0, dial), "connected b");
}
