//! Progress updates never block, and the newest is delivered (specification, section 8).

use nacp_link::{MessageReport, Settlement, Token};
use nacp_test_support::link::{ACCEPTOR, Intake, World, quiet};

use crate::streams::items;

/// `b` runs a job for `a`.
fn at_work() -> (World, usize, Token) {
    let mut world = World::with([quiet("a"), quiet("b").queue_max_count(8)]);
    let wire = world.link(0, 1);
    let (token, _) = world.start(0, "b", "e1");
    world.run();
    (world, wire, token)
}

fn told<const N: usize>(expected: [(&str, u64); N]) -> [(String, Option<u64>); N] {
    expected.map(|(label, missed)| (label.to_owned(), Some(missed)))
}

fn first(count: u32) -> Vec<(String, Option<u64>)> {
    (1..=count).map(|n| (format!("i{n}"), Some(0))).collect()
}

fn reports(world: &mut World, numbers: std::ops::RangeInclusive<u32>) {
    for number in numbers {
        world.progress(1, "e1", &format!("i{number}"));
    }
}

#[test]
fn offline_progress_is_replayed_up_to_the_cap_and_the_newest_follows() {
    let (mut world, wire, token) = at_work();
    reports(&mut world, 1..=2);
    world.run();
    world.cut(wire);
    world.run();
    reports(&mut world, 3..=99);
    assert_eq!(world.node(1).info().backlog.count, 8);
    world.link(0, 1);
    world.run();
    reports(&mut world, 100..=100);
    world.answer(1, "e1");
    world.run();
    let mut expected = first(10);
    expected.extend(told([("i99", 88), ("i100", 0)]));
    assert_eq!(
        world.reported(1, MessageReport::BacklogWarning),
        [(0, "notify-dropped"); 88]
    );
    assert_eq!(items(&world), expected);
    let (_, Settlement::Answered(answered)) = &world.sites[0].settled[&token] else {
        panic!("not answered");
    };
    assert_eq!(answered.missed, Some(88));
}

#[test]
fn a_report_that_the_cut_swallowed_goes_out_again_and_one_that_came_is_not_told_twice() {
    for is_lost in [true, false] {
        let (mut world, wire, _) = at_work();
        if is_lost {
            world.swallow(wire);
        }
        reports(&mut world, 1..=1);
        world.run();
        assert_eq!(items(&world).len(), usize::from(!is_lost));
        world.cut(wire);
        let again = world.link(0, 1);
        world.run();
        assert_eq!(items(&world), told([("i1", 0)]));
        assert!(world.said(again, ACCEPTOR).contains(&"notify i1"));
    }
}

#[test]
fn the_last_update_of_a_job_that_ends_offline_precedes_its_response() {
    for (is_lost_in_transit, mut expected, missed) in [(false, first(8), 11), (true, vec![], 19)] {
        let (mut world, wire, token) = at_work();
        if is_lost_in_transit {
            world.swallow(wire);
        } else {
            world.cut(wire);
        }
        reports(&mut world, 1..=20);
        world.run();
        world.cut(wire);
        world.answer(1, "e1");
        world.link(0, 1);
        expected.extend(told([("i20", missed)]));
        assert_eq!(items(&world), expected);
        assert_eq!(world.outcome(0, token), "ok e1");
    }
}

#[test]
fn reliable_messages_evict_progress_and_the_newest_still_arrives() {
    let (mut world, wire, _) = at_work();
    world.cut(wire);
    reports(&mut world, 1..=3);
    let signals = world.signals(1, "a", 1..=8);
    world.link(0, 1);
    assert_eq!(world.outcomes(1, &signals), ["delivered"; 8]);
    assert_eq!(
        world.reported(1, MessageReport::BacklogWarning),
        [(0, "notify-evicted"); 3]
    );
    assert_eq!(items(&world), told([("i3", 2)]));
}

#[test]
fn progress_fills_the_backlog_of_a_slow_link_but_does_not_starve_a_sender() {
    let (mut world, wire, _) = at_work();
    world.set_intake(wire, ACCEPTOR, Intake::Stalled);
    let large = "x".repeat(1 << 20);
    for _ in 0..15 {
        world.progress(1, "e1", &large);
    }
    assert_eq!(world.node(1).info().backlog.count, 8);
    let signal = world.signal(1, "a", "m1");
    world.run();
    assert!(world.is_waiting(1, signal));
    world.accept(wire, ACCEPTOR, 1);
    world.progress(1, "e1", "last");
    world.run();
    assert!(!world.is_waiting(1, signal));
    world.set_intake(wire, ACCEPTOR, Intake::Open);
    world.run();
    assert_eq!(items(&world)[11..], told([("last", 4)]));
}
