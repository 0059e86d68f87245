//! Order, backoff, probes and caps.

use std::assert_matches;
use std::time::Duration;

use super::{SECOND, drain, numbers, started};
use crate::config::{Config, Overflow};
use crate::error::SendError;
use crate::simulation::world::{Fate, Server, Stop, World};

fn attempts_of(world: &World, number: usize) -> Vec<u128> {
    let own = world.attempts.iter().filter(|(_, of)| *of == number);
    own.map(|(at, _)| at.as_millis()).collect()
}

#[test]
fn the_window_opens_after_the_first_response() {
    let mut world = started(Config::default());
    world.latency = Duration::from_millis(100);
    world.send(0, Fate::Good, 600);
    drain(&mut world, 1);
    let rounds = world.attempts.chunk_by(|a, b| a.0 == b.0);
    assert_eq!(
        Vec::from_iter(rounds.map(<[_]>::len)),
        [4, 111, 222, 256, 7]
    );
    assert_eq!(world.delivered, numbers(0..600));
}

#[test]
fn large_records_fill_the_window_by_their_bytes() {
    let mut world = started(Config::default());
    (0..5).for_each(|_| world.offer(0, Fate::Good, 3 << 20));
    world.turn();
    drain(&mut world, 1);
    let rounds = world.attempts.chunk_by(|a, b| a.0 == b.0);
    assert_eq!(Vec::from_iter(rounds.map(<[_]>::len)), [1, 3, 1]);
}

#[test]
fn a_failing_record_backs_off_and_is_then_swept() {
    let mut world = started(Config::default());
    world.latency = Duration::ZERO;
    world.send(0, Fate::Poison, 1);
    world.run(100 * SECOND);
    let expected = [
        0, 100, 300, 700, 1500, 3100, 6300, 12_700, 25_500, 55_500, 85_500,
    ];
    assert_eq!(attempts_of(&world, 0), expected);
}

#[test]
fn a_record_that_fails_or_hangs_delays_no_other() {
    for fate in [Fate::Poison, Fate::Hangs] {
        let mut world = started(Config::default());
        world.send(0, fate, 1);
        for number in 1..200 {
            world.send(0, Fate::Good, 1);
            assert_eq!(attempts_of(&world, number), [world.now.as_millis()]);
            world.run(7 * SECOND);
        }
        assert_eq!(world.delivered, numbers(1..200));
    }
}

#[test]
fn records_that_keep_hanging_leave_half_of_the_window() {
    let mut world = started(Config {
        window: 4,
        ..Config::default()
    });
    world.send(0, Fate::Hangs, 3);
    world.run(150 * SECOND);
    world.send(0, Fate::Good, 3);
    assert_eq!(attempts_of(&world, 4), [150_000]);
}

#[test]
fn a_destination_that_is_away_and_full_delays_no_other() {
    let mut world = started(Config {
        max_records: 10,
        ..Config::default()
    });
    world.set_server(0, Server::Away);
    world.send(0, Fate::Good, 11);
    world.run(60 * SECOND);
    world.send(1, Fate::Good, 2);
    world.run(world.latency);
    assert_eq!(world.delivered, [11, 12]);
    assert_eq!(Vec::from_iter(world.unsettled.keys()), [&10]);
}

#[test]
#[ignore = "slow"]
fn a_week_away_keeps_the_order_and_probes_with_one_record() {
    let mut world = started(Config::default());
    world.set_server(0, Server::Away);
    for _ in 0..7 {
        world.send(0, Fate::Good, 100);
        world.run(86_400 * SECOND);
    }
    assert!(world.attempts[4..].iter().all(|(_, number)| *number == 0));
    world.set_server(0, Server::Up);
    drain(&mut world, 1);
    assert_eq!(world.delivered, numbers(0..700));
}

#[test]
fn calls_that_time_out_in_an_offline_link_are_not_passed_by_those_behind_them() {
    for seconds in [59, 61, 90, 150] {
        let mut world = started(Config::default());
        world.send(0, Fate::Good, 1);
        world.run(SECOND);
        world.set_server(0, Server::Offline);
        for _ in 0..seconds {
            world.send(0, Fate::Good, 1);
            world.run(SECOND);
        }
        world.set_server(0, Server::Up);
        drain(&mut world, 1);
        assert_eq!(world.delivered, numbers(0..seconds + 1));
    }
}

