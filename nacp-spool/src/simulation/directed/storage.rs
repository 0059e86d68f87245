//! Syncs, space and damage.

use std::assert_matches;
use std::time::Duration;

use super::{SECOND, drain, numbers, started};
use crate::config::Config;
use crate::effect::Notice;
use crate::error::{SendError, StorageError};
use crate::simulation::generate::small_config;
use crate::simulation::world::{Fate, Server, Stop, World};

/// The marker, and the reserve of [`small_config`].
const EMPTY: usize = 8192 + (18 << 10) + 150 + 600;

/// Returns a world in which records wait for a server that is away.
fn waiting(config: Config, count: usize) -> World {
    let mut world = started(config);
    world.set_server(0, Server::Away);
    world.send(0, Fate::Good, count);
    world
}

fn deliver(world: &mut World) -> Vec<usize> {
    world.set_server(0, Server::Up);
    drain(world, 60);
    world.delivered.clone()
}

fn segments(world: &World) -> Vec<String> {
    let mut names = world.medium.state().names();
    names.retain(|name| name.ends_with(".calls"));
    names
}

fn last_error(world: &World) -> &StorageError {
    match world.errors.last() {
        Some((number, SendError::Storage(error))) if number + 1 == world.sends.len() => error,
        other => panic!("{other:?}"),
    }
}

#[test]
fn concurrent_sends_share_one_sync() {
    let mut world = waiting(Config::default(), 1);
    let before = world.medium.state().syncs;
    world.send(0, Fate::Good, 64);
    assert_eq!(world.medium.state().syncs - before, 1);
}

#[test]
fn with_an_interval_sends_are_synced_at_its_end_or_after_a_mebibyte() {
    let config = Config {
        sync_interval: Some(5 * SECOND),
        ..Config::default()
    };
    let mut world = waiting(config, 1);
    let syncs = |world: &World| world.medium.state().syncs;
    let before = syncs(&world);
    world.run(5 * SECOND - Duration::from_millis(1));
    assert_eq!(syncs(&world) - before, 0);
    world.run(Duration::from_millis(1));
    assert_eq!(syncs(&world) - before, 1);
    for expected in [1, 2] {
        world.offer(0, Fate::Good, 600 << 10);
        world.turn();
        assert_eq!(syncs(&world) - before, expected);
    }
}

#[test]
fn with_an_interval_a_failed_sync_is_repaired_before_the_next_send() {
    let config = Config {
        sync_interval: Some(SECOND),
        ..Config::default()
    };
    let mut world = waiting(config, 1);
    (0..9).for_each(|_| world.send(0, Fate::Good, 1));
    world.faults(|faults| faults.failing_syncs = 2);
    world.run(SECOND);
    world.send(0, Fate::Good, 1);
    assert_matches!(last_error(&world), StorageError::SyncFailed(_));
    world.run(SECOND);
    world.restart(Stop::PowerCut);
    assert_eq!(deliver(&mut world), numbers(0..10));
}

#[test]
fn with_an_interval_a_sync_that_fails_in_a_save_is_repaired_too() {
    let mut world = started(Config {
        sync_interval: Some(3 * SECOND),
        ..Config::default()
    });
    world.send(0, Fate::Good, 1);
    world.run(world.latency);
    world.set_server(0, Server::Away);
    (0..9).for_each(|_| world.send(0, Fate::Good, 1));
    world.faults(|faults| faults.failing_syncs = 1);
    world.run(5 * SECOND);
    world.restart(Stop::PowerCut);
    assert_eq!(deliver(&mut world), numbers(0..10));
}

#[test]
fn a_record_stays_until_its_dead_letter_is_stored() {
    let mut world = started(Config::default());
    let depth = |world: &World| (world.status().records, world.status().dead_letters);
    world.send(0, Fate::Permanent, 1);
    world.faults(|faults| faults.is_read_only = true);
    world.run(SECOND);
    assert_eq!(depth(&world), (1, 0));
    world.faults(|faults| faults.is_read_only = false);
    world.run(SECOND);
    assert_eq!(depth(&world), (0, 1));
}

