//! Crashes, failures and damage at each step, on a simulated disk.

mod export;
mod image;
mod origin;
mod space;

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use self::image::Image;
use self::origin::{Origin, released_stores};
use super::JobStore;
use super::disk::{Device, Disk};
use super::engine::{Engine, PANICKED};
use super::error::Fault;
use super::header::{HEADER_LEN, Header};
use super::open::{create, is_blank};
use super::table::JOBS;
use crate::conformance;
use crate::storage::{Change, Entries};

#[derive(Debug, Default)]
struct SimulatedDisk {
    bytes: Mutex<Image>,
    synced: Mutex<Image>,
    /// How many more writes, resizes and syncs succeed. `None` is unlimited.
    budget: Mutex<Option<usize>>,
    /// Whether only the first step beyond the budget fails.
    is_transient: AtomicBool,
    /// Whether a step fails for another reason than a full volume, after which a write is not repeated.
    is_faulty: AtomicBool,
    /// The pages that have blocks, and how many may have.
    blocks: Mutex<BTreeSet<u64>>,
    capacity: Mutex<Option<usize>>,
}

impl SimulatedDisk {
    fn new(image: &Image) -> Arc<Self> {
        Arc::new(Self {
            bytes: image.clone().into(),
            synced: image.clone().into(),
            ..Self::default()
        })
    }

    fn open(self: &Arc<Self>) -> Result<Engine, Fault> {
        Engine::open(Disk(self.clone()))
    }

    fn fail_after(&self, steps: Option<usize>) {
        *self.budget.lock().unwrap() = steps;
    }

    fn step(&self) -> io::Result<()> {
        let mut budget = self.budget.lock().unwrap();
        if *budget == Some(0) {
            budget.take_if(|_| self.is_transient.load(Ordering::Relaxed));
            return Err(match self.is_faulty.load(Ordering::Relaxed) {
                true => io::ErrorKind::Other.into(),
                false => io::ErrorKind::StorageFull.into(),
            });
        }
        *budget = budget.map(|steps| steps - 1);
        Ok(())
    }

    /// Returns the file as `kill -9` would leave it.
    fn image(&self) -> Image {
        self.bytes.lock().unwrap().clone()
    }

    /// Returns the file as a power failure might leave it: each unsynced page is either old or new.
    fn torn_image(&self, rng: &mut ChaCha8Rng) -> Image {
        let (mut image, synced) = (self.image(), self.synced.lock().unwrap());
        let len = image.len().min(synced.len());
        for at in (0..len).step_by(4096) {
            if rng.next_u32() & 1 == 0 {
                image.revert(&synced, at..len.min(at + 4096));
            }
        }
        image
    }
}

