//! `OverflowPolicy::Strict`: the lifecycle's queue rules, literally (specification, section 6).

use nacp_link::OverflowPolicy;
use nacp_test_support::link::{DIALLER, Intake, World, ms, quiet};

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
