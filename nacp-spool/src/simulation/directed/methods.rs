//! One method fails while another works.

use std::time::Duration;

use super::{SECOND, drain, started};
use crate::config::Config;
use crate::simulation::world::{Fate, Server, World};

fn attempts_with(world: &World, fate: Fate) -> usize {
    let of = |(_, number): &&(Duration, usize)| world.sends[*number].1 == fate;
    world.attempts.iter().filter(of).count()
}

/// Sends 19 records of a failing method and one good one each second.
fn produce(world: &mut World, fate: Fate, seconds: usize) {
    for _ in 0..seconds {
        world.send(0, fate, 19);
        world.send(0, Fate::Good, 1);
        world.run(SECOND);
    }
}

#[test]
fn a_removed_method_delays_no_record_of_another_and_gets_few_calls() {
    let mut world = started(Config::default());
    for second in 1..=120 {
        produce(&mut world, Fate::MethodRemoved, 1);
        assert_eq!(world.delivered.len(), second);
    }
    // Of 2,280 records. Each success earns the retries one call.
    assert!(attempts_with(&world, Fate::MethodRemoved) < 200);
}

#[test]
fn a_method_that_hangs_delays_the_others_only_until_it_is_quarantined() {
    let mut world = started(Config::default());
    produce(&mut world, Fate::MethodHangs, 400);
    for second in 401..=500 {
        produce(&mut world, Fate::MethodHangs, 1);
        assert_eq!(world.delivered.len(), second);
    }
}

#[test]
fn one_good_record_is_found_in_the_middle_of_a_backlog_of_a_removed_method() {
    let mut world = started(Config::default());
    for (fate, count) in [
        (Fate::MethodRemoved, 3000),
        (Fate::Good, 1),
        (Fate::MethodRemoved, 3000),
    ] {
        (0..count).for_each(|_| world.offer(0, fate, 20));
    }
    world.turn();
    world.run(SECOND);
    assert_eq!(world.delivered, [3000]);
}

#[test]
fn a_method_that_returns_gets_all_its_records() {
    let mut world = started(Config::default());
    produce(&mut world, Fate::MethodRemoved, 100);
    (world.sends.iter_mut()).for_each(|(_, fate)| *fate = Fate::Good);
    drain(&mut world, 60);
    assert_eq!(world.delivered.len(), 2000);
}

#[test]
fn after_an_outage_of_both_the_rare_method_is_probed_too() {
    let mut world = started(Config::default());
    world.set_server(0, Server::DatabaseDown);
    for _ in 0..20 {
        world.send(0, Fate::Good, 1);
        world.send(0, Fate::MethodRemoved, 199);
    }
    world.run(600 * SECOND);
    assert!(world.attempts.len() < 150);
    world.set_server(0, Server::Up);
    world.run(130 * SECOND);
    assert_eq!(world.delivered.len(), 20);
}

#[test]
fn a_method_that_recovers_does_not_wait_for_one_that_is_still_quarantined() {
    let mut world = started(Config::default());
    world.send(0, Fate::MethodHangs, 10);
    world.run(200 * SECOND);
    for _ in 0..100 {
        world.send(0, Fate::MethodHangs, 1);
        produce(&mut world, Fate::MethodRemoved, 1);
    }
    world.run(200 * SECOND);
    let recovered = world
        .sends
        .iter_mut()
        .filter(|it| it.1 == Fate::MethodHangs);
    recovered.for_each(|(_, fate)| *fate = Fate::Good);
    // Its last probe still hangs for up to a minute.
    for _ in 0..70 {
        // The fate of a send chooses its method.
        world.offer(0, Fate::MethodHangs, 20);
        world.sends.last_mut().unwrap().1 = Fate::Good;
        world.turn();
        world.run(SECOND);
    }
    assert_eq!(world.status().records, 1900);
}
