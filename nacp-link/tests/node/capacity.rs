//! Which limit applies, and what is counted and reported (specification, sections 6 and 13).

use nacp_link::{Config, MessageReport, Reason, Request};
use nacp_proto::{Decl, Entry, Headers, Payload, RequestKind};
use nacp_test_support::link::{ACCEPTOR, Intake, World, app, quiet, secs};

#[test]
fn a_large_call_evicts_one_record_when_only_the_count_cap_is_exceeded() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.swallow(wire);
    let calls: Vec<_> = (0..1025).map(|_| world.request(0, "b", "small")).collect();
    world.run();
    world.cut(wire);
    world.request(0, "b", &"x".repeat(200_000));
    world.run();
    assert_eq!(world.outcome(0, calls[0]), "evicted");
    assert_eq!(world.outcomes(0, &calls[1..]), ["pending"; 1024]);
}

#[test]
fn responses_for_an_offline_caller_are_counted() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.request(0, "b", "r1");
    world.run();
    world.cut(wire);
    world.answer(1, "r1");
    let backlog = world.node(1).link(&app("a")).unwrap().backlog;
    assert_eq!(world.node(1).info().backlog, backlog);
    world.link(0, 1);
    let sent = world
        .log
        .iter()
        .find(|sent| sent.line == "answer r1")
        .unwrap();
    assert_eq!((backlog.count, backlog.bytes), (1, sent.bytes.len() as u64));
}

#[test]
fn every_event_for_a_stalled_subscriber_is_delivered_or_reported() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.subscribe(0, "b", "x");
    world.run();
    world.set_intake(wire, ACCEPTOR, Intake::Stalled);
    for _ in 0..3000 {
        world.emit(1, "x", &"x".repeat(10_000));
        world.run();
    }
    world.set_intake(wire, ACCEPTOR, Intake::Open);
    world.run();
    let dropped = 3000 - world.sites[0].hits.len();
    assert!(dropped > 1000);
    assert_eq!(
        world.reported(1, MessageReport::BacklogWarning),
        vec![(0, "notify-dropped"); dropped]
    );
}

#[test]
fn a_heartbeat_reports_an_ack_warning_only_if_its_ack_is_missing() {
    for (acks, expected) in [(false, vec!["timeout heartbeat"]), (true, vec![])] {
        let mut world = World::with([Config::new(app("b"))]);
        world.native(0, "a").ack_all(&mut world, acks);
        world.advance_to(secs(100));
        assert_eq!(world.changes(0, "a")[1].1, "offline");
        assert_eq!(world.reported_of(0, MessageReport::AckWarning), expected);
    }
}

/// Sends 70 calls of 64 MiB, which share one buffer, to an offline app. Returns how many are kept, and why others are not.
fn keep_large_calls(config: Config) -> (usize, Vec<(&'static str, u64)>) {
    let mut world = World::with([config]);
    world.native(0, "a").hang_up(&mut world);
    world.run();
    world.node(0).set_interest(nacp_link::Interest::NONE);
    let request = Request {
        to: app("a"),
        kind: RequestKind::Ability,
        target: "work".into(),
        payload: Payload::byte_string(vec![0; 64 << 20]),
        limit: None,
        key: None,
        headers: Headers::default(),
    };
    for _ in 0..70 {
        world.call(0, request.clone());
    }
    let node = world.node(0);
    let reasons = node
        .totals()
        .reasons()
        .map(|(reason, count)| (Reason::as_str(reason), count));
    (node.info().backlog.count, reasons.collect())
}

#[cfg(target_pointer_width = "64")]
#[test]
fn the_default_memory_limit_leaves_room_for_the_byte_cap() {
    let config = quiet("b").system_memory(Some(24 << 30));
    assert_eq!(keep_large_calls(config), (63, vec![("fifo-evicted", 7)]));
}

#[cfg(target_pointer_width = "64")]
#[test]
fn the_warning_names_the_memory_limit_when_that_applies() {
    let explicit = quiet("b").memory_max(4 << 30).system_memory(Some(64 << 30));
    for config in [explicit, quiet("b").system_memory(Some(8 << 30))] {
        assert_eq!(keep_large_calls(config), (24, vec![("memory-max", 46)]));
    }
}

#[cfg(target_pointer_width = "32")]
#[test]
fn the_default_memory_limit_fits_the_address_space() {
    for memory in [None, Some(8 << 30)] {
        let config = quiet("b").system_memory(memory);
        assert_eq!(keep_large_calls(config), (6, vec![("memory-max", 64)]));
    }
}

#[test]
fn only_messages_that_never_left_are_reported_unsent() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    world.node(0).calling().report_evidence();
    let wire = world.link(0, 1);
    world.swallow(wire);
    world.request(0, "b", "sent");
    world.run();
    world.cut(wire);
    let queued = [world.request(0, "b", "r1"), world.signal(0, "b", "m1")];
    world.advance_to(secs(120));
    let unsent = queued.map(|token| (token, nacp_link::Evidence::Unsent));
    assert_eq!(world.sites[0].unstarted, unsent);
}

#[test]
fn a_refusal_for_capacity_names_the_limit() {
    let mut world = World::with([quiet("b").max_requests(1)]);
    let hand = world.native(0, "a");
    for label in ["q1", "q2"] {
        crate::streams::ask(&mut world, &hand, label);
    }
    let refusal = hand
        .last(&world, "answer q2: processor-rejected")
        .body
        .payload();
    let refusal: serde_json::Value = refusal.unwrap().decode().unwrap();
    assert_eq!(refusal["isUnavailable"], true);
    assert!(refusal["error"].as_str().unwrap().ends_with("max_requests"));
}

#[test]
fn replaced_declarations_are_bounded_and_reach_the_fabric() {
    let gateway = || {
        quiet("g")
            .is_gateway(true)
            .has_fabric(true)
            .max_decl_bytes(100)
    };
    let mut world = World::with([gateway(), gateway()]);
    let hand = world.native(0, "a");
    assert_eq!(
        world.node(0).apps().native_of(&hand.app),
        hand.native.as_ref()
    );
    let decl = |count| Decl {
        events: vec![Entry::default(); count],
        abilities: Vec::new(),
    };
    let now = world.now();
    let results = [("a", 1), ("a", 100), ("z", 1)].map(|(name, count)| {
        world
            .node(0)
            .apps_mut()
            .set_peer_decl(now, &app(name), decl(count))
    });
    assert_eq!(results, [true, false, false]);
    world.advance(secs(1));
    assert_eq!(world.node(1).apps().member(&hand.app), Some(&decl(1)));
}