#[test]
fn a_record_that_crashes_its_server_lets_the_others_pass_after_two_crashes() {
    let mut world = started(Config::default());
    world.send(0, Fate::Crashes, 1);
    world.send(0, Fate::Good, 3);
    world.run(181 * SECOND);
    assert_eq!(world.delivered, [1, 2, 3]);
}

#[test]
fn a_database_that_is_down_for_a_day_gets_only_probes_and_costs_no_record() {
    let mut world = started(Config::default());
    world.set_server(0, Server::DatabaseDown);
    for _ in 0..24 {
        world.send(0, Fate::Good, 100);
        world.run(3600 * SECOND);
    }
    let later = world
        .attempts
        .iter()
        .map(|(at, _)| *at)
        .filter(|at| *at > 60 * SECOND);
    let pauses = Vec::from_iter(later)
        .windows(2)
        .map(|it| it[1] - it[0])
        .collect::<Vec<_>>();
    assert!(
        pauses
            .iter()
            .all(|it| (5 * SECOND..=10 * SECOND).contains(it))
    );
    assert_eq!(
        (world.status().records, world.status().dead_letters),
        (2400, 0)
    );
    world.set_server(0, Server::Up);
    drain(&mut world, 42);
    assert_eq!(world.delivered.len(), 2400);
}

#[test]
fn runs_of_failing_records_do_not_hide_the_good_ones_behind_or_between_them() {
    for (fate, after) in [(Fate::Poison, 0), (Fate::Poison, 200), (Fate::Hangs, 0)] {
        let mut world = started(Config {
            timeout: SECOND,
            ..Config::default()
        });
        world.send(0, fate, 1000);
        world.send(0, Fate::Good, 300);
        world.send(0, fate, after);
        // One probe for each record would take over two hours.
        assert!(
            world.run_until(600 * SECOND, |world| world.delivered.len() == 300),
            "{fate:?}"
        );
    }
}

#[test]
fn a_process_attempts_at_once_what_an_earlier_one_has_moved() {
    let mut world = started(crate::simulation::generate::small_config());
    world.send(0, Fate::Poison, 1);
    world.send(0, Fate::Good, 8);
    world.run(60 * SECOND);
    world.stop(Stop::Close);
    world.sends[0].1 = Fate::Good;
    world.start();
    assert!(world.oracle.reached.contains("a compaction"));
    drain(&mut world, 1);
}

#[test]
fn retries_that_all_fail_do_not_outnumber_the_useful_calls() {
    let mut world = started(Config::default());
    for _ in 0..300 {
        world.offer(0, Fate::Poison, 0);
        world.send(0, Fate::Good, 1);
        world.run(world.latency);
    }
    world.run(60 * SECOND);
    let before = world.attempts.len();
    for _ in 0..100 {
        world.send(0, Fate::Good, 1);
        world.run(SECOND);
    }
    assert_eq!(world.attempts.len() - before, 200);
}

#[test]
fn a_slow_sequential_handler_gets_no_call_twice() {
    let mut world = started(Config::default());
    world.set_server(0, Server::Sequential(1000));
    world.send(0, Fate::Good, 500);
    drain(&mut world, 501);
    assert_eq!(world.attempts.len(), 500);
}

#[test]
fn in_strict_order_a_failure_blocks_and_a_dead_letter_does_not() {
    let mut world = started(Config {
        is_ordered: true,
        ..Config::default()
    });
    for fate in [Fate::FailsFor(11), Fate::Permanent, Fate::Good] {
        world.send(0, fate, 1);
    }
    drain(&mut world, 70);
    let order = Vec::from_iter(world.attempts.iter().map(|(_, number)| *number));
    assert_eq!(order, [[0; 12].as_slice(), &[1, 2]].concat());
}

#[test]
fn a_kill_at_the_worst_moment_repeats_four_windows() {
    let mut world = started(Config::default());
    world.send(0, Fate::Good, 100);
    world.run(2 * SECOND);
    world.send(0, Fate::Good, 3000);
    world.run(3 * world.latency);
    world.stop(Stop::Kill);
    let attempted = world.attempts.len();
    world.start();
    assert_eq!(attempted - world.attempts[attempted].1, 1024);
}

