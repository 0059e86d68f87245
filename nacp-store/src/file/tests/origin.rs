//! The stores that the tests start from.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use flate2::read::GzDecoder;
use redb2::{Database, ReadableTable as _, TableDefinition};

use super::{Image, SimulatedDisk, batch, entries};
use crate::file::disk::Disk;
use crate::file::open::create;
use crate::storage::Entries;

const JOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("jobs");

/// Which redb has created a file. That decides where its pages lie, for as long as it exists.
#[derive(Debug, Clone, Copy)]
pub(super) enum Origin {
    New,
    Migrated,
}

impl Origin {
    pub(super) const ALL: [Self; 2] = [Self::New, Self::Migrated];

    pub(super) fn empty_store(self) -> Arc<SimulatedDisk> {
        let disk = SimulatedDisk::new(&Image::default());
        match self {
            Self::New => create(&Disk(disk.clone())).unwrap(),
            Self::Migrated => write(&redb_2(&disk, true), &Entries::new()),
        }
        disk
    }

    /// Returns a killed and a closed store. Both hold `entries(2)`, which replaced `entries(1)`.
    pub(super) fn stores(self) -> [Image; 2] {
        let disk = self.empty_store();
        let mut engine = disk.open().unwrap();
        engine.write(&batch(1)).unwrap();
        engine.write(&batch(2)).unwrap();
        let killed = disk.image();
        drop(engine);
        [killed, disk.image()]
    }
}

/// Returns a store with the entries of [`Origin::stores`], as nacp 0.2.7 or, in format 2, nacp 0.2.0 leaves it.
pub(super) fn closed_by_redb_2(is_format_3: bool) -> Image {
    let disk = SimulatedDisk::new(&Image::default());
    let database = redb_2(&disk, is_format_3);
    write(&database, &entries(1));
    write(&database, &entries(2));
    drop(database);
    disk.image()
}

/// Returns the saved stores whose paths start with `prefix`, each with its entries as redb 2 alone reads them.
pub(super) fn released_stores(prefix: &str) -> Vec<(Image, Entries)> {
    let root = Path::new("../tests/compat/store");
    let list = |folder: &Path| fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let releases = list(root).filter(|path| path.is_dir());
    let mut paths = Vec::from_iter(releases.flat_map(|path| list(&path)).chain(list(root)));
    paths.retain(|path| {
        path.starts_with(root.join(prefix)) && path.to_str().unwrap().ends_with(".redb.gz")
    });
    paths.sort();
    assert!(!paths.is_empty());
    let unpack = |path| {
        let (mut bytes, mut image) = (Vec::new(), Image::default());
        let mut file = GzDecoder::new(File::open(path).unwrap());
        file.read_to_end(&mut bytes).unwrap();
        image.write(0, &bytes);
        let entries = read(&redb_2(&SimulatedDisk::new(&image), false));
        assert!(!entries.is_empty());
        (image, entries)
    };
    paths.into_iter().map(unpack).collect()
}

fn redb_2(disk: &Arc<SimulatedDisk>, is_format_3: bool) -> Database {
    Database::builder()
        .create_with_file_format_v3(is_format_3)
        .create_with_backend(Disk(disk.clone()))
        .unwrap()
}

fn write(database: &Database, entries: &Entries) {
    let transaction = database.begin_write().unwrap();
    let mut table = transaction.open_table(JOBS).unwrap();
    for (key, value) in entries {
        table.insert(&key[..], &value[..]).unwrap();
    }
    drop(table);
    transaction.commit().unwrap();
}

fn read(database: &Database) -> Entries {
    let table = database.begin_read().unwrap().open_table(JOBS).unwrap();
    let entries = table.iter().unwrap().map(Result::unwrap);
    entries
        .map(|(key, value)| (key.value().to_vec(), value.value().to_vec()))
        .collect()
}