#[test]
fn an_open_makes_the_deletions_of_a_killed_process_durable() {
    let mut world = started(Config::default());
    world.send(0, Fate::Good, 5);
    drain(&mut world, 1);
    // The close deletes the segment, and dies in the folder's sync.
    let fatal = world.medium.state().operations + 1;
    world.medium.state().fatal_operation = Some(fatal);
    world.restart(Stop::Close);
    world.stop(Stop::Kill);
    world.medium.state().cut_power(|| false);
    assert_eq!(segments(&world), [""; 0]);
}

#[test]
fn a_failed_sync_fails_only_its_own_sends() {
    let mut world = waiting(Config::default(), 2);
    world.faults(|faults| faults.failing_syncs = 1);
    world.send(0, Fate::Good, 1);
    assert_matches!(last_error(&world), StorageError::SyncFailed(_));
    world.send(0, Fate::Good, 1);
    world.run(SECOND);
    world.restart(Stop::PowerCut);
    assert_eq!(deliver(&mut world), [0, 1, 3]);
}

#[test]
fn a_disk_that_turns_read_only_refuses_sends_and_still_delivers() {
    let mut world = waiting(small_config(), 40);
    world.faults(|faults| faults.is_read_only = true);
    world.send(0, Fate::Good, 1);
    assert_matches!(last_error(&world), StorageError::ReadOnly(_));
    assert_eq!(deliver(&mut world), numbers(0..40));
}

#[test]
fn a_full_disk_opens_and_drains_although_every_segment_has_a_failing_record() {
    for fate in [Fate::Poison, Fate::Permanent] {
        let mut world = started(small_config());
        world.set_server(0, Server::Away);
        for _ in 0..10 {
            world.send(0, fate, 1);
            world.send(0, Fate::Good, 7);
        }
        world.run(2 * SECOND);
        let used = world.medium.state().used();
        world.faults(|faults| faults.capacity = Some(used));
        world.restart(Stop::Kill);
        world.offer(0, Fate::Good, 9000);
        world.turn();
        assert_matches!(last_error(&world), StorageError::DiskFull(_));
        world.set_server(0, Server::Up);
        world.run(120 * SECOND);
        world.offer(0, Fate::Good, 9000);
        world.run(SECOND);
        world.turn();
        let status = world.status();
        assert_eq!(
            (world.errors.len(), status.records + status.dead_letters),
            (1, 11),
            "{fate:?}"
        );
    }
}

#[test]
fn a_full_disk_frees_segments_of_the_real_size_in_which_a_fifth_keeps_failing() {
    let mut world = started(Config::default());
    world.faults(|faults| faults.capacity = Some(9 << 20));
    world.set_server(0, Server::Away);
    while world.errors.is_empty() {
        let fate = if world.sends.len().is_multiple_of(5) {
            Fate::Poison
        } else {
            Fate::Good
        };
        world.offer(0, fate, 50_000);
        world.turn();
    }
    world.set_server(0, Server::Up);
    world.run(60 * SECOND);
    world.offer(0, Fate::Good, 3 << 20);
    world.turn();
    assert_eq!(world.errors.len(), 1);
}

#[test]
fn a_bad_sector_in_a_slot_or_after_the_saved_end_does_not_prevent_the_open() {
    for (bad_byte, delivered) in [(0, 100), (4096, 100), (8192, 44), (8192 + 4096, 55)] {
        let mut world = waiting(Config::default(), 100);
        world.faults(|faults| faults.bad_byte = Some(bad_byte));
        world.restart(Stop::Kill);
        world.set_server(0, Server::Up);
        world.run(5 * SECOND);
        assert_eq!(world.delivered.len(), delivered);
        world.faults(|faults| faults.bad_byte = None);
        world.restart(Stop::Close);
        assert_eq!(deliver(&mut world).len(), 100);
    }
}

#[test]
fn damage_that_a_compaction_finds_is_reported() {
    let mut world = started(small_config());
    world.send(0, Fate::Poison, 1);
    world.send(0, Fate::Good, 8);
    world.run_until(60 * SECOND, |world| world.attempts.len() == 8 + 9);
    world.damage(0, 0);
    world.run(2 * SECOND);
    assert_eq!((world.status().records, world.status().damaged), (0, 1));
}

