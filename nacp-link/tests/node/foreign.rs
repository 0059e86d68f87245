//! Foreign peers, which lack the protocol extensions (specification, section 11).

use nacp_link::{Event, LinkState, Request, Token};
use nacp_proto::{Body, Headers, MessageId, RequestKind, Response, Signal};
use nacp_test_support::link::{Hand, World, app, payload, quiet, secs};

use crate::streams::ask;

/// The last message of the node that asks for a sentinel, or whether one is still known.
pub(crate) fn sentinel(world: &World, hand: &Hand) -> Option<MessageId> {
    let said = world.crossings_since(0, hand.wire, 1 - hand.end);
    let asks = said.filter(|crossing| crossing.line.contains("subscribe nacp:sentinel"));
    asks.last().map(|crossing| crossing.message().id.clone())
}

pub(crate) fn answer(world: &mut World, hand: &Hand, parent_id: MessageId, why: Option<&str>) {
    let response = match why {
        None => Response::ok(parent_id, payload("fine")),
        Some(why) => Response::not_ok(parent_id, why),
    };
    hand.say(world, Body::Response(response));
    world.run();
}

/// A foreign `a` whose sentinel stands, with a call ACKed and a subscription made.
fn start() -> (World, Hand, Token) {
    let mut world = World::with([quiet("b")]);
    let hand = world.foreign(0, "a");
    hand.ack_all(&mut world, true);
    let id = sentinel(&world, &hand).unwrap();
    answer(&mut world, &hand, id, None);
    let acked = world.request(0, "a", "acked");
    world.subscribe(0, "a", "x");
    world.run();
    hand.respond(&mut world, "subscribe x", "fine");
    world.run();
    (world, hand, acked)
}

/// The app returns; it ACKs everything but answers nothing.
pub(crate) fn back(world: &mut World, before: &Hand) -> Hand {
    before.hang_up(world);
    world.run();
    let hand = world.hand(0, "a");
    let hand = Hand {
        native: None,
        ..hand
    };
    hand.ack_all(world, true);
    hand.register(world);
    world.run();
    hand
}

#[test]
fn a_foreign_app_registers_in_the_same_three_messages_and_gets_one_sentinel() {
    let mut world = World::with([quiet("b")]);
    let hand = world.foreign(0, "a");
    let heard = hand.heard(&world);
    assert_eq!(heard[..2], ["ack register", "answer register"]);
    assert!(heard[2].starts_with("subscribe nacp:sentinel:"));
    assert_eq!(heard.len(), 3);
    let link = world.sites[0].node.link(&app("a")).unwrap();
    assert!(!link.is_native);
    assert_eq!((link.state, link.streams), (LinkState::Online, 0));
    let info = hand.registered(&world).unwrap();
    assert_eq!(info.native, None);
}

#[test]
fn on_its_return_a_foreign_app_is_first_asked_whether_it_knows_us_and_nothing_else_goes_out() {
    let (mut world, hand, acked) = start();
    let token = world.signal(0, "a", "m1");
    let hand = back(&mut world, &hand);
    let signal = world.signal(0, "a", "m2");
    world.run();
    let heard = hand.heard(&world);
    assert!(heard[2].starts_with("unsubscribe nacp:sentinel:"));
    assert_eq!(heard.len(), 3);
    let asked = sentinel(&world, &hand).unwrap();
    answer(&mut world, &hand, asked, None);
    assert_eq!(world.outcomes(0, &[token, signal]), ["delivered"; 2]);
    assert_eq!(world.outcome(0, acked), "pending");
    let heard = hand.heard(&world);
    assert!(!heard.contains(&"subscribe x"));
    assert!(
        heard
            .iter()
            .any(|line| line.starts_with("subscribe nacp:sentinel:"))
    );
}

#[test]
fn a_foreign_app_that_knows_no_sentinel_or_does_not_answer_has_forgotten_us() {
    for answers in [true, false] {
        let (mut world, hand, acked) = start();
        hand.ack_all(&mut world, false);
        let accepted = world.request(0, "a", "accepted");
        world.run();
        let hand = back(&mut world, &hand);
        let later = world.request(0, "a", "later");
        let asked = sentinel(&world, &hand).unwrap();
        if answers {
            answer(&mut world, &hand, asked, Some("unknown-subscription"));
        } else {
            world.advance_to(secs(10));
        }
        // It may have had what was accepted, and its memory of the ids is gone.
        assert_eq!(
            world.outcomes(0, &[acked, accepted, later]),
            ["session-lost", "session-lost", "pending"]
        );
        let heard = hand.heard(&world);
        assert!(heard.contains(&"request later") && heard.contains(&"subscribe x"));
        assert!(!heard.contains(&"request accepted"));
        assert_eq!(world.changes(0, "a").len(), 3);
    }
}

