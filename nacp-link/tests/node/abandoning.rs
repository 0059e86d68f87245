//! Dropped calls, and refusing calls before a shutdown (specification, sections 8.4 and 12).

use nacp_link::{Event, OverflowPolicy, Token};
use nacp_proto::{Body, MessageId, Payload, RequestKind, Response};
use nacp_test_support::link::{End, World, app, id, ms, quiet};

fn drop_call(world: &mut World, to: &str, token: Token) -> MessageId {
    let (now, call) = (world.now(), world.sites[0].requests[&token].clone());
    world.node(0).calling().abandon_call(now, &app(to), &call);
    call
}

/// Returns the id of each notice that the first site has sent, with the calls that it names.
fn notices(world: &World) -> Vec<(MessageId, Vec<MessageId>)> {
    let sent = world.log.iter().filter(|crossing| {
        let from = world.wires[crossing.wire].ends[crossing.from];
        matches!(from, End::Site { site: 0, .. })
    });
    let notices = sent.filter_map(|crossing| match &crossing.decoded {
        Some(nacp_proto::Decoded::Message(message)) => match &message.body {
            Body::Request {
                target, payload, ..
            } if target.as_deref() == Some("NApp.abandon") => {
                Some((message.id.clone(), payload.decode().unwrap()))
            }
            _ => None,
        },
        _ => None,
    });
    notices.collect()
}

/// Returns the labels of the requests whose handlers have been told.
fn told(world: &World, site: usize) -> Vec<&str> {
    let site = &world.sites[site];
    let labels = site.events.iter().filter_map(|(_, event)| match event {
        Event::Abandoned { running, .. } => site.running.iter().find(|(_, of)| of.1 == *running),
        _ => None,
    });
    labels.map(|(label, _)| label.as_str()).collect()
}

#[test]
fn only_a_transmitted_ability_call_is_named() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    let call = world.request(0, "b", "call");
    let (job, _) = world.start(0, "b", "job");
    world.request(0, "b", "wanted");
    world.run();
    world.cut(wire);
    world.run();
    let unsent = world.request(0, "b", "unsent");
    let dropped = [call, job, unsent, call].map(|token| drop_call(&mut world, "b", token));
    world.link(0, 1);
    assert_eq!(notices(&world)[0].1, dropped[..1]);
    assert_eq!(notices(&world).len(), 1);
    assert_eq!(world.handled(1), ["call", "job", "wanted"]);
    assert_eq!(told(&world, 1), ["call"]);
    let response = world.answer(1, "call");
    world.advance(ms(1));
    assert_eq!(world.outcome(1, response), "delivered");
}

#[test]
fn a_transmitted_job_is_named_on_request() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    let (sent, _) = world.start(0, "b", "sent");
    world.run();
    world.cut(wire);
    world.run();
    let (unsent, _) = world.start(0, "b", "unsent");
    for token in [sent, unsent] {
        let (now, job) = (world.now(), world.sites[0].requests[&token].clone());
        world.node(0).jobs().abandon_job(now, &app("b"), &job);
    }
    world.link(0, 1);
    assert_eq!(notices(&world).len(), 1);
    assert_eq!(world.handled(1), ["sent"]);
    assert_eq!(told(&world, 1), ["sent"]);
}

#[test]
fn notices_take_turns_also_if_the_app_does_not_know_them() {
    let mut world = World::with([quiet("a")]);
    let hand = world.native(0, "b");
    hand.ack_all(&mut world, true);
    let calls = Vec::from_iter((0..300).map(|_| world.request(0, "b", "call")));
    world.run();
    for call in calls {
        drop_call(&mut world, "b", call);
    }
    for expected in [&[1][..], &[1, 256], &[1, 256, 43]] {
        world.run();
        let mut sent = notices(&world);
        assert!(
            sent.iter()
                .map(|(_, ids)| ids.len())
                .eq(expected.iter().copied())
        );
        let unknown = Response::not_ok(sent.pop().unwrap().0, "processor-failed");
        hand.say(&mut world, Body::Response(unknown));
    }
    world.advance(ms(1));
    assert_eq!(notices(&world).len(), 3);
    world.assert_at_rest(0);
}

