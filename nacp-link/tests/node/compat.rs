//! The deprecated options and names of 0.1 still take effect.
#![expect(deprecated, reason = "the subject of these tests")]

use nacp_link::{
    Admittance, Answer, Cause, Config, ConfigError, Event, LinkSnapshot, LinkState, Node,
    OverflowPolicy, Table, Verdict,
};
use nacp_proto::{Body, Signal};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, app, id, ms, payload, quiet, secs};

fn linked(config: Config) -> (World, Hand) {
    let mut world = World::with([config]);
    let hand = world.native(0, "a");
    (world, hand)
}

/// Sends five signals to a transport that accepts nothing, and returns their outcomes.
fn stalled(config: Config) -> (World, Vec<String>) {
    let (mut world, hand) = linked(config);
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    let mut tokens = Vec::new();
    for number in 1..=5 {
        tokens.push(world.signal(0, "a", &format!("m{number}")));
        world.run();
    }
    let outcomes = world.outcomes(0, &tokens);
    (world, outcomes)
}

#[test]
fn invalid_options_are_refused_by_name() {
    let refusal = |config| Node::new(config, World::with([]).now(), 0.0, [0; 32]).err();
    for (option, config) in [
        ("terminate_timeout", quiet("b").terminate_timeout(secs(0))),
        ("link_queue_max_count", quiet("b").link_queue_max_count(0)),
        ("link_queue_max_bytes", quiet("b").link_queue_max_bytes(0)),
        ("submit_max_count", quiet("b").submit_max_count(0)),
        ("submit_max_bytes", quiet("b").submit_max_bytes(0)),
        ("dedup_window", quiet("b").dedup_window(0)),
    ] {
        assert_eq!(refusal(config), Some(ConfigError::Zero { option }));
    }
    let too_small = ConfigError::DedupWindow {
        window: 1023,
        queue_max_count: 1024,
    };
    assert_eq!(refusal(quiet("b").dedup_window(1023)), Some(too_small));
}

#[test]
fn terminate_timeout_limits_the_shutdown() {
    let (mut world, hand) = linked(quiet("b").terminate_timeout(secs(2)));
    hand.ack_all(&mut world, true);
    let token = world.terminate(0);
    world.advance_to(ms(1999));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(2));
    assert_eq!(world.outcome(0, token), "delivered");
}

#[test]
fn the_smaller_of_the_link_cap_and_the_queue_cap_applies() {
    for (config, kept) in [
        (quiet("b").link_queue_max_count(2).queue_max_count(4), 2),
        (quiet("b").queue_max_count(3).link_queue_max_count(4), 3),
        (quiet("b").link_queue_max_bytes(1), 1),
    ] {
        let (mut world, hand) = linked(config);
        hand.hang_up(&mut world);
        world.run();
        world.signals(0, "a", 1..=5);
        assert_eq!(world.node(0).snapshot().backlog.count, kept);
    }
}

#[test]
fn submit_limits_bound_what_the_transport_holds() {
    for (config, count) in [
        (quiet("b"), 5),
        (quiet("b").submit_max_count(2), 2),
        (quiet("b").submit_max_bytes(1), 1),
    ] {
        let (mut world, _) = stalled(config);
        let link: LinkSnapshot<'_> = world.node(0).link(&app("a")).unwrap();
        let submitted: Table = world.node(0).snapshot().submitted;
        assert_eq!((submitted.count, link.submitted), (count, submitted));
    }
}

#[test]
fn evict_online_decides_whether_an_online_link_evicts() {
    let evicts = |config: Config| {
        let (_, outcomes) = stalled(config.queue_max_count(2).submit_max_count(1));
        outcomes.iter().any(|outcome| outcome == "evicted")
    };
    assert!(evicts(quiet("b").evict_online(true)));
    assert!(!evicts(
        quiet("b")
            .evict_online(false)
            .overflow(OverflowPolicy::Evict)
    ));
}

