//! The wait for the delivery of responses (specification, 12.4).

use super::*;
use crate::streams::ask;

/// The hand has not acknowledged the response to `q1`.
fn start() -> (World, Hand) {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    ask(&mut world, &hand, "q1");
    world.answer(0, "q1");
    world.run();
    (world, hand)
}

fn wait(world: &mut World) -> Token {
    let (now, token) = (world.now(), world.token());
    world.node(0).draining().wait_delivered(now, token);
    world.run();
    token
}

#[test]
fn a_drain_sends_a_heartbeat_and_waits_only_for_the_responses_that_it_had() {
    let (mut world, hand) = start();
    world.signal(0, "a", "m1");
    world.run();
    let mark = world.mark();
    let token = wait(&mut world);
    assert_eq!(hand.heard_since(&world, mark), ["heartbeat"]);
    ask(&mut world, &hand, "q2");
    world.answer(0, "q2");
    world.advance(secs(3));
    hand.ack_line(&mut world, "answer q1");
    world.run();
    assert_eq!(world.settled_at(0, token), Some(secs(3)));
}

#[test]
fn without_responses_a_drain_sends_nothing_and_ends_at_once() {
    let (mut world, hand) = start();
    hand.ack_line(&mut world, "answer q1");
    world.run();
    let mark = world.mark();
    let token = wait(&mut world);
    assert_eq!(world.outcome(0, token), "delivered");
    assert_eq!(world.mark(), mark);
}

#[test]
fn a_drain_waits_until_a_link_has_been_offline_for_15_seconds() {
    for (begin, end) in [(0, 15), (14, 15), (20, 20)] {
        let (mut world, hand) = start();
        hand.hang_up(&mut world);
        world.run();
        world.advance(secs(begin));
        let token = wait(&mut world);
        world.advance(secs(60));
        assert_eq!(world.settled_at(0, token), Some(secs(end)));
    }
}

#[test]
fn a_drain_delivers_across_a_short_outage() {
    let (mut world, hand) = start();
    let token = wait(&mut world);
    hand.hang_up(&mut world);
    world.advance(secs(14));
    let hand = world.native(0, "a");
    world.advance(secs(2));
    hand.ack_line(&mut world, "answer q1");
    world.run();
    assert_eq!(world.settled_at(0, token), Some(secs(16)));
}

#[test]
fn every_wait_ends_with_the_link_or_the_node() {
    for ends_node in [false, true] {
        let (mut world, hand) = start();
        let (now, tokens) = (world.now(), [wait(&mut world), wait(&mut world)]);
        if ends_node {
            world.node(0).terminate_now(now);
        } else {
            hand.say(&mut world, Body::Unregister);
        }
        world.run();
        assert_eq!(world.outcomes(0, &tokens), ["delivered"; 2]);
    }
}