#[test]
fn a_full_disk_frees_its_only_segment_although_one_record_fails() {
    let mut world = started(Config::default());
    world.faults(|faults| faults.capacity = Some(400 << 10));
    world.set_server(0, Server::Away);
    world.send(0, Fate::Poison, 1);
    world.set_server(0, Server::Up);
    while world.errors.is_empty() {
        world.offer(0, Fate::Good, 4000);
        world.turn();
    }
    world.run(60 * SECOND);
    let lens = segments(&world)
        .into_iter()
        .map(|name| world.medium.state().len_of(&name));
    assert_eq!(Vec::from_iter(lens), [Some(20_480)]);
    world.send(0, Fate::Good, 1);
    assert_eq!(world.errors.len(), 1);
}

#[test]
fn failing_records_do_not_hold_the_space_of_the_delivered_ones() {
    let mut world = started(small_config());
    for _ in 0..6 {
        world.send(0, Fate::Poison, 1);
        world.send(0, Fate::Good, 7);
    }
    assert_eq!(segments(&world).len(), 6);
    world.run(120 * SECOND);
    assert_eq!((world.status().records, segments(&world).len()), (6, 1));
}

#[test]
fn space_returns_as_the_spool_drains_and_a_close_leaves_no_segment() {
    let mut world = waiting(small_config(), 80);
    world.set_server(0, Server::Sequential(500));
    let mut counts = vec![segments(&world).len()];
    for _ in 0..4 {
        world.run(10 * SECOND + SECOND / 2);
        counts.push(segments(&world).len());
    }
    assert_eq!(counts, [10, 8, 5, 3, 1]);
    world.stop(Stop::Close);
    assert_eq!(world.medium.state().used(), EMPTY);
}

#[test]
fn an_open_after_a_kill_reads_the_summaries_and_not_the_records() {
    let mut world = started(Config::default());
    world.set_server(0, Server::Away);
    (0..200).for_each(|_| world.offer(0, Fate::Good, 100_000));
    world.turn();
    world.run(2 * SECOND);
    world.stop(Stop::Kill);
    world.medium.state().bytes_read = 0;
    world.start();
    // Of 200 records, it reads the first, and what the slots and reading ahead add.
    let read = world.medium.state().bytes_read / 100_000;
    assert_eq!((segments(&world).len(), read), (5, 2));
}

#[test]
fn a_restart_appends_to_the_same_segment() {
    let mut world = waiting(Config::default(), 1);
    for how in [Stop::Close, Stop::Kill, Stop::PowerCut] {
        world.restart(how);
        world.send(0, Fate::Good, 1);
    }
    assert_eq!(segments(&world).len(), 1);
}

#[test]
fn damage_to_any_byte_of_a_record_costs_only_that_record() {
    for (damaged, how) in [
        (0, Stop::Kill),
        (2, Stop::Kill),
        (2, Stop::Close),
        (4, Stop::Close),
    ] {
        // From the frame's length to the start of the argument.
        for back in 0..=49 {
            let mut world = waiting(Config::default(), 5);
            world.stop(how);
            world.damage(damaged, back);
            world.start();
            let mut expected = numbers(0..5);
            expected.remove(damaged);
            assert_eq!(deliver(&mut world), expected);
            assert_eq!((world.status().damaged, world.status().bytes), (1, 0));
        }
    }
}

#[test]
fn a_torn_end_is_reported_once_and_later_records_are_kept() {
    let mut world = waiting(Config::default(), 3);
    world.stop(Stop::Kill);
    world.damage(2, 0);
    world.start();
    world.send(0, Fate::Good, 1);
    world.restart(Stop::Kill);
    assert_eq!(deliver(&mut world), [0, 1, 3]);
    world
        .notices
        .retain(|notice| !matches!(notice, Notice::Retrying(_)));
    assert_matches!(world.notices[..], [Notice::Torn(1)]);
}

#[test]
fn frames_inside_an_argument_are_not_taken_for_records() {
    // These frames are at the offsets at which the argument will put them, but in another file.
    let other = waiting(Config::default(), 5);
    let (_, file) = other.medium.state().contents().swap_remove(0);
    let mut world = World::new(
        Config::default(),
        crate::simulation::medium::Medium::new(1),
        2,
    );
    world.start();
    world.set_server(0, Server::Away);
    let argument = [b"<0>", &file[8192 + 56..8192 + 400]].concat();
    world.offer_bytes(0, Fate::Good, argument);
    world.send(0, Fate::Good, 1);
    world.stop(Stop::Kill);
    assert_eq!(
        world.medium.state().find(b"<1>").unwrap().1,
        other.medium.state().find(b"<1>").unwrap().1
    );
    world.damage(0, 50);
    world.start();
    assert_eq!((deliver(&mut world), world.status().damaged), (vec![1], 1));
}

