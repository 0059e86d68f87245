//! Eviction order in a full backlog (specification, section 6).

use nacp_link::{Config, Interest, MessageReport, OverflowPolicy, Token};
use nacp_proto::{Body, RequestKind};
use nacp_test_support::link::{Hand, World, payload, quiet, secs};

/// A node with these apps offline, each with a subscription for its own name.
pub(crate) fn offline(config: Config, names: &[&str]) -> (World, Vec<Hand>) {
    let mut world = World::with([config]);
    let hands: Vec<_> = names
        .iter()
        .map(|name| {
            let hand = world.native(0, name);
            hand.ack_all(&mut world, true);
            hand.subscribe(&mut world, name);
            world.run();
            hand
        })
        .collect();
    for hand in &hands {
        hand.hang_up(&mut world);
    }
    world.run();
    (world, hands)
}

/// Sends a notify, request or signal, as the label's first letter says.
pub(crate) fn send(world: &mut World, to: &str, label: &str) -> Token {
    match label.as_bytes()[0] {
        b'n' => world.emit(0, to, label)[0],
        b'r' => world.request(0, to, label),
        _ => world.signal(0, to, label),
    }
}

fn send_all(world: &mut World, to: &str, labels: &[&str]) -> Vec<Token> {
    labels.iter().map(|label| send(world, to, label)).collect()
}

/// The app returns; what it gets of the backlog.
pub(crate) fn return_of(world: &mut World, name: &str) -> Vec<String> {
    let back = world.hand(0, name);
    back.ack_all(world, true);
    back.come(world);
    let heard = back.heard(world);
    heard[2..].iter().map(|line| (*line).to_owned()).collect()
}

pub(crate) fn backlog(world: &mut World) -> (usize, u64) {
    let part = world.node(0).info().backlog;
    (part.count, part.bytes)
}

#[test]
fn a_cap_of_one_record() {
    let (mut world, _) = offline(quiet("b").queue_max_count(1), &["a"]);
    world.advance_to(secs(1));
    let mut tokens = Vec::new();
    for label in ["n1", "n2", "s1", "r1", "n3", "s2"] {
        tokens.push(send(&mut world, "a", label));
        assert_eq!(backlog(&mut world).0, 1);
    }
    world.run();
    assert_eq!(
        world.outcomes(0, &tokens),
        [
            "evicted", "refused", "evicted", "evicted", "refused", "pending"
        ]
    );
    for token in &tokens[..5] {
        assert_eq!(world.settled_at(0, *token), Some(secs(1)));
    }
    assert_eq!(world.node(0).info().calls, 0);
    assert_eq!(return_of(&mut world, "a"), ["signal s2"]);
}

/// Labels that make a notify and a signal of exactly these encoded bytes.
fn sized(config: &Config, sizes: &[(char, usize)]) -> Vec<String> {
    let (mut world, _) = offline(config.clone(), &["a"]);
    let mut overhead = |kind: char| {
        let before = backlog(&mut world).1;
        send(&mut world, "a", &format!("{kind}{}", "x".repeat(299)));
        usize::try_from(backlog(&mut world).1 - before).unwrap() - 300
    };
    let overheads = [('n', overhead('n')), ('s', overhead('s'))];
    let label = |(at, (kind, size)): (usize, &(char, usize))| {
        let (_, overhead) = overheads.iter().find(|(known, _)| known == kind).unwrap();
        let text = format!("{kind}{at}");
        format!("{text}{}", "x".repeat(size - overhead - text.len()))
    };
    sizes.iter().enumerate().map(label).collect()
}

#[test]
fn a_cap_of_ten_thousand_bytes() {
    let config = quiet("b").queue_max_bytes(10_000);
    let sizes = [
        ('n', 1000),
        ('n', 1000),
        ('n', 1000),
        ('n', 1000),
        ('s', 5000),
        ('s', 3000),
    ];
    let labels = sized(&config, &sizes);
    let labels: Vec<_> = labels.iter().map(String::as_str).collect();
    let (mut world, _) = offline(config, &["a"]);
    let mut tokens = send_all(&mut world, "a", &labels[..5]);
    assert_eq!(backlog(&mut world), (5, 9000));
    tokens.push(send(&mut world, "a", labels[5]));
    world.run();
    assert_eq!(backlog(&mut world), (4, 10_000));
    assert_eq!(
        world.outcomes(0, &tokens),
        [
            "evicted", "evicted", "pending", "pending", "pending", "pending"
        ]
    );
}

#[test]
fn the_caps_are_each_links_own() {
    let (mut world, _) = offline(quiet("b").queue_max_count(3), &["a", "c"]);
    let sends = [
        ("a", "s1"),
        ("c", "n1"),
        ("c", "s2"),
        ("a", "s3"),
        ("c", "s4"),
        ("c", "s5"),
    ];
    let tokens = sends.map(|(to, label)| send(&mut world, to, label));
    let healthy = world.native(0, "d");
    healthy.ack_all(&mut world, true);
    let other = world.signal(0, "d", "m1");
    world.run();
    assert_eq!(
        world.outcomes(0, &tokens),
        [
            "pending", "evicted", "pending", "pending", "pending", "pending"
        ]
    );
    assert_eq!(world.outcome(0, other), "delivered");
    assert_eq!(return_of(&mut world, "a"), ["signal s1", "signal s3"]);
    assert_eq!(
        return_of(&mut world, "c"),
        ["signal s2", "signal s4", "signal s5"]
    );
}

