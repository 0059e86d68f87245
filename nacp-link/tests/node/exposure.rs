//! What a remote app may listen to (specification, sections 8 and 10).

use nacp_link::MessageReport;
use nacp_test_support::link::{Hand, World, quiet};

fn start() -> (World, Hand) {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    (world, hand)
}

/// The answer to a subscribe for this pattern.
fn subscribe(pattern: &str) -> String {
    let (mut world, hand) = start();
    hand.subscribe(&mut world, pattern);
    world.run();
    let line = hand.heard(&world).last().copied().unwrap_or_default();
    let prefix = format!("answer subscribe {pattern}");
    let rest = line.strip_prefix(&prefix);
    rest.unwrap_or_else(|| panic!("no answer: {line}"))
        .to_owned()
}

/// Whether an event of this name goes out to a subscriber of this pattern.
fn forwarded(pattern: &str, name: &str) -> bool {
    let (mut world, hand) = start();
    hand.subscribe(&mut world, pattern);
    world.run();
    let (subscription, _) = world.sites[0].listeners[0].clone();
    world.notify(0, &subscription, name, "n1");
    world.run();
    hand.heard(&world).contains(&"notify n1")
}

const HIDDEN: [&str; 9] = [
    "nacp:outbound:notify",
    "nacp:inbound:request",
    "nacp:outbound:ack",
    "nacp:internal:napp:success",
    "nacp:internal:*:error",
    "nacp:inbound:*",
    "nact:peer:connect",
    "nact:*:*",
    "napp:internal:notify:warning",
];

#[test]
fn a_pattern_that_can_match_only_hidden_events_is_not_exposed() {
    for pattern in HIDDEN {
        assert_eq!(subscribe(pattern), ": not-exposed", "{pattern}");
    }
}

#[test]
fn a_subscribe_that_is_not_exposed_is_reported() {
    let (mut world, hand) = start();
    hand.subscribe(&mut world, "nact:peer:connect");
    world.run();
    assert_eq!(
        world.reported(0, MessageReport::SubscribeError),
        [(0, "not-exposed")]
    );
}

#[test]
fn wildcards_that_reach_hidden_names_are_accepted_and_those_events_are_not_forwarded() {
    for (pattern, hidden, open) in [
        ("nacp:*:notify", "nacp:outbound:notify", "nacp:x:notify"),
        ("nacp:*:notify", "nacp:inbound:notify", "nacp:x:notify"),
        ("*:outbound:*", "nacp:outbound:ack", "x:outbound:y"),
        ("*:*:*", "nacp:inbound:request", "x:y:z"),
        ("*:*:*", "nact:peer:connect", "x:y:z"),
        (
            "*:internal:*:*",
            "nacp:internal:napp:success",
            "x:internal:y:z",
        ),
        (
            "*:internal:*:*",
            "napp:internal:notify:warning",
            "x:internal:y:z",
        ),
    ] {
        assert_eq!(subscribe(pattern), "", "{pattern}");
        assert!(!forwarded(pattern, hidden), "{pattern} {hidden}");
        assert!(forwarded(pattern, open), "{pattern} {open}");
    }
}

#[test]
fn events_and_abilities_are_forwarded_only_to_a_pattern_that_spells_out_the_id() {
    for name in [
        "nacp:event:q1:process",
        "nacp:event:q1:response",
        "nacp:ability:q1:response",
    ] {
        assert_eq!(subscribe(name), "", "{name}");
        assert!(forwarded(name, name));
    }
    assert!(forwarded("nacp:event:q1:*", "nacp:event:q1:signal"));
    for pattern in [
        "nacp:event:*:process",
        "nacp:ability:*:response",
        "nacp:event:*:*",
    ] {
        assert_eq!(subscribe(pattern), ": not-exposed", "{pattern}");
    }
    for pattern in ["nacp:*:*:process", "*:*:*:*", "*:event:*:process"] {
        assert_eq!(subscribe(pattern), "", "{pattern}");
        assert!(!forwarded(pattern, "nacp:event:q1:process"), "{pattern}");
    }
}