#[test]
fn a_truncated_segment_costs_only_its_missing_records() {
    let mut world = waiting(small_config(), 24);
    world.stop(Stop::Close);
    let name = segments(&world).remove(1);
    world
        .medium
        .state()
        .corrupt(&name, |bytes| bytes.truncate(8192 + 300));
    (12..16).for_each(|number| world.oracle.damage(number));
    world.start();
    assert_eq!(
        deliver(&mut world),
        [numbers(0..12), numbers(16..24)].concat()
    );
    assert_eq!(world.status().damaged, 4);
}

#[test]
fn a_segment_that_has_been_emptied_is_reported() {
    let mut world = waiting(small_config(), 24);
    world.stop(Stop::Close);
    let name = segments(&world).remove(1);
    world.medium.state().corrupt(&name, Vec::clear);
    (8..16).for_each(|number| world.oracle.damage(number));
    world.notices.clear();
    world.start();
    assert_matches!(world.notices[..], [Notice::Damaged(8), Notice::Torn(1)]);
}

#[test]
fn the_records_of_a_deleted_or_zeroed_segment_are_counted_once() {
    for (how, seconds) in [(Stop::Close, 0), (Stop::Kill, 61), (Stop::PowerCut, 61)] {
        for is_deleted in [true, false] {
            let mut world = waiting(small_config(), 24);
            world.run(seconds * SECOND);
            world.stop(how);
            let name = segments(&world).remove(1);
            match is_deleted {
                true => world.medium.state().delete(&name),
                false => world.medium.state().corrupt(&name, |bytes| bytes.fill(0)),
            }
            (8..16).for_each(|number| world.oracle.damage(number));
            world.start();
            world.restart(Stop::PowerCut);
            assert_eq!(
                deliver(&mut world),
                [numbers(0..8), numbers(16..24)].concat()
            );
            assert_eq!(world.status().damaged, 8);
        }
    }
}

#[test]
fn a_deleted_marker_is_created_again_or_reported_at_the_open() {
    let mut world = waiting(small_config(), 3);
    world.medium.state().delete("nacp-spool-2");
    world.restart(Stop::Close);
    let is_reported = |world: &World| {
        world
            .notices
            .iter()
            .any(|it| matches!(it, Notice::Storage(_)))
    };
    assert!(!is_reported(&world));
    world.medium.state().delete("nacp-spool-2");
    world.restart(Stop::Kill);
    assert!(is_reported(&world));
    assert_eq!(deliver(&mut world), numbers(0..3));
}

#[test]
fn records_that_vanish_beside_a_bad_sector_are_counted_by_the_next_complete_open() {
    let mut world = waiting(Config::default(), 100);
    let first = world.medium.state().names();
    world.set_server(1, Server::Away);
    world.send(1, Fate::Good, 3);
    world.run(6 * SECOND);
    world.stop(Stop::Kill);
    let mut names = world.medium.state().names();
    names.retain(|name| !first.contains(name));
    world.medium.state().delete(&names[0]);
    world.oracle.has_lost_file = true;
    (100..103).for_each(|number| world.oracle.damage(number));
    world.faults(|faults| faults.bad_byte = Some(8192 + 4096));
    world.start();
    assert_eq!(world.status().damaged, 0);
    world.faults(|faults| faults.bad_byte = None);
    world.restart(Stop::Close);
    assert_eq!((world.status().records, world.status().damaged), (100, 3));
}

#[test]
fn a_bad_sector_in_the_slots_is_reported_and_leaves_the_records_in_the_tally() {
    let mut world = waiting(Config::default(), 3);
    world.stop(Stop::Close);
    world.faults(|faults| faults.bad_byte = Some(0));
    world.start();
    world.run(6 * SECOND);
    assert_matches!(world.notices.first(), Some(Notice::Storage(_)));
    world.faults(|faults| faults.bad_byte = None);
    world.delete_segment();
    assert_eq!(world.status().damaged, 3);
}