#[test]
fn the_same_question_is_asked_until_it_is_answered() {
    let (mut world, hand, acked) = start();
    let second = back(&mut world, &hand);
    let asked = sentinel(&world, &second);
    let third = back(&mut world, &second);
    assert_eq!(sentinel(&world, &third), asked);
    answer(
        &mut world,
        &third,
        asked.unwrap(),
        Some("unknown-subscription"),
    );
    assert_eq!(world.outcome(0, acked), "session-lost");
}

#[test]
fn the_question_counts_neither_as_company_nor_by_its_ack() {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.foreign(0, "a");
    hand.ack_all(&mut world, true);
    let id = sentinel(&world, &hand).unwrap();
    answer(&mut world, &hand, id, None);
    hand.ack_all(&mut world, false);
    let token = world.signal(0, "a", "s2");
    world.run();
    let mut connections = 1;
    while world.outcome(0, token) == "pending" {
        assert!(connections < 100, "the signal never settles");
        hand.hang_up(&mut world);
        world.run();
        if world.outcome(0, token) != "pending" {
            break;
        }
        connections += 1;
        hand = world.foreign(0, "a");
        let asked = sentinel(&world, &hand).unwrap();
        hand.ack(&mut world, &asked);
        answer(&mut world, &hand, asked, None);
        let next = sentinel(&world, &hand).unwrap();
        hand.ack(&mut world, &next);
        answer(&mut world, &hand, next, None);
    }
    assert_eq!(world.outcome(0, token), "poisoned");
    assert_eq!(connections, 9);
}

#[test]
fn sentinels_do_not_show() {
    let (mut world, mut hand, _) = start();
    for _ in 0..5 {
        hand = back(&mut world, &hand);
        for _ in 0..2 {
            let asked = sentinel(&world, &hand).unwrap();
            answer(&mut world, &hand, asked, None);
        }
    }
    assert_eq!(world.node(0).info().streams, 1);
    let is_told = |(_, event): &(_, Event)| {
        matches!(event, Event::StreamEnded { .. } | Event::Notified { .. })
    };
    assert!(!world.sites[0].events.iter().any(is_told));
}

#[test]
fn another_program_under_the_name_is_another_instance() {
    let (mut world, hand, acked) = start();
    hand.ack_all(&mut world, false);
    let waiting = world.request_idempotent(0, "a", "r1");
    world.run();
    hand.hang_up(&mut world);
    world.run();
    let native = world.native(0, "a");
    assert!(native.heard(&world).contains(&"request r1"));
    assert_eq!(
        world.outcomes(0, &[acked, waiting]),
        ["session-lost", "pending"]
    );
}

#[test]
fn a_foreign_app_may_be_sent_messages_of_any_size() {
    let (mut world, _, _) = start();
    let token = world.signal(0, "a", &"x".repeat(1 << 20));
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
}

#[test]
fn a_foreign_app_that_is_back_gets_only_the_progress_that_has_not_gone_out() {
    for (numbers, expected) in [(1..=1, vec![]), (1..=3, vec!["notify i2", "notify i3"])] {
        let (mut world, hand, _) = start();
        ask(&mut world, &hand, "q1");
        for number in numbers {
            world.progress(0, "q1", &format!("i{number}"));
            world.run();
            if number == 1 {
                assert_eq!(hand.heard(&world).last(), Some(&"notify i1"));
                hand.hang_up(&mut world);
                world.run();
            }
        }
        let hand = back(&mut world, &hand);
        let asked = sentinel(&world, &hand).unwrap();
        answer(&mut world, &hand, asked, None);
        world.run();
        let heard = hand.heard(&world).into_iter();
        let reports: Vec<_> = heard.filter(|line| line.starts_with("notify")).collect();
        assert_eq!(reports, expected);
    }
}

#[test]
fn a_burst_of_events_for_a_reader_that_keeps_up_loses_none() {
    let (mut world, hand, _) = start();
    hand.subscribe(&mut world, "tick");
    world.run();
    let (now, (subscription, name)) = (world.now(), world.sites[0].listeners[0].clone());
    for _ in 0..5_000 {
        let sent = world
            .node(0)
            .notify(now, &subscription, &name, &payload("e"), None);
        assert_eq!(sent, Ok(()));
    }
    world.run();
    assert_eq!(count(&world, &hand, "notify e"), 5_000);
}