#[test]
fn a_flood_leaves_the_newest_in_order_and_settles_all_others() {
    let (mut world, _) = offline(quiet("b"), &["a"]);
    world.node(0).set_interest(Interest::NONE);
    let count = 100_000;
    let tokens = world.signals(0, "a", 1..=count);
    world.run();
    let is_evicted = |token: &&Token| world.outcome(0, **token) == "evicted";
    assert_eq!(tokens.iter().filter(is_evicted).count(), 98_976);
    assert_eq!(backlog(&mut world).0, 1024);
    let expected: Vec<_> = (count - 1023..=count)
        .map(|number| format!("signal m{number}"))
        .collect();
    assert_eq!(return_of(&mut world, "a"), expected);
}

/// `b` has sent `a` six signals, of which three are out, when the connection is cut.
fn cut_with_six() -> (World, Vec<Token>) {
    let mut world = World::with([quiet("b").queue_max_count(3)]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    hand.subscribe(&mut world, "a");
    world.run();
    hand.ack_all(&mut world, false);
    let tokens = world.signals(0, "a", 1..=6);
    world.run();
    hand.hang_up(&mut world);
    world.run();
    (world, tokens)
}

#[test]
fn a_cut_evicts_nothing_and_then_the_backlog_does_not_grow() {
    let (mut world, mut tokens) = cut_with_six();
    assert_eq!(backlog(&mut world).0, 6);
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 6]);
    tokens.extend(world.signals(0, "a", [7]));
    let notify = send(&mut world, "a", "n1");
    world.run();
    assert_eq!(backlog(&mut world).0, 6);
    assert_eq!(world.outcome(0, tokens[0]), "evicted");
    assert_eq!(world.outcome(0, notify), "refused");
    let expected: Vec<_> = (2..=7).map(|number| format!("signal m{number}")).collect();
    assert_eq!(return_of(&mut world, "a"), expected);
    assert_eq!(world.outcomes(0, &tokens[1..]), ["delivered"; 6]);
}

#[test]
fn a_record_larger_than_the_cap_is_kept_when_it_is_alone() {
    let (mut world, _) = offline(quiet("b").queue_max_bytes(1000), &["a"]);
    let large = format!("s2{}", "x".repeat(5000));
    let tokens = send_all(&mut world, "a", &["s1", &large]);
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["evicted", "pending"]);
    let next = send(&mut world, "a", "s3");
    world.run();
    assert_eq!(
        world.outcomes(0, &[tokens[1], next]),
        ["evicted", "pending"]
    );
    assert_eq!(return_of(&mut world, "a"), ["signal s3"]);
}

#[test]
fn an_answer_and_an_unsubscribe_are_never_evicted_and_count_in_no_cap() {
    let mut world = World::with([quiet("b").queue_max_count(1)]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    let (_, stream) = world.subscribe(0, "a", "x");
    world.run();
    hand.respond(&mut world, "subscribe x", "fine");
    let body = Body::Request {
        kind: RequestKind::Ability,
        target: Some("work".into()),
        payload: payload("r1"),
        options: None,
    };
    hand.say(&mut world, body);
    world.run();
    hand.hang_up(&mut world);
    world.run();
    world.unsubscribe(0, stream.unwrap());
    world.answer(0, "r1");
    let tokens = world.signals(0, "a", 1..=2);
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["evicted", "pending"]);
    assert_eq!(
        return_of(&mut world, "a"),
        ["unsubscribe x", "answer r1", "signal m2"]
    );
}

#[test]
fn with_wait_an_offline_link_evicts_nothing_and_its_callers_wait() {
    let config = quiet("b").queue_max_count(2).overflow(OverflowPolicy::Wait);
    let (mut world, _) = offline(config, &["a"]);
    let tokens = send_all(&mut world, "a", &["n1", "s1", "s2", "r1"]);
    let notify = send(&mut world, "a", "n2");
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 4]);
    assert_eq!(world.outcome(0, notify), "refused");
    assert_eq!(world.callers(0), 2);
    assert_eq!(
        return_of(&mut world, "a"),
        ["notify n1", "signal s1", "signal s2", "request r1"]
    );
}

#[test]
fn with_evict_an_online_link_evicts_like_an_offline_one() {
    let config = quiet("b")
        .queue_max_count(2)
        .overflow(OverflowPolicy::Evict);
    let mut world = World::with([config]);
    let hand = world.native(0, "a");
    let request = world.request(0, "a", "r1");
    let tokens = world.signals(0, "a", 1..=4);
    world.run();
    assert_eq!(world.callers(0), 0);
    // Ack-pending takes more than its cap by evicting its oldest, whose call waits on.
    assert_eq!(
        world.outcomes(0, &tokens),
        ["evicted", "evicted", "pending", "pending"]
    );
    assert_eq!(
        world.reported_of(0, MessageReport::AckWarning),
        [
            "pending-overflow r1",
            "pending-overflow m1",
            "pending-overflow m2"
        ]
    );
    hand.respond(&mut world, "request r1", "fine");
    world.run();
    assert_eq!(world.outcome(0, request), "ok fine");
}