#[test]
fn a_steady_sender_does_not_write_the_tally() {
    let mut world = started(Config::default());
    for _ in 0..200 {
        world.send(0, Fate::Good, 1);
        world.run(SECOND * 7 / 10);
    }
    let marker = world
        .medium
        .state()
        .contents()
        .into_iter()
        .find(|it| it.0 == "nacp-spool-2");
    assert_eq!(marker.unwrap().1, [0; 8192]);
}

#[test]
fn dead_letters_that_fill_the_disk_can_be_retried_while_the_server_is_away() {
    for batch in [1, usize::MAX] {
        let mut world = started(Config {
            segment_bytes: 256 << 10,
            ..Config::default()
        });
        world.faults(|faults| faults.capacity = Some(1 << 20));
        while world.errors.len() < 10 {
            world.offer(0, Fate::Permanent, 8000);
            world.turn();
            world.run(SECOND / 10);
        }
        world.restart(Stop::Close);
        world.run(60 * SECOND);
        world.set_server(0, Server::Away);
        let letters = world.dead_letters();
        assert!(letters.len() > 50);
        for letters in letters.chunks(batch) {
            assert_eq!(
                world.settle_dead(letters.to_vec(), true),
                Some(letters.len())
            );
        }
        world.faults(|faults| faults.capacity = None);
        world.finish();
    }
}

#[test]
fn the_errors_of_dead_letters_evict_nothing_and_take_a_part_of_the_cap() {
    let mut world = started(Config {
        max_bytes: 1000 * 74,
        overflow: crate::Overflow::Evict,
        ..Config::default()
    });
    world.error = Some("x".repeat(1000).into());
    for _ in 0..10 {
        world.send(0, Fate::Permanent, 100);
        world.run(SECOND);
    }
    world.restart(Stop::Kill);
    let status = world.status();
    assert_eq!(
        (
            status.dead_letters,
            status.dead_letter_bytes,
            status.evicted
        ),
        (1000, 74_000, 0)
    );
    let mut lens = Vec::from_iter(world.dead_letters().iter().map(|it| it.error.len()));
    lens.dedup();
    assert_eq!(lens, [1000, 32]);
}

#[test]
fn failing_records_do_not_let_the_files_outgrow_the_cap() {
    let mut world = started(Config {
        max_bytes: 2 << 20,
        overflow: crate::Overflow::Evict,
        ..Config::default()
    });
    for number in 0..1800 {
        let fate = if number % 3 == 0 {
            Fate::MethodRemoved
        } else {
            Fate::Good
        };
        world.offer(0, fate, 4000);
        world.turn();
        world.run(SECOND / 100);
    }
    world.run(2 * SECOND);
    let used = world.medium.state().used();
    assert!(used <= 3 << 20, "{used}");
}

#[test]
fn a_file_that_may_not_be_opened_holds_only_its_own_records() {
    let mut world = waiting(small_config(), 24);
    let name = segments(&world).remove(1);
    world.faults(|faults| faults.forbidden = Some(name));
    world.set_server(0, Server::Up);
    world.run(SECOND);
    assert_eq!(world.delivered, [numbers(0..8), numbers(16..24)].concat());
    world.faults(|faults| faults.forbidden = None);
    assert_eq!(deliver(&mut world).len(), 24);
}

#[test]
fn a_segment_without_its_slots_loses_nothing() {
    let mut world = waiting(Config::default(), 5);
    world.stop(Stop::Close);
    let name = segments(&world).remove(0);
    world
        .medium
        .state()
        .corrupt(&name, |bytes| bytes[..8192].fill(0xff));
    world.start();
    assert_eq!(deliver(&mut world), numbers(0..5));
}

#[test]
fn a_bad_sector_holds_only_its_own_records_and_loses_none() {
    let mut world = waiting(Config::default(), 200);
    world.faults(|faults| faults.bad_byte = Some(8192 + 5000));
    world.set_server(0, Server::Up);
    world.run(60 * SECOND);
    // The page of 4,096 bytes has parts of so many records.
    assert_eq!((world.status().records, world.status().damaged), (52, 0));
    assert_eq!(world.delivered.last(), Some(&199));
    world.faults(|faults| faults.bad_byte = None);
    drain(&mut world, 30);
    assert_eq!(world.delivered.len(), 200);
}