#[test]
fn a_notice_that_a_restart_leaves_unanswered_does_not_block_the_next() {
    let mut world = World::with([quiet("a")]);
    let hand = world.native(0, "b");
    hand.ack_all(&mut world, true);
    let calls = ["first", "second"].map(|label| world.request(0, "b", label));
    world.run();
    let [first, _] = calls.map(|call| drop_call(&mut world, "b", call));
    world.run();
    hand.hang_up(&mut world);
    world.run();
    let mut back = world.hand(0, "b");
    back.restart();
    back.come(&mut world);
    let call = world.request(0, "b", "third");
    world.run();
    let third = drop_call(&mut world, "b", call);
    world.run();
    let named = notices(&world).into_iter().map(|(_, ids)| ids);
    assert_eq!(Vec::from_iter(named), [[first], [third]]);
}

#[test]
fn a_foreign_app_is_sent_no_notice() {
    let mut world = World::with([quiet("a")]);
    let hand = world.foreign(0, "b");
    let call = world.request(0, "b", "call");
    world.run();
    assert_eq!(hand.heard(&world).last(), Some(&"request call"));
    drop_call(&mut world, "b", call);
    world.run();
    assert_eq!(notices(&world), []);
}

#[test]
fn a_notice_evicts_nothing() {
    for overflow in [OverflowPolicy::EvictOffline, OverflowPolicy::Strict] {
        let caller = quiet("a").queue_max_count(1).overflow(overflow);
        let mut world = World::with([caller, quiet("b")]);
        let wire = world.link(0, 1);
        let call = world.request(0, "b", "call");
        world.run();
        world.cut(wire);
        world.run();
        world.request(0, "b", "queued");
        drop_call(&mut world, "b", call);
        world.link(0, 1);
        assert_eq!(world.handled(1), ["call", "queued"]);
        let is_sent = overflow != OverflowPolicy::Strict;
        assert_eq!(told(&world, 1).len(), usize::from(is_sent));
    }
}

#[test]
fn a_notice_that_is_not_a_list_of_ids_is_refused() {
    let mut world = World::with([quiet("a")]);
    let hand = world.native(0, "b");
    let payloads = [
        (Payload::new(&[id("unknown")]), None),
        (Payload::new(&[1]), Some("malformed")),
        (Payload::new("id"), Some("malformed")),
    ];
    for (payload, why) in payloads {
        let notice = Body::Request {
            kind: RequestKind::Ability,
            target: Some("NApp.abandon".into()),
            payload: payload.unwrap(),
            options: None,
        };
        hand.say(&mut world, notice);
        world.run();
        let line = *hand.heard(&world).last().unwrap();
        let Body::Response(response) = &hand.last(&world, line).body else {
            panic!("{line}");
        };
        let refusal = why.map(|why| Response::not_ok(response.parent_id.clone(), why).outcome);
        assert_eq!(response.outcome, refusal.unwrap_or(nacp_proto::Outcome::Ok));
    }
    assert_eq!(world.handled(0), [""; 0]);
}

#[test]
fn a_node_that_refuses_calls_still_takes_jobs_and_notices() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    world.link(0, 1);
    let before = world.request(0, "b", "before");
    world.run();
    world.node(1).draining().refuse_calls();
    let after = world.request(0, "b", "after");
    world.start(0, "b", "job");
    drop_call(&mut world, "b", before);
    world.run();
    assert_eq!(world.outcome(0, after), "not ok: processor-rejected");
    assert_eq!(world.handled(1), ["before", "job"]);
    assert_eq!(told(&world, 1), ["before"]);
}
