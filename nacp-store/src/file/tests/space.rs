//! Giving space back, and deleting on a full volume.

use std::sync::atomic::Ordering;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::{SimulatedDisk, batch, empty_store, entries};
use crate::file::engine::Engine;
use crate::file::header::UNUSED;
use crate::storage::Change;

/// Returns a long file that holds `entries(1)`, which were written during a burst.
fn after_a_burst() -> super::Image {
    let disk = empty_store();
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
    let mut rng = ChaCha8Rng::seed_from_u64(6);
    let image = after_a_burst();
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

#[test]
#[ignore = "slow"]
fn a_store_goes_on_after_a_compaction_has_failed_at_any_step() {
    let image = after_a_burst();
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

#[test]
fn a_header_that_reverts_to_the_synced_one_is_not_taken_for_another_programs() {
    let disk = empty_store();
    let mut engine = disk.open().unwrap();
    engine.write(&batch(1)).unwrap();
    let synced = disk.synced.lock().unwrap().clone();
    assert!(synced != disk.image());
    *disk.bytes.lock().unwrap() = synced;
    engine.write(&batch(2)).unwrap();
    assert_eq!(super::load(&disk.image()), entries(2));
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
    for (seed, largest) in (0..).zip([30_000, 300_000, 1_000_000, 2_000_000]) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let disk = empty_store();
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

#[test]
fn a_deletion_may_use_the_reserve_together_with_a_count_of_up_to_64_bytes() {
    for (bytes, keeps_reserve) in [(64, false), (65, true)] {
        let disk = empty_store();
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
        let has_reserve = disk
            .blocks
            .lock()
            .unwrap()
            .contains(&(UNUSED.end / 4096 - 1));
        assert_eq!(has_reserve, keeps_reserve);
    }
}