fn count(world: &World, hand: &Hand, line: &str) -> usize {
    hand.heard(world).iter().filter(|it| **it == line).count()
}

#[test]
fn only_what_must_not_run_twice_is_capped_at_32_unacknowledged_messages() {
    type Send = fn(&mut World, &Hand);
    let keyed: Send = |world, _| _ = world.call(0, keyed_request());
    let answer: Send = |world, hand| _ = hand.subscribe(world, "y");
    let cases: [(Send, _, _); 5] = [
        (|world, _| _ = world.request(0, "a", "r"), "request r", 32),
        (keyed, "request r", 32),
        (|world, _| _ = world.signal(0, "a", "m"), "signal m", 32),
        (
            |world, _| _ = world.request_idempotent(0, "a", "r"),
            "request r",
            512,
        ),
        (answer, "answer subscribe y", 512),
    ];
    for (send, line, expected) in cases {
        let (mut world, hand, _) = start();
        hand.ack_all(&mut world, false);
        (0..600).for_each(|_| send(&mut world, &hand));
        world.run();
        assert_eq!(count(&world, &hand, line), expected, "{line}");
    }
}

fn keyed_request() -> Request {
    Request {
        to: app("a"),
        kind: RequestKind::Event,
        target: "job".into(),
        payload: payload("r"),
        limit: None,
        key: Some("k".into()),
        headers: Headers::default(),
    }
}

#[test]
fn a_key_does_not_let_a_request_that_a_foreign_app_may_have_run_reach_its_successor() {
    let (mut world, hand, _) = start();
    hand.ack_all(&mut world, false);
    let call = world.call(0, keyed_request());
    world.run();
    hand.hang_up(&mut world);
    world.run();
    let native = world.native(0, "a");
    assert_eq!(count(&world, &native, "request r"), 0);
    assert_eq!(world.outcome(0, call), "session-lost");
}

#[test]
fn four_of_its_unacknowledged_responses_count_as_one_request() {
    let mut world = World::with([quiet("b").max_requests(10)]);
    let hand = world.foreign(0, "a");
    for number in 0..41 {
        let label = format!("q{number}");
        ask(&mut world, &hand, &label);
        if world.sites[0].running.contains_key(&label) {
            world.answer(0, &label);
        }
    }
    world.run();
    assert_eq!(world.handled(0).len(), 40);
    assert_eq!(
        hand.heard(&world).last(),
        Some(&"answer q40: processor-rejected")
    );
}

#[test]
fn a_pattern_that_would_freeze_it_is_refused_and_never_sent() {
    let lines = include_str!("../../../nacp-proto/tests/vectors/feedback-patterns.txt").lines();
    for line in lines.filter(|it| !it.starts_with('#')) {
        let (verdict, pattern) = line.split_once(' ').unwrap();
        let (mut world, hand, _) = start();
        let mark = world.mark();
        let (token, _) = world.subscribe(0, "a", pattern);
        world.run();
        let expected = match verdict {
            "refused" => ("not ok: not-exposed", 0),
            _ => ("pending", 1),
        };
        let outcome = world.outcome(0, token);
        assert_eq!(
            (&*outcome, hand.heard_since(&world, mark).len()),
            expected,
            "{line}"
        );
    }
}

#[test]
fn such_a_pattern_is_refused_once_the_app_turns_out_to_be_foreign() {
    let mut world = World::with([quiet("b")]);
    let native = world.native(0, "a");
    native.hang_up(&mut world);
    world.run();
    let (token, _) = world.subscribe(0, "a", "*:*:*");
    let hand = world.foreign(0, "a");
    assert_eq!(world.outcome(0, token), "not ok: not-exposed");
    assert_eq!(count(&world, &hand, "subscribe *:*:*"), 0);
}

#[test]
fn a_signal_waits_for_the_ack_of_its_request() {
    let (mut world, hand, _) = start();
    hand.ack_all(&mut world, false);
    let (_, job) = world.start(0, "a", "e1");
    let (now, input) = (world.now(), Signal::Normal(payload("m1")));
    world
        .node(0)
        .signal(now, &app("a"), &job, &input, None)
        .unwrap();
    world.run();
    assert_eq!(hand.heard(&world).last(), Some(&"request e1"));
    hand.ack(&mut world, &job);
    world.run();
    assert_eq!(hand.heard(&world).last(), Some(&"signal m1"));
}
