//! Checks that an implementation meets the contracts of [`JobStorage`] and [`HubStorage`].
//!
//! The checks run on any executor. They cannot cut the power, so they do not prove that a write reached the disk.

use std::collections::BTreeMap;
use std::ops::Range;

use thiserror::Error;

use crate::storage::{Change, HubStorage, JobStorage, StorageError};

/// A rule that an implementation broke.
#[derive(Debug, Error)]
#[error("storage violates the rule \"{rule}\": {cause}")]
#[non_exhaustive]
pub struct Violation {
    /// The rule that was being checked.
    pub rule: &'static str,
    /// The backend's error, or how its contents differed from the expected ones.
    pub cause: StorageError,
}

/// Checks ordering, deletion, binary and large data, and persistence across reopening.
///
/// `open` must open the same, initially empty, storage each time. The previous handle is dropped first.
///
/// # Errors
///
/// Returns the first violation.
pub async fn check<S: JobStorage>(
    mut open: impl AsyncFnMut() -> Result<S, StorageError>,
) -> Result<(), Violation> {
    let mut model = Model::default();
    let empty = violates("a new storage is empty");
    let mut storage = open().await.map_err(&empty)?;
    model.compare(&storage).await.map_err(empty)?;

    for (rule, batch) in batches() {
        model.write(&storage, batch).await.map_err(violates(rule))?;
        drop(storage);
        let persists = violates("committed changes survive reopening");
        storage = open().await.map_err(&persists)?;
        model.compare(&storage).await.map_err(persists)?;
    }
    Ok(())
}

/// Checks that a failed write is reported and changes nothing, and that the same handle recovers.
///
/// `storage` must be empty. `set_outage(true)` must make its medium fail, for example by stopping the database server, and
/// `set_outage(false)` must restore it.
///
/// # Errors
///
/// Returns the first violation.
pub async fn check_recovery(
    storage: &impl JobStorage,
    mut set_outage: impl AsyncFnMut(bool),
) -> Result<(), Violation> {
    let mut model = Model::default();
    let written = model.write(storage, vec![put(b"a", b"1")]).await;
    written.map_err(violates("written entries are loaded"))?;

    set_outage(true).await;
    let written = storage.write(vec![delete(b"a"), put(b"b", b"2")]).await;
    set_outage(false).await;
    if written.is_ok() {
        let cause = "`write` succeeded during the outage";
        return Err(violates("a failed write is reported")(cause.into()));
    }

    let written = model.write(storage, vec![put(b"c", b"3")]).await;
    written.map_err(violates("a failed write has no lasting effect"))
}

/// Checks point reads and scans after each kind of write.
///
/// `storage` must be empty, and no other handle may have acquired it.
///
/// # Errors
///
/// Returns the first violation.
pub async fn check_reads(storage: &impl HubStorage) -> Result<(), Violation> {
    let acquired = storage.acquire().await;
    acquired.map_err(violates("an unused storage can be acquired"))?;
    let mut model = Model::default();
    for (rule, batch) in batches() {
        let mut keys: Vec<_> = batch.iter().rev().map(|(key, _)| key.clone()).collect();
        keys.push(b"missing".to_vec());
        model.write(storage, batch).await.map_err(violates(rule))?;
        for keys in [keys, Vec::new()] {
            let compared = model.compare_get(storage, keys).await;
            compared.map_err(violates("`get` returns one result per key, in order"))?;
        }
        for (rule, range, limit) in SCANS {
            let compared = model.compare_scan(storage, range, limit).await;
            compared.map_err(violates(rule))?;
        }
    }
    Ok(())
}

const SCANS: [(&str, Range<&[u8]>, usize); 7] = [
    ("a scan ascends in byte order", b""..b"\xff\xff", usize::MAX),
    (
        "a scan includes its start and excludes its end",
        b"k"..b"k ",
        9,
    ),
    ("a scan can start and end between keys", b"L"..b"z", 9),
    (
        "a scan returns the first entries up to its limit",
        b""..b"z",
        3,
    ),
    ("a limit of zero returns nothing", b""..b"z", 0),
    ("an empty range returns nothing", b"a"..b"a", 9),
    ("a reversed range returns nothing", b"z"..b"a", 9),
];