#[test]
fn dedup_window_sets_how_many_ids_are_remembered() {
    for (window, handled) in [(2, 4), (3, 3)] {
        let (mut world, hand) = linked(quiet("b").queue_max_count(2).dedup_window(window));
        for label in ["m1", "m2", "m3", "m1"] {
            let (parent_id, signal) = (id("run"), Signal::Normal(payload(label)));
            hand.say_with(&mut world, id(label), Body::Signal { parent_id, signal });
            world.run();
        }
        assert_eq!(world.handled(0).len(), handled);
    }
}

#[test]
fn poison_limit_counts_disconnects_and_zero_disables_it() {
    for (limit, expected) in [(2, Some(2)), (12, Some(12)), (0, None)] {
        let (mut world, mut hand) = linked(quiet("b").poison_limit(limit));
        let token = world.signal(0, "a", "m1");
        world.run();
        let disconnects = (1..=20).find(|_| {
            hand.hang_up(&mut world);
            world.run();
            hand = world.native(0, "a");
            world.outcome(0, token) == "poisoned"
        });
        assert_eq!(disconnects, expected);
    }
}

#[test]
fn defer_limits_decides_whether_a_partial_message_extends_the_ack_timeout() {
    for (defers, state) in [(true, LinkState::Online), (false, LinkState::Offline)] {
        let (mut world, hand) = linked(quiet("b").defer_limits(defers));
        world.signal(0, "a", "m1");
        let peer = world.wires[hand.wire].peer(ACCEPTOR);
        for step in 1..=30 {
            world.advance_to(ms(500 * step));
            let now = world.now();
            world.node(0).handle_progress(now, peer);
        }
        assert_eq!(world.state(0, "a"), Some(state));
    }
}

#[test]
fn max_running_refuses_further_requests() {
    let mut world = World::with([quiet("a"), quiet("b").max_running(1)]);
    world.link(0, 1);
    let tokens = ["r1", "r2"].map(|label| world.request(0, "b", label));
    world.run();
    world.answer_with(1, "r1", Answer::no_processor());
    world.advance(ms(1));
    let outcomes = world.outcomes(0, &tokens);
    assert!(outcomes[0].contains("no-processor"), "{outcomes:?}");
    assert!(outcomes[1].contains("processor-rejected"), "{outcomes:?}");
}

#[test]
fn exposed_internal_events_exclude_reports_about_notifies() {
    let (mut world, hand) = linked(quiet("b").expose_internal_events(true));
    hand.subscribe(&mut world, "nacp:outbound:*");
    world.run();
    let (subscription, _) = world.sites[0].listeners[0].clone();
    let mark = world.mark();
    world.notify(0, &subscription, "nacp:outbound:notify", "n1");
    world.notify(0, &subscription, "nacp:outbound:ack", "n2");
    world.run();
    assert_eq!(hand.heard_since(&world, mark), ["notify n2"]);
}

fn admit(world: &mut World, hand: &Hand, verdict: Verdict) {
    hand.register(world);
    world.run();
    let mut events = world.sites[0].events.iter().rev();
    let asked = events.find_map(|(_, event)| match event {
        Event::Authorize(asked) => Some(asked.id),
        _ => None,
    });
    let now = world.now();
    world
        .node(0)
        .handle_authorized(now, asked.unwrap(), verdict);
    world.run();
}

#[test]
fn admit_anew_withholds_the_backlog_from_a_new_instance() {
    for (verdict, restarts, outcome) in [
        (Verdict::AdmitProven, true, "pending"),
        (Verdict::AdmitAnew, false, "pending"),
        (Verdict::AdmitAnew, true, "peer-gone"),
    ] {
        let mut world = World::with([quiet("b").admittance(Admittance::Ask)]);
        let first = world.hand(0, "a");
        admit(&mut world, &first, verdict);
        first.hang_up(&mut world);
        world.run();
        let token = world.signal(0, "a", "m1");
        let mut second = world.hand(0, "a");
        if restarts {
            second.restart();
        }
        admit(&mut world, &second, verdict);
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        assert_eq!(world.outcome(0, token), outcome);
        assert_eq!(
            second.heard(&world).contains(&"signal m1"),
            outcome == "pending"
        );
    }
}

#[test]
fn beat_timeout_matches_a_heartbeat_timeout() {
    assert!(matches!(Cause::HeartbeatTimeout, Cause::BeatTimeout));
}
