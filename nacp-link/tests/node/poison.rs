//! A message that makes the other side close, or kills it (specification, section 4.4).

use nacp_link::{MessageReport, Token};
use nacp_proto::Body;
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, ms, quiet, secs};

/// How `a` behaves on each connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    /// It dies at `s2`, and is started again.
    Dies,
    /// It closes the connection at `s2`.
    Closes,
}

/// `a` comes back, ACKs what comes before `s2`, and ends at that. What it was sent.
fn read(world: &mut World, last: &mut Hand, reader: Reader, acks: &[&str]) -> Vec<String> {
    let mut hand = world.hand(0, "a");
    hand.native = last.native;
    if reader == Reader::Dies && hand.native.is_some() {
        hand.restart();
    }
    hand.come(world);
    let heard: Vec<_> = hand
        .heard(world)
        .into_iter()
        .skip(2)
        .map(str::to_owned)
        .collect();
    for line in heard.iter().take_while(|line| *line != "signal s2") {
        if acks.contains(&line.as_str()) {
            hand.ack_line(world, line);
        }
    }
    world.run();
    if hand.heard(world).contains(&"signal s2") {
        hand.hang_up(world);
        world.run();
    }
    *last = hand;
    heard
}

/// On how many connections the signals go out before `s2` settles, and what it settles.
fn connections(labels: &[&str], reader: Reader) -> (usize, Vec<String>) {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.run();
    let tokens: Vec<Token> = labels
        .iter()
        .map(|label| world.signal(0, "a", label))
        .collect();
    let s2 = labels.iter().position(|label| *label == "s2").unwrap();
    let mut count = 0;
    while world.outcome(0, tokens[s2]) == "pending" {
        assert!(count < 100, "the signal never settles");
        let acks = if count == 0 { &["signal s1"][..] } else { &[] };
        read(&mut world, &mut hand, reader, acks);
        count += 1;
    }
    assert_eq!(
        world.reported_of(0, MessageReport::BacklogWarning),
        ["poisoned s2"]
    );
    // What is left is delivered.
    if !hand.is_open(&world) {
        hand = world.hand(0, "a");
        hand.come(&mut world);
    }
    if labels.contains(&"s3") {
        hand.ack_line(&mut world, "signal s3");
        world.run();
    }
    (count, world.outcomes(0, &tokens))
}

#[test]
fn a_message_that_kills_its_reader_is_poisoned_and_costs_no_other() {
    let outcomes = ["delivered", "poisoned", "delivered"];
    // It settles when its reader is back, after the fifth connection, the fourth and the third.
    assert_eq!(
        connections(&["s1", "s2", "s3"], Reader::Dies),
        (6, outcomes.map(str::to_owned).to_vec())
    );
    assert_eq!(connections(&["s2", "s3"], Reader::Dies).0, 5);
    assert_eq!(connections(&["s2"], Reader::Dies).0, 4);
}

#[test]
fn a_message_that_makes_its_reader_close_is_poisoned_after_more_connections() {
    let outcomes = ["delivered", "poisoned", "delivered"];
    // It settles at the end of the eleventh connection, the tenth and the ninth.
    assert_eq!(
        connections(&["s1", "s2", "s3"], Reader::Closes),
        (11, outcomes.map(str::to_owned).to_vec())
    );
    assert_eq!(connections(&["s2", "s3"], Reader::Closes).0, 10);
    assert_eq!(connections(&["s2"], Reader::Closes).0, 9);
}

#[test]
fn two_quick_cuts_cost_one_round_trip() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.cut(wire);
    world.run();
    let tokens = world.signals(0, "b", 1..=200);
    let connect = |world: &mut World| {
        let (wire, _) = world.dial(0, 1);
        world.set_delay(wire, ms(50));
        world.advance(ms(120));
        wire
    };
    for _ in 0..2 {
        let wire = connect(&mut world);
        world.cut(wire);
        world.run();
    }
    let start = world.at();
    connect(&mut world);
    world.advance(ms(380));
    assert_eq!(world.outcomes(0, &tokens), vec!["delivered"; 200]);
    assert!(world.settled_at(0, tokens[199]).unwrap() - start <= ms(400));
}

/// A signal whose connection has ended often enough, each time in this way.
fn ends_often(end: impl Fn(&mut World, &Hand)) -> String {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.native(0, "a");
    let token = world.signal(0, "a", "s2");
    world.run();
    for _ in 0..20 {
        end(&mut world, &hand);
        world.run();
        hand = world.native(0, "a");
    }
    world.outcome(0, token)
}

#[test]
fn only_an_end_by_the_other_side_of_what_it_had_whole_is_a_strike() {
    assert_eq!(ends_often(|world, hand| hand.hang_up(world)), "poisoned");
    // Our own limit.
    assert_eq!(ends_often(|world, _| world.advance(secs(10))), "pending");
    // We could not read what came.
    let fault = |world: &mut World, hand: &Hand| hand.say_bytes(world, vec![0xff].into());
    assert_eq!(ends_often(fault), "pending");
}

#[test]
fn a_message_that_was_never_wholly_accepted_is_no_poison() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.hang_up(&mut world);
    world.run();
    let token = world.signal(0, "a", "large");
    for _ in 0..20 {
        let hand = world.hand(0, "a");
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        hand.register(&mut world);
        world.run();
        world.accept(hand.wire, ACCEPTOR, 2);
        world.run();
        assert_eq!(world.waiting(hand.wire, ACCEPTOR), ["signal large"]);
        hand.hang_up(&mut world);
        world.run();
    }
    assert_eq!(world.outcome(0, token), "pending");
}

#[test]
fn an_ack_of_any_record_clears_the_suspicion() {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.native(0, "a");
    let tokens = world.signals(0, "a", 1..=30);
    world.run();
    for number in 1..=30 {
        for _ in 0..3 {
            hand.hang_up(&mut world);
            world.run();
            hand = world.native(0, "a");
        }
        hand.ack_line(&mut world, &format!("signal m{number}"));
        world.run();
    }
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 30]);
}

#[test]
fn a_poisoned_subscribe_that_was_handled_all_the_same_is_ended() {
    let mut world = World::with([quiet("b")]);
    let mut hand = world.native(0, "a");
    let (token, _) = world.subscribe(0, "a", "x");
    world.run();
    let subscribe = hand.last_id(&world, "subscribe x");
    for _ in 0..9 {
        assert_eq!(world.outcome(0, token), "pending");
        hand.hang_up(&mut world);
        world.run();
        hand = world.native(0, "a");
    }
    assert_eq!(world.outcome(0, token), "poisoned");
    hand.notify(&mut world, &subscribe, "x", "n1");
    world.run();
    let last = hand.last(&world, "unsubscribe x");
    assert_eq!(
        last.body,
        Body::Unsubscribe {
            target_sub_id: subscribe
        }
    );
}
