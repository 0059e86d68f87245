//! Checks that an implementation meets the contracts of [`JobStorage`] and [`HubStorage`].
//!
//! The checks run on any executor. They cannot cut the power, so they do not prove that a write reached the disk.

use std::collections::BTreeMap;
use std::ops::Range;

use thiserror::Error;

use crate::storage::{Change, HubStorage, JobStorage, StorageError, WriteError};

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

/// Checks that a handle is fenced when its storage goes back in time, instead of serving the older contents.
///
/// This applies to a storage that can change under an open handle, such as a database that is restored or fails over to a
/// lagging replica. `open` must open the same, initially empty, storage each time. `back_up` must copy it, and `restore` must
/// put the last copy back and complete once the storage is reachable.
///
/// The last rule waits for [`HubStorage::fenced`], so run the check with a timeout.
///
/// # Errors
///
/// Returns the first violation.
pub async fn check_rewind<S: HubStorage>(
    mut open: impl AsyncFnMut() -> Result<S, StorageError>,
    mut back_up: impl AsyncFnMut(),
    mut restore: impl AsyncFnMut(),
) -> Result<(), Violation> {
    let mut model = Model::default();
    let reloads = violates("a new handle finds what was restored");
    for (rule, lost, operation) in rewinds() {
        let storage = open().await.map_err(&reloads)?;
        storage.acquire().await.map_err(&reloads)?;
        model.compare(&storage).await.map_err(&reloads)?;
        let kept = model.write(&storage, vec![put(b"a", b"1"), put(b"b", b"1")]);
        kept.await.map_err(violates("written entries are loaded"))?;
        back_up().await;
        for batch in lost {
            let written = storage.write(batch).await;
            written.map_err(violates("a backup does not disturb writes"))?;
        }
        restore().await;
        operation
            .expect_fenced(&storage)
            .await
            .map_err(violates(rule))?;
    }
    let storage = open().await.map_err(&reloads)?;
    storage.acquire().await.map_err(&reloads)?;
    model.compare(&storage).await.map_err(reloads)
}

/// Returns each rule with the batches that are lost, and the operation that has to notice.
fn rewinds() -> [(&'static str, Vec<Vec<Change>>, Operation); 5] {
    [
        (
            "`get` is fenced after a rewind",
            vec![vec![put(b"c", b"1")]],
            Operation::Get,
        ),
        (
            "`scan` is fenced after a rewind",
            vec![vec![delete(b"b")]],
            Operation::Scan,
        ),
        (
            "`load` is fenced after a rewind",
            vec![vec![put(b"b", b"2"), put(b"c", b"1")], vec![delete(b"c")]],
            Operation::Load,
        ),
        (
            "`write` is fenced after a rewind",
            // The last batch alone leaves no trace in the contents.
            vec![vec![put(b"b", b"2")], vec![put(b"a", b"1")]],
            Operation::Write,
        ),
        (
            "an idle handle is fenced after a rewind",
            vec![vec![put(b"a", b"2")]],
            Operation::Idle,
        ),
    ]
}

#[derive(Clone, Copy)]
enum Operation {
    Get,
    Scan,
    Load,
    Write,
    Idle,
}

impl Operation {
    async fn expect_fenced(self, storage: &impl HubStorage) -> Result<(), StorageError> {
        let is_fenced = |error: &StorageError| error.downcast_ref() == Some(&WriteError::Fenced);
        let mut error = self.fail(storage).await?;
        // The first call may only find that its connection is broken.
        if !is_fenced(&error) {
            error = self.fail(storage).await?;
        }
        if is_fenced(&error) {
            Ok(())
        } else {
            Err(error)
        }
    }

    /// Returns the operation's error.
    async fn fail(self, storage: &impl HubStorage) -> Result<StorageError, &'static str> {
        let error = match self {
            Self::Get => storage.get(vec![b"a".to_vec()]).await.err(),
            Self::Scan => storage.scan(b"a".to_vec()..b"b".to_vec(), 1).await.err(),
            Self::Load => storage.load().await.err(),
            Self::Write => storage.write(vec![put(b"d", b"1")]).await.err(),
            Self::Idle => {
                storage.fenced().await;
                storage.write(vec![put(b"d", b"1")]).await.err()
            }
        };
        error.ok_or("the call succeeded")
    }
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
