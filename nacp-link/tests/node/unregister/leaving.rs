//! What a leaving node says and does (specification, 4.9.1 and 4.9.2).

use nacp_link::{Answer, Config, OverflowPolicy, Tell};
use nacp_proto::RequestKind;
use nacp_test_support::link::payload;

use super::*;
use crate::streams::ask;

/// Also returns the node's link id.
fn start(config: Config) -> (World, Hand, String) {
    let mut world = World::with([config]);
    let hand = world.native(0, "a");
    let link = hex(hand.registered(&world).unwrap().native.unwrap().link);
    (world, hand, link)
}

fn terminate(world: &mut World, hand: &Hand) -> Value {
    world.terminate(0);
    world.run();
    farewell(world, hand)
}

#[test]
fn the_list_has_what_is_running_or_has_an_unacknowledged_response() {
    let (mut world, hand, link) = start(quiet("b"));
    for label in [
        "running",
        "queued",
        "done",
        "answered",
        "rejected",
        "unavailable",
    ] {
        ask(&mut world, &hand, label);
    }
    let (_, queued) = world.sites[0].running["queued"].clone();
    world.node(0).draining().set_unstarted(&queued);
    world.answer(0, "done");
    world.answer(0, "answered");
    world.answer_with(0, "rejected", Answer::rejected("no"));
    let details = Payload::new(&json!({"isUnavailable": true})).unwrap();
    world.answer_with(
        0,
        "unavailable",
        Answer::not_ok("processor-rejected", details),
    );
    world.run();
    hand.ack_line(&mut world, "answer done");
    world.run();
    let expected = json!({"link": link, "started": ["running", "answered", "rejected"]});
    assert_eq!(terminate(&mut world, &hand), expected);
}

#[test]
fn a_foreign_app_gets_an_empty_payload() {
    let mut world = World::with([quiet("b")]);
    let hand = world.foreign(0, "a");
    ask(&mut world, &hand, "q1");
    assert_eq!(terminate(&mut world, &hand), json!({}));
}

#[test]
fn a_list_that_the_app_could_not_receive_is_omitted() {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.hand(0, "a");
    hand.native.as_mut().unwrap().max_message_bytes = 4096;
    hand.come(&mut world);
    let link = hex(hand.registered(&world).unwrap().native.unwrap().link);
    for number in 0..128 {
        ask(&mut world, &hand, &format!("{number:032}"));
    }
    assert_eq!(terminate(&mut world, &hand), json!({"link": link}));
}

#[test]
fn under_strict_the_list_is_omitted_once_a_response_may_be_forgotten() {
    for (count, started) in [(2, Some(json!(["q0", "q1"]))), (3, None)] {
        let (mut world, hand, _) = start(
            quiet("b")
                .overflow(OverflowPolicy::Strict)
                .queue_max_count(2),
        );
        for label in &["q0", "q1", "q2"][..count] {
            ask(&mut world, &hand, label);
            world.answer(0, label);
            world.run();
        }
        assert_eq!(
            terminate(&mut world, &hand).get("started"),
            started.as_ref()
        );
    }
}

#[test]
fn the_unregister_evicts_nothing_from_a_full_backlog() {
    use OverflowPolicy::{Evict, EvictOffline, Strict, Wait};
    for policy in [EvictOffline, Wait, Evict, Strict] {
        let (mut world, hand, link) = start(quiet("b").overflow(policy).queue_max_count(2));
        hand.ack_all(&mut world, true);
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        let tokens = world.signals(0, "a", 0..2);
        world.terminate(0);
        for _ in 0..3 {
            world.run();
            world.accept(hand.wire, ACCEPTOR, 1);
        }
        world.run();
        assert_eq!(world.outcomes(0, &tokens), ["delivered"; 2], "{policy:?}");
        assert_eq!(
            farewell(&world, &hand),
            json!({"link": link, "started": []})
        );
    }
}

#[test]
fn after_its_unregister_a_node_acknowledges_and_refuses_every_request() {
    for kind in [RequestKind::Ability, RequestKind::Event] {
        for terminates in [false, true] {
            let (mut world, hand, _) = start(quiet("b"));
            if terminates {
                world.terminate(0);
            } else {
                world.disconnect(0, "a");
            }
            let request = Body::Request {
                kind,
                target: Some("work".into()),
                payload: payload("q1"),
                options: None,
            };
            let id = hand.say(&mut world, request);
            world.run();
            assert_eq!(world.handled(0), [""; 0]);
            assert!(
                hand.heard(&world).contains(&"ack q1"),
                "{:?}",
                hand.heard(&world)
            );
            let refusal = world.log.iter().find_map(|it| match &it.message().body {
                Body::Response(it) if it.parent_id == id => Some(it),
                _ => None,
            });
            let Response {
                outcome, payload, ..
            } = refusal.unwrap();
            assert_eq!(*outcome, Response::not_ok(id, "processor-rejected").outcome);
            let error = "the app has unregistered and starts no more requests";
            assert_eq!(
                payload.decode::<Value>().unwrap(),
                json!({"error": error, "isUnavailable": true})
            );
        }
    }
}

#[test]
fn after_its_unregister_a_node_still_handles_parts_status_notices_and_heartbeats() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(1, 0);
    world.start(0, "b", "job");
    let call = world.request(1, "a", "call");
    world.run();
    world.hold(wire, ACCEPTOR);
    world.terminate(0);
    world.part(1, "job", "p1");
    let (now, (a, job)) = (world.now(), world.sites[1].running["job"].clone());
    let call = world.sites[1].requests[&call].clone();
    let node = world.node(1);
    node.jobs()
        .tell(now, &job, (Tell::State, &payload("s1")), None)
        .unwrap();
    node.calling().abandon_call(now, &a, &call);
    node.apps_mut().probe(now, &a);
    world.advance(ms(100));
    let handled = world.sites[0]
        .events
        .iter()
        .filter_map(|(_, event)| match event {
            Event::Told { what, .. } => Some(Some(*what)),
            Event::Abandoned { .. } => Some(None),
            _ => None,
        });
    assert_eq!(
        handled.collect::<Vec<_>>(),
        [Some(Tell::Part), Some(Tell::State), None]
    );
    assert!(world.said(wire, ACCEPTOR).contains(&"answer heartbeat"));
}
