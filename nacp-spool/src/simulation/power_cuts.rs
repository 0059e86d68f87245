//! Cuts the power in every operation of the disk, and keeps every subset of what was not synced.

use std::collections::BTreeSet;
use std::time::Duration;

use super::generate::small_config;
use super::medium::Medium;
use super::world::{Fate, Stop, World};
use crate::config::{Config, Overflow};

/// Creates the spool, and fills, reuses, compacts and deletes segments. It ends early if the sender dies.
fn scenario(world: &mut World) {
    let millis = Duration::from_millis;
    world.start();
    world.send(0, Fate::Poison, 1);
    world.send(0, Fate::Good, 8);
    world.run(millis(15));
    world.send(1, Fate::Permanent, 2);
    world.run(millis(1100));
    for revives in [true, false] {
        let letters = world.dead_letters().into_iter().take(1);
        world.settle_dead(letters.collect(), revives);
    }
    world.run(millis(30_000));
    world.send(0, Fate::Good, 1);
    if world.is_running() && !world.medium.state().is_dead() {
        let fatal = world.medium.state().fatal_operation;
        world.stop(Stop::Kill);
        world.medium.state().fatal_operation = fatal;
        world.start();
    }
    world.send(0, Fate::Good, 2);
    world.run(millis(1100));
}

/// Returns the number of operations, and of the distinct states of the disk from which the spool has recovered.
fn cut_everywhere(config: &Config) -> (u64, u64) {
    let mut states = 0;
    for fatal in 0.. {
        let mut world = World::new(config.clone(), Medium::new(2), 1);
        world.medium.state().fatal_operation = Some(fatal);
        scenario(&mut world);
        if !world.medium.state().is_dead() {
            return (fatal, states);
        }
        world.stop(Stop::Kill);
        world.oracle.stop(true);
        let choices = world.medium.state().unsynced();
        let mut seen = BTreeSet::new();
        for subset in 0..1_u64 << choices {
            let (medium, mut bits) = (
                world.medium.copy(),
                (0..).map(|bit| (subset >> bit) & 1 == 1),
            );
            medium.state().cut_power(|| bits.next().unwrap());
            // Many subsets differ only in writes of zeros, or to a file that is lost.
            if !seen.insert(medium.state().contents()) {
                continue;
            }
            let mut copy = world.fork(medium);
            copy.start();
            copy.send(0, Fate::Good, 1);
            copy.restart(Stop::PowerCut);
            copy.finish();
            states += 1;
        }
    }
    unreachable!("the scenario ends")
}

fn config() -> Config {
    Config {
        window: 2,

        ..small_config()
    }
}

#[test]
#[ignore = "slow"]
fn no_power_cut_loses_a_confirmed_record_or_repeats_too_many() {
    assert_eq!(cut_everywhere(&config()), (74, 2674));
}

#[test]
#[ignore = "slow"]
fn with_an_interval_a_power_cut_loses_only_the_last_one() {
    let config = Config {
        sync_interval: Some(Duration::from_millis(10)),
        ..config()
    };
    assert_eq!(cut_everywhere(&config), (70, 3090));
}

#[test]
#[ignore = "slow"]
fn in_strict_order_with_evictions_a_power_cut_repeats_at_most_one() {
    let config = Config {
        is_ordered: true,
        overflow: Overflow::Evict,
        max_records: 6,
        ..config()
    };
    assert_eq!(cut_everywhere(&config), (90, 2442));
}