fn batches() -> [(&'static str, Vec<Change>); 11] {
    let bytes: Vec<u8> = (0..=255).collect();
    let many = || (0..2000_u32).map(u32::to_be_bytes);
    let similar: [&[u8]; 6] = [b"k", b"K", b"k ", b"k\0", b"\xfe", b"\xff"];
    [
        (
            "written entries are loaded",
            vec![put(b"a", b"first"), put(b"b", b"2")],
        ),
        ("an empty batch changes nothing", vec![]),
        ("a write replaces the value", vec![put(b"a", b"1")]),
        ("a deletion removes the key", vec![delete(b"b")]),
        ("deleting a missing key succeeds", vec![delete(b"b")]),
        (
            "changes apply in order",
            vec![
                delete(b"a"),
                put(b"a", b"2"),
                put(b"a", b"3"),
                put(b"c", b"4"),
                delete(b"c"),
            ],
        ),
        ("an empty value is a value", vec![put(b"empty", b"")]),
        (
            "keys are compared as bytes",
            similar.map(|key| put(key, key)).into(),
        ),
        (
            "a 1 KiB key and a 1 MiB value fit",
            vec![put(&bytes.repeat(4), &bytes.repeat(4096))],
        ),
        (
            "a batch can write 2000 keys",
            many().map(|key| put(&key, &key)).collect(),
        ),
        (
            "a batch can delete 2000 keys",
            many().map(|key| delete(&key)).collect(),
        ),
    ]
}

/// The expected contents of the storage.
#[derive(Default)]
struct Model(BTreeMap<Vec<u8>, Vec<u8>>);

impl Model {
    async fn write(
        &mut self,
        storage: &impl JobStorage,
        batch: Vec<Change>,
    ) -> Result<(), StorageError> {
        storage.write(batch.clone()).await?;
        for (key, value) in batch {
            match value {
                Some(value) => self.0.insert(key, value),
                None => self.0.remove(&key),
            };
        }
        self.compare(storage).await
    }

    async fn compare_get(
        &self,
        storage: &impl HubStorage,
        keys: Vec<Vec<u8>>,
    ) -> Result<(), StorageError> {
        let expected: Vec<_> = keys.iter().map(|key| self.0.get(key).cloned()).collect();
        same(&storage.get(keys).await?, &expected)
    }

    async fn compare_scan(
        &self,
        storage: &impl HubStorage,
        range: Range<&[u8]>,
        limit: usize,
    ) -> Result<(), StorageError> {
        let range = range.start.to_vec()..range.end.to_vec();
        let entries = self
            .0
            .iter()
            .filter(|(key, _)| range.contains(*key))
            .take(limit);
        let expected: Vec<_> = entries
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        same(&storage.scan(range, limit).await?, &expected)
    }

    async fn compare(&self, storage: &impl JobStorage) -> Result<(), StorageError> {
        let differs = |key: &[u8], how| Err(format!("key `{}` {how}", key.escape_ascii()).into());
        let mut expected: BTreeMap<_, _> = self.0.iter().collect();
        for (key, value) in &storage.load().await? {
            match expected.remove::<Vec<u8>>(key) {
                Some(expected) if expected == value => {}
                Some(_) => return differs(key, "has the wrong value"),
                None => return differs(key, "is unexpected or repeated"),
            }
        }
        expected
            .keys()
            .next()
            .map_or(Ok(()), |key| differs(key, "is missing"))
    }
}

fn same<T: PartialEq>(found: &[T], expected: &[T]) -> Result<(), StorageError> {
    if found.len() != expected.len() {
        return Err(format!("expected {} results, found {}", expected.len(), found.len()).into());
    }
    let wrong = found
        .iter()
        .zip(expected)
        .position(|(found, expected)| found != expected);
    wrong.map_or(Ok(()), |index| {
        Err(format!("result {index} is wrong").into())
    })
}

fn violates(rule: &'static str) -> impl Fn(StorageError) -> Violation {
    move |cause| Violation { rule, cause }
}

fn put(key: &[u8], value: &[u8]) -> Change {
    (key.to_vec(), Some(value.to_vec()))
}

fn delete(key: &[u8]) -> Change {
    (key.to_vec(), None)
}
