//! What proves that a request has not started (specification, 4.9.3 and 4.9.4).

use super::*;

/// The node has transmitted `N` requests to the hand.
fn start<const N: usize>() -> (World, Hand, [Token; N], [MessageId; N]) {
    start_with(quiet("b"))
}

fn start_with<const N: usize>(
    config: nacp_link::Config,
) -> (World, Hand, [Token; N], [MessageId; N]) {
    let mut world = World::with([config]);
    world.node(0).calling().report_evidence();
    let hand = world.native(0, "a");
    let tokens = std::array::from_fn(|n| world.request(0, "a", &format!("q{n}")));
    world.run();
    let ids = tokens.map(|token| world.sites[0].requests[&token].clone());
    (world, hand, tokens, ids)
}

#[test]
fn what_the_list_omits_is_unstarted_whether_or_not_it_was_acknowledged() {
    let (mut world, hand, tokens, ids) = start::<4>();
    hand.ack(&mut world, &ids[0]);
    hand.ack(&mut world, &ids[2]);
    let started = json!([ids[0], ids[1], ids[1], "unknown"]);
    unregister(
        &mut world,
        &hand,
        &json!({"link": link_of(&hand), "started": started, "later": 1}),
    );
    let mut reported = unstarted(&world);
    reported.sort();
    assert_eq!(reported, tokens[2..]);
    assert_eq!(world.outcomes(0, &tokens), ["peer-gone"; 4]);
}

#[test]
fn an_unregister_without_a_readable_list_ends_the_link_and_proves_nothing() {
    let link = link_of(&start::<0>().1);
    for payload in [
        json!({}),
        json!({"link": link}),
        json!({"link": link, "started": null}),
        json!({"link": link, "started": ""}),
        json!({"link": link, "started": {}}),
        json!({"link": link, "started": [7]}),
        json!({"link": link, "started": [[[]]]}),
        json!({"link": 7, "started": []}),
        json!({"started": []}),
        json!(null),
        json!("text"),
    ] {
        let (mut world, hand, [token], _) = start();
        unregister(&mut world, &hand, &payload);
        assert_eq!(world.outcome(0, token), "peer-gone", "{payload}");
        assert_eq!(unstarted(&world), [], "{payload}");
    }
}

#[test]
fn the_list_of_a_foreign_app_proves_nothing() {
    let mut world = World::with([quiet("b")]);
    world.node(0).calling().report_evidence();
    let hand = world.foreign(0, "a");
    let token = world.request(0, "a", "q0");
    world.run();
    unregister(&mut world, &hand, &json!({"link": "", "started": []}));
    assert_eq!(world.outcome(0, token), "peer-gone");
    assert_eq!(unstarted(&world), []);
}

#[test]
fn an_unregister_of_another_link_is_answered_and_changes_nothing() {
    for link in [hex(LinkId([7; 16])), String::new(), "é".repeat(5000)] {
        let (mut world, hand, [token], _) = start();
        unregister(&mut world, &hand, &json!({"link": link, "started": []}));
        assert!(hand.heard(&world).contains(&"answer unregister"));
        assert_eq!(world.changes(0, "a"), [(0, "online")]);
        unregister(&mut world, &hand, &json!({}));
        assert_eq!(world.outcome(0, token), "peer-gone");
        assert_eq!(unstarted(&world), []);
    }
}

#[test]
fn only_a_rejection_as_unavailable_is_a_proof() {
    let (mut world, hand, tokens, ids) = start::<6>();
    let refusals = [
        ("processor-rejected", json!({"isUnavailable": true})),
        ("processor-rejected", json!({"isUnavailable": false})),
        ("processor-rejected", json!({"isUnavailable": "true"})),
        ("processor-rejected", json!({})),
        (
            "processor-rejected",
            json!({"isUnavailable": true, "hasStarted": true}),
        ),
        ("processor-failed", json!({"isUnavailable": true})),
    ];
    for (id, (why, details)) in ids.into_iter().zip(refusals) {
        refuse(&mut world, &hand, id, why, &details);
    }
    assert_eq!(world.sites[0].order, tokens);
    assert_eq!(unstarted(&world), tokens[..1]);
}

#[test]
fn at_the_end_of_the_grace_period_only_what_was_never_transmitted_is_unstarted() {
    let (mut world, hand, [sent], _) = start();
    hand.hang_up(&mut world);
    world.run();
    let unsent = world.request(0, "a", "q1");
    world.advance(secs(120));
    assert_eq!(world.outcomes(0, &[sent, unsent]), ["peer-gone"; 2]);
    assert_eq!(unstarted(&world), [unsent]);
}

#[test]
fn a_successor_proves_nothing_about_what_its_predecessor_was_sent() {
    for change in [Hand::restart, Hand::forget] {
        // By default, such requests would fail instead of being replayed.
        let replaying = quiet("b").overflow(nacp_link::OverflowPolicy::Strict);
        let (mut world, old, _, [refused, _]) = start_with(replaying);
        old.hang_up(&mut world);
        world.run();
        let fresh = world.request(0, "a", "q2");
        let mut new = world.hand(0, "a");
        change(&mut new);
        new.come(&mut world);
        refuse(
            &mut world,
            &new,
            refused,
            "processor-rejected",
            &json!({"isUnavailable": true}),
        );
        unregister(
            &mut world,
            &new,
            &json!({"link": link_of(&new), "started": []}),
        );
        assert_eq!(world.sites[0].order.len(), 3);
        assert_eq!(unstarted(&world), [fresh]);
    }
}
