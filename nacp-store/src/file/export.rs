//! Reads a consistent copy of a store that keeps changing.
//!
//! redb reuses no page while a read transaction is open, so one transaction for the whole copy would make a busy store grow
//! by everything that is written meanwhile. Instead, a scan copies the entries that have not changed since the export began.
//! Only the others are read from a snapshot, whose moment the copy then shows.

use std::collections::BTreeSet;
use std::ops::Bound;

use redb::{Database, ReadOnlyTable, ReadableDatabase as _, ReadableTable as _};

use super::error::Fault;
use super::table::JOBS;
use crate::storage::Change;

/// A chunk delays the store's other operations. It ends once it has so many entries or bytes.
const CHUNK_ENTRIES: usize = 1024;
const CHUNK_BYTES: usize = 1 << 20;

/// The limit on the memory of a set of changed keys, and what each costs beyond its length.
const MAX_KEY_BYTES: usize = 128 << 20;
const KEY_OVERHEAD: usize = 64;

/// How much a snapshot may make the file grow before it is replaced.
const MAX_GROWTH: u64 = 256 << 20;

/// How many snapshots may start with no fewer keys to copy than the one before.
const MAX_SETBACKS: u32 = 8;

#[derive(Debug)]
pub(super) struct Snapshot {
    table: ReadOnlyTable<&'static [u8], &'static [u8]>,
    /// The count of written bytes when it was taken.
    since: u64,
}

impl Snapshot {
    pub(super) const fn is_expired(&self, written: u64) -> bool {
        written - self.since > MAX_GROWTH
    }
}

#[derive(Debug)]
pub(super) struct Export {
    /// Where the scan continues. `None` once it is complete.
    cursor: Option<Bound<Vec<u8>>>,
    /// Where it ends. A busy hub adds higher keys faster than the scan advances, and those count as changed anyway.
    last: Option<Vec<u8>>,
    /// The keys to read from the snapshot.
    pending: BTreeSet<Vec<u8>>,
    /// The keys that have changed since the start, or since the snapshot if there has been one.
    changed: BTreeSet<Vec<u8>>,
    changed_bytes: usize,
    previous_backlog: usize,
    setbacks: u32,
}

impl Export {
    pub(super) const fn new() -> Self {
        Self {
            cursor: Some(Bound::Unbounded),
            last: None,
            pending: BTreeSet::new(),
            changed: BTreeSet::new(),
            changed_bytes: 0,
            previous_backlog: usize::MAX,
            setbacks: 0,
        }
    }

    /// Call it for each write, whether or not it succeeds.
    pub(super) fn observe(&mut self, changes: &[Change]) {
        for (key, _) in changes {
            if self.changed_bytes <= MAX_KEY_BYTES && self.changed.insert(key.clone()) {
                self.changed_bytes += key.len() + KEY_OVERHEAD;
            }
        }
    }

    /// Returns whether the chunks so far add up to the store's contents at one moment.
    pub(super) fn is_complete(&self) -> bool {
        self.previous_backlog != usize::MAX && self.pending.is_empty()
    }

    /// Returns the next changes to apply to the copy. The caller may drop `snapshot` between calls.
    pub(super) fn next_chunk(
        &mut self,
        database: &Database,
        snapshot: &mut Option<Snapshot>,
        written: u64,
    ) -> Result<Vec<Change>, Fault> {
        if let Some(cursor) = self.cursor.take() {
            return self.scan(database, cursor);
        }
        let snapshot = match snapshot {
            Some(snapshot) => snapshot,
            None => snapshot.insert(self.take_snapshot(database, written)?),
        };
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while chunk.len() < CHUNK_ENTRIES
            && bytes < CHUNK_BYTES
            && let Some(key) = self.pending.pop_first()
        {
            let value = snapshot.table.get(key.as_slice())?;
            let value = value.map(|value| value.value().to_vec());
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            chunk.push((key, value));
        }
        Ok(chunk)
    }

    /// Returns whether the store changes too fast for the export to complete.
    pub(super) const fn is_overtaken(&self) -> bool {
        self.changed_bytes > MAX_KEY_BYTES || self.setbacks > MAX_SETBACKS
    }

    fn scan(&mut self, database: &Database, cursor: Bound<Vec<u8>>) -> Result<Vec<Change>, Fault> {
        let table = database.begin_read()?.open_table(JOBS)?;
        if self.last.is_none() {
            self.last = table.last()?.map(|(key, _)| key.value().to_vec());
        }
        let last = self.last.as_deref().unwrap_or_default();
        let range = (cursor.as_ref().map(Vec::as_slice), Bound::Included(last));
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        for (count, entry) in (1..).zip(table.range(range)?) {
            let (key, value) = entry?;
            let (key, value) = (key.value(), value.value());
            if !self.changed.contains(key) {
                chunk.push((key.to_vec(), Some(value.to_vec())));
            }
            bytes += key.len() + value.len();
            if count == CHUNK_ENTRIES || bytes >= CHUNK_BYTES {
                self.cursor = Some(Bound::Excluded(key.to_vec()));
                break;
            }
        }
        Ok(chunk)
    }

    fn take_snapshot(&mut self, database: &Database, since: u64) -> Result<Snapshot, Fault> {
        let table = database.begin_read()?.open_table(JOBS)?;
        self.pending.append(&mut self.changed);
        self.changed_bytes = 0;
        self.setbacks += u32::from(self.pending.len() >= self.previous_backlog);
        self.previous_backlog = self.pending.len();
        Ok(Snapshot { table, since })
    }
}
