//! An export of a store that changes, and fails, between its chunks.

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::Path;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::Origin;
use crate::file::JobStore;
use crate::file::error::Fault;
use crate::storage::Change;

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

fn update(model: &mut Model, changes: Vec<Change>) {
    for (key, value) in changes {
        match value {
            Some(value) => model.insert(key, value),
            None => model.remove(&key),
        };
    }
}

/// About ten of these values fill a chunk.
fn value(version: u8) -> Option<Vec<u8>> {
    Some(vec![version; 100_000])
}

#[test]
fn an_export_shows_one_moment_although_writes_succeed_and_fail_between_its_chunks() {
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let disk = Origin::New.empty_store();
    let (mut engine, mut model) = (disk.open().unwrap(), Model::new());
    let initial: Vec<_> = (0..40).map(|key| (vec![key], value(0))).collect();
    engine.write(&initial).unwrap();
    update(&mut model, initial);
    let mut version = 0;
    for has_failures in [false, true, false] {
        let (mut copy, mut moments) = (Model::new(), vec![model.clone()]);
        while let Some(chunk) = engine.export().unwrap() {
            update(&mut copy, chunk);
            version += 1;
            let keys = (0..8).map(|index| (index, vec![(rng.next_u32() % 50) as u8]));
            let changes: Vec<_> = keys
                .map(|(index, key)| (key, value(version).filter(|_| index > 1)))
                .collect();
            let fails = has_failures && version % 2 == 0;
            disk.fail_after(fails.then_some(1));
            assert_eq!(engine.write(&changes).is_err(), fails);
            disk.fail_after(None);
            if !fails {
                update(&mut model, changes);
                moments.push(model.clone());
            }
        }
        engine.end_export();
        assert!(moments.len() > 3 && moments.contains(&copy));
    }
}

#[test]
fn a_stalled_export_does_not_make_the_store_grow() {
    let disk = Origin::New.empty_store();
    let mut engine = disk.open().unwrap();
    let initial: Vec<_> = (0..15).map(|key| (vec![key], value(0))).collect();
    engine.write(&initial).unwrap();
    engine.export().unwrap();
    let len = disk.image().len();
    for version in 0..50 {
        engine.write(&[(vec![0], value(version))]).unwrap();
    }
    assert_eq!(disk.image().len(), len);
}

#[test]
fn an_export_that_never_catches_up_fails() {
    let disk = Origin::New.empty_store();
    let mut engine = disk.open().unwrap();
    let changes = [1, 2].map(|key| (vec![key], Some(vec![0; 1 << 20])));
    let error = (0..20).find_map(|_| {
        let error = engine.export().err();
        // A failure ends the snapshot.
        disk.fail_after(Some(0));
        engine.write(&changes).unwrap_err();
        disk.fail_after(None);
        engine.write(&changes).unwrap();
        error
    });
    assert_matches!(error, Some(Fault::Overtaken));
}

#[tokio::test]
async fn a_cancelled_backup_leaves_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let store = JobStore::new(
        Path::new("jobs"),
        Origin::New.empty_store().open().unwrap(),
        None,
    );
    let busy = store.engine.lock().await;
    tokio::select! {
        biased;
        _ = store.backup(directory.path().join("backup")) => panic!("the store is busy"),
        () = std::future::ready(()) => {}
    }
    drop(busy);
    let _ended = store.backup.lock().await;
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn an_export_completes_although_higher_keys_are_added_faster_than_it_reads() {
    let mut engine = Origin::New.empty_store().open().unwrap();
    let pair = |step: u8| [0, 1].map(|key| (vec![step, key], Some(vec![0; 1 << 20])));
    engine.write(&pair(0)).unwrap();
    let chunks = (1..20).position(|step| {
        engine.write(&pair(step)).unwrap();
        engine.export().unwrap().is_none()
    });
    // Four entries and the end of the scan, then the ten entries that were added until the snapshot.
    assert_eq!(chunks, Some(15));
}