#[test]
fn eviction_takes_the_dead_letters_and_then_the_oldest_records() {
    let mut world = started(Config {
        max_records: 5,
        overflow: Overflow::Evict,
        ..Config::default()
    });
    world.send(0, Fate::Permanent, 2);
    world.run(SECOND);
    world.set_server(0, Server::Away);
    world.send(0, Fate::Good, 4);
    assert_eq!(
        (world.status().records, world.status().dead_letters),
        (4, 1)
    );
    world.send(0, Fate::Good, 3);
    world.run(2 * SECOND);
    world.restart(Stop::PowerCut);
    assert_eq!(world.status().evicted, 4);
    world.set_server(0, Server::Up);
    drain(&mut world, 1);
    assert_eq!(world.delivered, numbers(4..9));
}

#[test]
fn a_record_that_can_never_fit_is_refused_and_evicts_nothing() {
    for overflow in [Overflow::Wait, Overflow::Refuse, Overflow::Evict] {
        let mut world = started(Config {
            max_bytes: 100,
            overflow,
            ..Config::default()
        });
        world.offer_bytes(0, Fate::Good, vec![0; 48]);
        world.offer_bytes(0, Fate::Good, vec![0; 49]);
        world.turn();
        let [
            (
                1,
                SendError::TooLarge {
                    bytes: 101,
                    limit: 100,
                },
            ),
        ] = world.errors[..]
        else {
            panic!("{:?}", world.errors)
        };
        assert_eq!(world.status().bytes, 100);
    }
}

#[test]
fn the_destinations_are_limited_until_one_drains() {
    let mut world = started(Config::default());
    (0..1025).for_each(|destination| world.offer(destination, Fate::Good, 0));
    world.turn();
    assert_matches!(world.errors[..], [(1024, SendError::TooManyDestinations)]);
    world.run(2 * SECOND);
    world.send(1024, Fate::Good, 1);
    assert_eq!(world.status().records, 1);
}

#[test]
fn an_absent_app_is_probed_once_a_minute_unless_it_may_be_behind_a_gateway() {
    for (has_gateway, expected) in [(false, 10..=10), (true, 60..=120)] {
        let mut world = started(Config::default());
        if has_gateway {
            world.connect_gateway();
        }
        world.set_server(0, Server::Away);
        world.send(0, Fate::Good, 1);
        world.run(100 * SECOND);
        let before = world.attempts.len();
        world.run(600 * SECOND);
        assert!(expected.contains(&(world.attempts.len() - before)));
        world.set_server(0, Server::Up);
        drain(&mut world, 1);
    }
}

#[test]
fn records_and_letters_move_to_another_app_in_order_or_are_purged() {
    for (to, expected) in [
        (Some(1), [vec![2001], numbers(1..2001), vec![0]].concat()),
        (None, vec![2001]),
    ] {
        let mut world = started(Config::default());
        world.send(0, Fate::Permanent, 1);
        world.run(SECOND);
        (0..2).for_each(|destination| world.set_server(destination, Server::Away));
        world.send(0, Fate::Good, 2000);
        world.send(1, Fate::Good, 1);
        assert_eq!(world.hand_over(0, to), 2001);
        world.restart(Stop::PowerCut);
        world.sends[0].1 = Fate::Good;
        let letters = world.dead_letters();
        world.settle_dead(letters, true);
        world.set_server(1, Server::Up);
        drain(&mut world, 1);
        assert_eq!(
            (world.delivered.clone(), world.status()),
            (expected, crate::Status::default())
        );
    }
}

#[test]
fn probes_of_an_unreachable_app_behind_a_gateway_back_off_as_far_as_reconnects() {
    let per_hour = |longest_backoff| {
        let mut world = started(Config {
            longest_backoff,
            ..Config::default()
        });
        world.connect_gateway();
        world.set_server(0, Server::Away);
        world.send(0, Fate::Good, 1);
        world.run(3600 * SECOND);
        world.attempts.len()
    };
    assert_eq!([0, 120].map(|it| per_hour(it * SECOND)), [480, 50]);
}
