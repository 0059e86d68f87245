//! Call timeouts (specification, section 5).

use nacp_link::{LinkState, MessageReport};
use nacp_proto::{Body, RequestKind, Response};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, ms, quiet, secs};

fn with_hand() -> (World, Hand) {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    (world, hand)
}

#[test]
fn a_call_that_times_out_leaves_the_backlog() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.cut(wire);
    let mut tokens = Vec::new();
    for second in [0, 11, 22] {
        world.advance_to(secs(second));
        tokens.push(world.subscribe(0, "b", "x:*").0);
    }
    world.advance_to(secs(30));
    assert_eq!(
        world.outcomes(0, &tokens),
        ["timeout", "timeout", "pending"]
    );
    world.link(0, 1);
    assert_eq!(world.outcomes(0, &tokens[..2]), ["timeout"; 2]);
    assert!(world.outcome(0, tokens[2]).starts_with("ok"));
    assert_eq!(world.node(1).info().subscriptions, 1);
    world.emit(1, "x:1", "n1");
    world.run();
    assert_eq!(world.sites[0].hits.len(), 1);
    assert_eq!(world.reported(0, MessageReport::NotifyError), []);
}

#[test]
fn a_submitted_call_that_times_out_is_not_put_back() {
    let (mut world, hand) = with_hand();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
    let (token, _) = world.subscribe(0, "a", "x");
    world.advance_to(secs(10));
    assert_eq!(world.outcome(0, token), "timeout");
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    hand.hang_up(&mut world);
    world.run();
    let back = world.native(0, "a");
    assert_eq!(back.heard(&world), ["ack register", "answer register"]);
    world.assert_at_rest(0);
}

#[test]
fn a_submitted_call_that_times_out_keeps_its_ack_deadline() {
    let (mut world, hand) = with_hand();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
    let (token, _) = world.subscribe(0, "a", "x");
    world.advance_to(secs(4));
    world.report_accepted(hand.wire, ACCEPTOR);
    world.advance_to(secs(10));
    assert_eq!(world.outcome(0, token), "timeout");
    world.advance_to(ms(13_999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.advance_to(secs(14));
    assert_eq!(world.changes(0, "a")[1], (14_000, "offline"));
}

#[test]
fn a_subscribe_whose_success_comes_after_its_timeout_is_answered_with_an_unsubscribe() {
    let (mut world, hand) = with_hand();
    hand.ack_all(&mut world, true);
    let (token, _) = world.subscribe(0, "a", "x");
    world.advance_to(secs(12));
    assert_eq!(world.outcome(0, token), "timeout");
    let subscription = hand.last_id(&world, "subscribe x");
    hand.grant(&mut world, "subscribe x");
    world.run();
    assert_eq!(world.reported(0, MessageReport::ResponseError), []);
    assert_eq!(hand.heard(&world).last(), Some(&"unsubscribe x"));
    let unsubscribe = hand.last(&world, "unsubscribe x");
    assert_eq!(
        unsubscribe.body,
        Body::Unsubscribe {
            target_sub_id: subscription
        }
    );
}

/// It was read, and the connection broke before its acceptance was told.
#[test]
fn a_subscribe_that_went_out_unaccepted_and_timed_out_offline_is_ended_too() {
    let (mut world, hand) = with_hand();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
    let (token, _) = world.subscribe(0, "a", "x");
    world.run();
    hand.hang_up(&mut world);
    world.advance_to(secs(10));
    assert_eq!(world.outcome(0, token), "timeout");
    let back = world.hand(0, "a");
    back.register(&mut world);
    world.run();
    back.ack_line(&mut world, "answer register");
    // It was handled all the same.
    let subscribe = hand.last_id(&world, "subscribe x");
    back.notify(&mut world, &subscribe, "x", "n1");
    world.run();
    assert_eq!(back.heard(&world).last(), Some(&"unsubscribe x"));
}

/// The same, and its user ends it before it is answered.
#[test]
fn a_subscribe_that_went_out_unaccepted_and_was_given_up_offline_is_ended_too() {
    let (mut world, hand) = with_hand();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
    let (_, stream) = world.subscribe(0, "a", "x");
    world.run();
    hand.hang_up(&mut world);
    world.run();
    world.unsubscribe(0, stream.unwrap());
    let back = world.hand(0, "a");
    back.register(&mut world);
    world.run();
    assert_eq!(back.heard(&world)[2..], ["unsubscribe x"]);
}

#[test]
fn a_late_refusal_of_a_subscribe_needs_no_unsubscribe() {
    let (mut world, hand) = with_hand();
    hand.ack_all(&mut world, true);
    world.subscribe(0, "a", "x");
    world.advance_to(secs(12));
    let parent_id = hand.last_id(&world, "subscribe x");
    hand.say(
        &mut world,
        Body::Response(Response::not_ok(parent_id, "limit-reached")),
    );
    world.advance(ms(1));
    assert_eq!(hand.heard(&world).last(), Some(&"ack answer subscribe x"));
}

#[test]
fn a_late_answer_to_a_request_past_its_limit_has_no_consumer() {
    let (mut world, hand) = with_hand();
    hand.ack_all(&mut world, true);
    let token = world.ask(0, "a", "r1", RequestKind::Ability, Some(secs(5)));
    world.advance_to(secs(6));
    hand.respond(&mut world, "request r1", "late");
    world.run();
    assert_eq!(world.outcome(0, token), "timeout");
    assert_eq!(
        world.reported(0, MessageReport::ResponseError),
        [(6_000, "has-no-consumer")]
    );
    assert!(hand.is_open(&world));
}

#[test]
fn a_written_subscribe_whose_answer_was_cut_off_leaves_no_entry_after_its_timeout() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.hold(wire, ACCEPTOR);
    let (token, _) = world.subscribe(0, "b", "x:*");
    world.run();
    assert_eq!(world.node(1).info().subscriptions, 1);
    world.advance_to(secs(1));
    world.cut(wire);
    world.advance_to(secs(12));
    assert_eq!(world.outcome(0, token), "timeout");
    assert_eq!(world.node(0).info().backlog.count, 0);
    world.advance_to(secs(30));
    world.link(0, 1);
    assert_eq!(world.node(1).info().subscriptions, 0);
    assert_eq!(world.node(0).info().streams, 0);
    world.emit(1, "x:1", "n1");
    world.run();
    assert_eq!(world.sites[0].hits, []);
}

#[test]
fn an_unsubscribe_that_timed_out_offline_leaves_no_entry() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    let (_, stream) = world.subscribe(0, "b", "x");
    world.run();
    world.cut(wire);
    world.advance_to(secs(1));
    let token = world.unsubscribe(0, stream.unwrap());
    world.advance_to(secs(12));
    assert_eq!(world.outcome(0, token), "timeout");
    world.advance_to(secs(30));
    world.link(0, 1);
    world.emit(1, "x", "n1");
    world.advance(secs(1));
    assert_eq!(world.sites[0].hits, []);
    assert_eq!(world.node(1).info().subscriptions, 0);
}
