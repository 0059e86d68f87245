//! `OverflowPolicy::Strict`: the lifecycle's queue rules, literally (specification, section 6).

use nacp_link::{MessageReport, OverflowPolicy};
use nacp_test_support::link::{DIALLER, Intake, Serve, World, ms, quiet};

fn pair(cap: usize) -> (World, usize) {
    let config = |name| {
        quiet(name)
            .queue_max_count(cap)
            .overflow(OverflowPolicy::Strict)
    };
    let mut world = World::with([config("a"), config("b")]);
    let wire = world.link(0, 1);
    (world, wire)
}

#[test]
fn submitted_calls_leave_the_backlog_and_all_are_answered() {
    let (mut world, _) = pair(1024);
    world.sites[1].serve = Serve::Echo;
    let text = "x".repeat(2000);
    let calls: Vec<_> = (0..5000).map(|_| world.request(0, "b", &text)).collect();
    let info = world.node(0).info();
    assert_eq!((info.backlog.count, info.in_flight.count), (0, 5000));
    world.run();
    assert!(
        world
            .outcomes(0, &calls)
            .iter()
            .all(|outcome| *outcome == format!("ok {text}"))
    );
    assert_eq!(world.reported(0, MessageReport::BacklogWarning), []);
    assert_eq!(
        world.reported(0, MessageReport::AckWarning),
        [(0, "pending-overflow"); 5000 - 1024]
    );
}

#[test]
fn a_burst_of_events_is_submitted_at_once_and_settles_on_acceptance() {
    let (mut world, wire) = pair(2);
    world.subscribe(1, "a", "x");
    world.run();
    world.set_intake(wire, DIALLER, Intake::Stalled);
    let events: Vec<_> = (0..10).flat_map(|_| world.emit(0, "x", "n")).collect();
    world.run();
    assert_eq!(world.outcomes(0, &events), ["pending"; 10]);
    world.set_intake(wire, DIALLER, Intake::Open);
    world.run();
    assert_eq!(world.outcomes(0, &events), ["delivered"; 10]);
    assert_eq!(world.sites[1].hits.len(), 10);
}

#[test]
fn responses_count_against_the_caps_and_evict_progress_first() {
    let (mut world, wire) = pair(2);
    let jobs = ["e1", "e2", "e3"];
    let calls = jobs.map(|job| world.start(0, "b", job).0);
    world.run();
    world.cut(wire);
    for update in ["i1", "i2", "i3"] {
        world.progress(1, "e3", update);
    }
    let responses = jobs.map(|job| world.answer(1, job));
    world.link(0, 1);
    world.advance(ms(1));
    assert_eq!(
        world.reported_of(1, MessageReport::BacklogWarning),
        [
            "notify-dropped notify",
            "notify-evicted notify",
            "notify-evicted notify",
            "fifo-evicted response"
        ]
    );
    assert_eq!(
        world.outcomes(1, &responses),
        ["evicted", "delivered", "delivered"]
    );
    assert_eq!(world.outcomes(0, &calls), ["pending", "ok e2", "ok e3"]);
    assert_eq!(world.handled(0), [""; 0]);
}

#[test]
fn what_a_disconnect_returns_to_the_backlog_is_capped() {
    let (mut world, wire) = pair(2);
    world.set_intake(wire, DIALLER, Intake::Stalled);
    let signals = world.signals(0, "b", 1..=3);
    world.run();
    world.cut(wire);
    world.link(0, 1);
    assert_eq!(
        world.outcomes(0, &signals),
        ["evicted", "delivered", "delivered"]
    );
}

#[test]
fn an_evicted_unsubscribe_is_sent_again_at_the_next_event() {
    let (mut world, wire) = pair(1);
    let (_, stream) = world.subscribe(0, "b", "x");
    world.run();
    world.cut(wire);
    let unsubscribe = world.unsubscribe(0, stream.unwrap());
    world.signal(0, "b", "m1");
    world.link(0, 1);
    assert_eq!(world.outcome(0, unsubscribe), "evicted");
    world.emit(1, "x", "n1");
    world.advance(ms(1));
    assert_eq!(world.node(1).info().subscriptions, 0);
}
