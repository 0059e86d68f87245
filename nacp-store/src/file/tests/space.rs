//! Giving space back, and deleting on a full volume.

use std::sync::atomic::Ordering;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::{Origin, SimulatedDisk, batch, entries};
use crate::file::engine::Engine;
use crate::storage::Change;

/// Returns a long file that holds `entries(1)`, which were written during a burst.
fn after_a_burst(origin: Origin) -> super::Image {
    let disk = origin.empty_store();
    let mut engine = disk.open().unwrap();
    let burst = |value: Option<Vec<u8>>| -> Vec<Change> {
        (100..104).map(|key| (vec![key], value.clone())).collect()
    };
    engine.write(&burst(Some(vec![9; 500_000]))).unwrap();
    engine.write(&batch(1)).unwrap();
    engine.write(&burst(None)).unwrap();
    disk.image()
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_of_freeing_space_loses_nothing() {
    for origin in Origin::ALL {
        let mut rng = ChaCha8Rng::seed_from_u64(6);
        let image = after_a_burst(origin);
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            disk.fail_after(Some(steps));
            let compacted = disk.open().and_then(|mut engine| engine.compact());
            for image in [disk.image(), disk.torn_image(&mut rng)] {
                assert_eq!(super::load(&image), entries(1), "step {steps}");
            }
            if compacted.is_ok() {
                assert!(disk.image().len() < image.len());
                break;
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_store_goes_on_after_a_compaction_has_failed_at_any_step() {
    for origin in Origin::ALL {
        let image = after_a_burst(origin);
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            let mut engine = disk.open().unwrap();
            disk.is_transient.store(true, Ordering::Relaxed);
            disk.fail_after(Some(steps));
            let _ = engine.compact();
            let has_failed = disk.budget.lock().unwrap().take().is_none();
            engine.write(&batch(2)).unwrap();
            assert_eq!(super::load(&disk.image()), entries(2), "step {steps}");
            if !has_failed {
                break;
            }
        }
    }
}

#[test]
fn a_header_that_reverts_to_the_synced_one_is_not_taken_for_another_programs() {
    for origin in Origin::ALL {
        let disk = origin.empty_store();
        let mut engine = disk.open().unwrap();
        engine.write(&batch(1)).unwrap();
        let synced = disk.synced.lock().unwrap().clone();
        assert!(synced != disk.image());
        *disk.bytes.lock().unwrap() = synced;
        engine.write(&batch(2)).unwrap();
        assert_eq!(super::load(&disk.image()), entries(2));
    }
}

/// Laid out like a hub's job: a record, and elsewhere a few values, one of them large.
fn job(number: u8, result: Option<usize>) -> Vec<Change> {
    let sizes = [
        (b'R', 0, 200),
        (b'V', 1, 50),
        (b'V', 3, result.unwrap_or(0)),
        (b'V', 4, 300),
    ];
    let change = |(kind, field, size)| {
        (
            vec![kind, number, field],
            result.map(|_| vec![number; size]),
        )
    };
    sizes.map(change).into()
}

/// Writes jobs until not even a small one fits, and returns their number.
fn fill(engine: &mut Engine, rng: &mut ChaCha8Rng, mut largest: u32) -> u8 {
    let mut count = 0;
    while largest > 0 && count < u8::MAX {
        let size = rng.next_u32() % largest;
        match engine.write(&job(count, Some(size as usize))) {
            Ok(()) => count += 1,
            Err(fault) => {
                assert!(fault.is_full(), "{fault}");
                largest /= 4;
            }
        }
    }
    count
}

#[test]
#[ignore = "slow"]
fn a_store_that_has_filled_its_volume_can_be_reopened_emptied_and_filled_again() {
    for origin in Origin::ALL {
        for (seed, largest) in (0..).zip([30_000, 300_000, 1_000_000, 2_000_000]) {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let disk = origin.empty_store();
            *disk.capacity.lock().unwrap() = Some(largest as usize / 500 + 400);
            let count = fill(&mut disk.open().unwrap(), &mut rng, largest);
            let mut engine = disk.open().unwrap();
            assert_eq!(engine.load().unwrap().len(), 4 * usize::from(count));
            // Like a hub, it tries the others when one deletion fails.
            let mut left: Vec<_> = (0..count).collect();
            for _ in 0..2 {
                left.retain(|number| engine.write(&job(*number, None)).is_err());
            }
            assert_eq!(left, [0; 0], "seed {seed}");
            engine.write(&job(0, Some(2 * largest as usize))).unwrap();
        }
    }
}

#[test]
fn a_deletion_may_use_the_reserve_together_with_a_count_of_up_to_64_bytes() {
    for origin in Origin::ALL {
        for (bytes, keeps_reserve) in [(64, false), (65, true)] {
            let disk = origin.empty_store();
            *disk.capacity.lock().unwrap() = Some(800);
            let mut engine = disk.open().unwrap();
            engine.write(&job(0, Some(30_000))).unwrap();
            assert!(
                engine
                    .write(&job(1, Some(4_000_000)))
                    .unwrap_err()
                    .is_full()
            );
            let mut changes = job(0, None);
            changes.push((vec![b'O'], Some(vec![1; bytes])));
            engine.write(&changes).unwrap();
            assert_eq!(reserved_pages(&disk) >= 130, keeps_reserve);
        }
    }
}

/// Returns how many blocks lie beyond the end of the file.
fn reserved_pages(disk: &SimulatedDisk) -> usize {
    let end = disk.image().len() as u64 / 4096;
    disk.blocks.lock().unwrap().range(end..).count()
}

#[test]
fn the_reserve_follows_the_end_of_a_file_that_grows_shrinks_and_is_closed() {
    for origin in Origin::ALL {
        let disk = origin.empty_store();
        let mut engine = disk.open().unwrap();
        let mut states = vec![(disk.image().len(), reserved_pages(&disk))];
        for changes in [job(0, Some(4_000_000)), job(0, None), batch(1)] {
            engine.write(&changes).unwrap();
            states.push((disk.image().len(), reserved_pages(&disk)));
        }
        engine.compact().unwrap();
        drop(engine);
        states.push((disk.image().len(), reserved_pages(&disk)));
        let (lengths, reserves): (Vec<_>, Vec<_>) = states.into_iter().unzip();
        assert!(
            lengths[0] < lengths[1] && lengths[4] < lengths[1],
            "{lengths:?}"
        );
        assert_eq!(reserves, [130; 5]);
    }
}

#[test]
fn a_write_that_cannot_grow_the_file_leaves_the_free_space_to_smaller_ones() {
    let disk = Origin::New.empty_store();
    let mut engine = disk.open().unwrap();
    let capacity = disk.blocks.lock().unwrap().len() + 100;
    *disk.capacity.lock().unwrap() = Some(capacity);
    let error = engine.write(&job(0, Some(4_000_000))).unwrap_err();
    assert!(error.is_full());
    assert_eq!(reserved_pages(&disk), 130);
    engine.write(&job(1, Some(100))).unwrap();
}

#[test]
fn a_store_can_delete_after_other_programs_have_taken_all_free_space() {
    for origin in Origin::ALL {
        let disk = origin.empty_store();
        let mut engine = disk.open().unwrap();
        for number in 0..20 {
            engine.write(&job(number, Some(30_000))).unwrap();
        }
        let take_free_space = || {
            *disk.capacity.lock().unwrap() = Some(disk.blocks.lock().unwrap().len());
        };
        // Each failure releases the free pages, and the others take those too.
        for _ in 0..2 {
            take_free_space();
            assert!(
                engine
                    .write(&job(20, Some(4_000_000)))
                    .unwrap_err()
                    .is_full()
            );
            engine.load().unwrap();
        }
        drop(engine);
        take_free_space();
        let mut engine = disk.open().unwrap();
        take_free_space();
        engine.write(&job(0, None)).unwrap();
        assert_eq!(engine.load().unwrap().len(), 4 * 19);
    }
}