impl Device for SimulatedDisk {
    fn release(&self, range: Range<u64>) {
        if self.step().is_ok() {
            self.bytes
                .lock()
                .unwrap()
                .zero(range.start as usize..range.end as usize);
            let mut blocks = self.blocks.lock().unwrap();
            blocks.retain(|page| !range.contains(&(page * 4096)));
        }
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        let (mut blocks, capacity) = (self.blocks.lock().unwrap(), *self.capacity.lock().unwrap());
        for page in range.start / 4096..range.end.div_ceil(4096) {
            if Some(blocks.len()) == capacity && !blocks.contains(&page) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            blocks.insert(page);
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.bytes.lock().unwrap().len() as u64)
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let read = self
            .bytes
            .lock()
            .unwrap()
            .read(offset as usize, bytes.len());
        bytes.copy_from_slice(&read.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.step()?;
        if len <= self.len()? {
            self.blocks.lock().unwrap().split_off(&len.div_ceil(4096));
        }
        self.bytes.lock().unwrap().set_len(len as usize);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.step()?;
        self.synced
            .lock()
            .unwrap()
            .clone_from(&self.bytes.lock().unwrap());
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.step()?;
        let end = offset as usize + data.len();
        self.allocate(offset..end as u64)?;
        self.bytes.lock().unwrap().write(offset as usize, data);
        Ok(())
    }
}

/// Enough entries for a tree with a branch page.
fn entries(version: u8) -> Entries {
    (0..40).map(|key| (vec![key], vec![version; 200])).collect()
}

fn batch(version: u8) -> Vec<Change> {
    entries(version)
        .into_iter()
        .map(|(key, value)| (key, Some(value)))
        .collect()
}

fn load(image: &Image) -> Entries {
    SimulatedDisk::new(image).open().unwrap().load().unwrap()
}

fn formats(disk: Arc<SimulatedDisk>) -> [u8; 2] {
    let header = Header::read(&Disk(disk)).unwrap();
    [header.primary().format(), header.secondary().format()]
}

#[test]
fn a_new_store_has_format_3_and_no_region_headers_unlike_a_migrated_one() {
    for (origin, header_pages) in [(Origin::New, 0), (Origin::Migrated, 130)] {
        let disk = origin.empty_store();
        let geometry = Header::read(&Disk(disk.clone())).unwrap().geometry();
        assert_eq!((formats(disk), geometry[1]), ([3, 3], header_pages));
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_of_a_creation_leaves_a_blank_file_or_a_store() {
    let mut rng = ChaCha8Rng::seed_from_u64(4);
    for steps in 0.. {
        let disk = SimulatedDisk::new(&Image::default());
        disk.fail_after(Some(steps));
        let finished = create(&Disk(disk.clone())).is_ok();
        for image in [disk.image(), disk.torn_image(&mut rng)] {
            let disk = SimulatedDisk::new(&image);
            if is_blank(&Disk(disk.clone())).unwrap() {
                assert!(!finished);
                create(&Disk(disk.clone())).unwrap();
            }
            assert_eq!(disk.open().unwrap().load().unwrap(), [], "step {steps}");
        }
        if finished {
            break;
        }
    }
}

#[tokio::test]
async fn the_store_recovers_from_an_outage() {
    let disk = Origin::New.empty_store();
    let store = JobStore::new(Path::new("jobs"), disk.open().unwrap(), None);
    let set_outage = async |outage: bool| disk.fail_after(outage.then_some(0));
    conformance::check_recovery(&store, set_outage)
        .await
        .unwrap();
}

#[test]
#[ignore = "slow"]
fn a_write_that_fails_at_any_step_is_rolled_back_and_the_next_succeeds() {
    let mut growing = batch(3);
    growing.push((vec![99], Some(vec![9; 2 << 20])));
    for image in Origin::ALL.into_iter().flat_map(Origin::stores) {
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            let mut engine = disk.open().unwrap();
            disk.fail_after(Some(steps));
            if engine.write(&growing).is_ok() {
                assert!(steps > 4);
                break;
            }
            // The retry fails too, at some step of the recovery or after it.
            disk.fail_after(Some(steps * 2));
            if engine.write(&growing).is_ok() {
                continue;
            }
            disk.fail_after(None);
            assert_eq!(engine.load().unwrap(), entries(2), "step {steps}");
            engine.write(&batch(4)).unwrap();
            assert_eq!(load(&disk.image()), entries(4), "step {steps}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn after_one_failed_step_the_file_matches_the_reported_result() {
    let origins = [(Origin::New, 1), (Origin::Migrated, 131)];
    for ((origin, header_pages), is_faulty) in
        origins.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        // With a free end, as after a crash while it grew, the file shrinks after each commit's sync.
        let [mut image, _] = origin.stores();
        image.set_len((header_pages + 4096) * 4096);
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            let mut engine = Engine::open_uncompacted(Disk(disk.clone())).unwrap();
            disk.is_transient.store(true, Ordering::Relaxed);
            disk.is_faulty.store(is_faulty, Ordering::Relaxed);
            disk.fail_after(Some(steps));
            let written = (3..=5).take_while(|version| engine.write(&batch(*version)).is_ok());
            let expected = entries(written.last().unwrap_or(2));
            assert_eq!(load(&disk.image()), expected, "step {steps}");
            if disk.budget.lock().unwrap().is_some() {
                assert!(disk.image().len() < image.len());
                break;
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_of_a_write_is_atomic_and_keeps_what_was_acknowledged() {
    for origin in Origin::ALL {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let [image, _] = origin.stores();
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            let mut engine = disk.open().unwrap();
            engine.write(&batch(3)).unwrap();
            disk.fail_after(Some(steps));
            let acknowledged = engine.write(&batch(4)).is_ok();
            for image in (0..6)
                .map(|_| disk.torn_image(&mut rng))
                .chain([disk.image()])
            {
                let found = load(&image);
                assert!(
                    found == entries(4) || !acknowledged && found == entries(3),
                    "step {steps}"
                );
            }
            if acknowledged {
                break;
            }
        }
    }
}

#[test]
fn a_power_failure_that_keeps_the_header_and_loses_the_files_growth_loses_nothing() {
    for origin in Origin::ALL {
        let [image, _] = origin.stores();
        let growing = [(vec![99], Some(vec![9; image.len()]))];
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            let mut engine = disk.open().unwrap();
            disk.fail_after(Some(steps));
            if engine.write(&growing).is_ok() {
                break;
            }
            let mut torn = disk.synced.lock().unwrap().clone();
            torn.write(0, &disk.image().read(0, HEADER_LEN).unwrap());
            assert_eq!(load(&torn), entries(2), "step {steps}");
        }
    }
}

#[test]
fn new_and_upgraded_files_are_private_and_open_in_plain_redb() {
    use redb::{ReadableDatabase as _, ReadableTableMetadata as _};

    for (image, entries) in released_stores("0.2.0")
        .into_iter()
        .chain([(Image::default(), vec![])])
    {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("jobs");
        std::fs::write(&path, image.read(0, image.len()).unwrap()).unwrap();
        JobStore::open(&path).unwrap();
        #[cfg(unix)]
        assert_eq!(
            std::os::unix::fs::MetadataExt::mode(&path.metadata().unwrap()) & 0o777,
            0o600
        );
        let database = redb::Database::open(&path).unwrap();
        let table = database.begin_read().unwrap().open_table(JOBS).unwrap();
        assert_eq!(table.len().unwrap(), entries.len() as u64);
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_of_a_saved_stores_migration_and_first_write_loses_nothing() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let added = (b"\xff\xff".to_vec(), b"added".to_vec());
    for (image, entries) in released_stores("") {
        let extended = [&entries[..], std::slice::from_ref(&added)].concat();
        for steps in 0.. {
            let disk = SimulatedDisk::new(&image);
            disk.fail_after(Some(steps));
            let change = [(added.0.clone(), Some(added.1.clone()))];
            let is_written = disk.open().and_then(|mut it| it.write(&change)).is_ok();
            for image in [disk.image(), disk.torn_image(&mut rng)] {
                let disk = SimulatedDisk::new(&image);
                let found = disk.open().unwrap().load().unwrap();
                assert!(
                    found == extended || !is_written && found == entries,
                    "step {steps}"
                );
                assert_eq!(formats(disk), [3, 3], "step {steps}");
            }
            // The engine has been closed too.
            if *disk.budget.lock().unwrap() != Some(0) {
                assert!(is_written);
                break;
            }
        }
    }
}

/// Flips one bit and returns whether the file was refused. Otherwise the damage must be harmless.
fn is_flip_refused(image: &Image, bit: usize) -> bool {
    let mut image = image.clone();
    let byte = image.read(bit / 8, 1).unwrap()[0];
    image.write(bit / 8, &[byte ^ (1 << (bit % 8))]);
    let disk = SimulatedDisk::new(&image);
    match disk.open() {
        Ok(mut engine) => {
            engine.write(&batch(2)[..1]).unwrap();
            assert_eq!(engine.load().unwrap(), entries(2), "bit {bit}");
            false
        }
        Err(fault) => {
            assert!(!matches!(fault, Fault::Io(_)), "bit {bit}: {fault}");
            assert!(!fault.to_string().contains(PANICKED), "bit {bit}");
            assert!(disk.image() == image, "bit {bit}: the file was modified");
            true
        }
    }
}

/// A killed format 2 store is left out: its last commit is not sealed, so damage to it looks like a torn write.
fn sealed_images() -> impl Iterator<Item = Image> {
    let stores = Origin::ALL.into_iter().flat_map(Origin::stores);
    stores.chain([
        origin::closed_by_redb_2(true),
        origin::closed_by_redb_2(false),
    ])
}

#[test]
#[ignore = "slow"]
fn a_bit_flip_in_the_header_is_refused_or_harmless() {
    for image in sealed_images() {
        // Every bit up to the end of the size, and a sample of the rest.
        let bits = (0..32 * 8)
            .chain((32 * 8..40 * 8).step_by(5))
            .chain((64 * 8..HEADER_LEN * 8).step_by(61));
        assert!(bits.filter(|bit| is_flip_refused(&image, *bit)).count() > 200);
    }
}

#[test]
fn a_damaged_commit_id_does_not_select_the_previous_commit() {
    for origin in Origin::ALL {
        let [killed, _] = origin.stores();
        let bits = [64, 192]
            .into_iter()
            .flat_map(|slot| ((slot + 104) * 8..).take(8));
        assert_eq!(bits.filter(|bit| is_flip_refused(&killed, *bit)).count(), 8);
    }
}

#[test]
#[ignore = "slow"]
fn a_bit_flip_in_a_page_is_refused_or_harmless() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    for image in sealed_images() {
        // Tree pages start with 1 or 2, and their structure is at the start.
        let pages = (4096..image.len())
            .step_by(4096)
            .filter(|at| matches!(image.read(*at, 1).unwrap()[0], 1 | 2));
        let spans = pages.flat_map(|at| [4, 16, 128, 4096].map(|len| (at, len)));
        let bits = spans.map(|(at, len)| at * 8 + rng.next_u32() as usize % (len * 8));
        assert!(bits.filter(|bit| is_flip_refused(&image, *bit)).count() > 10);
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_of_a_recovery_leaves_every_leaf_allocated() {
    for origin in Origin::ALL {
        let entries =
            |keys: Range<u8>| keys.map(|key| (vec![key], vec![key; 200 * usize::from(key)]));
        let changes = |keys| Vec::from_iter(entries(keys).map(|(key, value)| (key, Some(value))));
        let (disk, mut rng) = (origin.empty_store(), ChaCha8Rng::seed_from_u64(1));
        let mut engine = disk.open().unwrap();
        engine.write(&changes(0..30)).unwrap();
        let killed = disk.image();
        for steps in 0.. {
            let disk = SimulatedDisk::new(&killed);
            disk.fail_after(Some(steps));
            let opened = disk.open();
            for image in [disk.image(), disk.torn_image(&mut rng)] {
                let mut engine = SimulatedDisk::new(&image).open().unwrap();
                // These would overwrite a page that counts as free.
                engine.write(&changes(30..60)).unwrap();
                assert!(
                    engine.load().unwrap().into_iter().eq(entries(0..60)),
                    "step {steps}"
                );
            }
            if opened.is_ok() {
                break;
            }
        }
    }
}
