use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use redb::{Database, ReadableTable as _, StorageBackend as _, TableDefinition};

use super::disk::Disk;
use super::error::Fault;
use super::header::{Commit, Header};
use super::verify::latest_commit;
use crate::storage::{Change, Entries};

pub(super) const JOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("jobs");

/// redb's default of 1 GiB would mostly duplicate the operating system's cache, in memory that cannot be reclaimed.
const CACHE_BYTES: usize = 16 << 20;

/// A redb database that recovers from failed operations. All methods block.
#[derive(Debug)]
pub(super) struct Engine {
    disk: Disk,
    /// `None` after a failure, because redb refuses all further work until it is reopened.
    database: Option<Database>,
    /// The commit to return to, while a failed write has not been rolled back.
    rollback: Option<Commit>,
}

impl Engine {
    /// Writes an empty store to an empty disk.
    pub(super) fn format(disk: Disk) -> Result<(), Fault> {
        let database = Database::builder()
            .create_with_file_format_v3(true)
            .create_with_backend(disk)?;
        apply(&database, &[])
    }

    /// Verifies and opens a store, and upgrades it to format 3.
    pub(super) fn open(disk: Disk) -> Result<Self, Fault> {
        contain_panic(|| {
            let mut database = recover(&disk)?;
            // Another program's database must not be upgraded.
            database.begin_read()?.open_table(JOBS)?;
            database.upgrade()?;
            Ok(Self {
                rollback: None,
                database: Some(database),
                disk,
            })
        })
    }

    pub(super) fn load(&mut self) -> Result<Entries, Fault> {
        self.run(|_, database| read_all(database))
    }

    pub(super) fn get(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.run(|_, database| {
            let table = database.begin_read()?.open_table(JOBS)?;
            keys.iter()
                .map(|key| {
                    Ok(table
                        .get(key.as_slice())?
                        .map(|value| value.value().to_vec()))
                })
                .collect()
        })
    }

    pub(super) fn scan(&mut self, range: Range<&[u8]>, limit: usize) -> Result<Entries, Fault> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        self.run(|_, database| {
            let table = database.begin_read()?.open_table(JOBS)?;
            collect(table.range(range)?, limit)
        })
    }

    pub(super) fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        self.run(|this, database| {
            let previous = Header::read(&this.disk)?.primary();
            let result = apply(database, changes);
            // After an I/O error redb writes nothing more, so the previous commit stays intact. In every other case it may
            // reuse that commit's pages, even while closing.
            if matches!(result, Err(Fault::Io(_))) {
                this.rollback = Some(previous);
                // In case the process exits now. If this fails, the next operation repeats it.
                let _ = this.roll_back();
            }
            result
        })?;
        // The batch is durable with or without the seal.
        let _ = Header::read(&self.disk).and_then(|header| header.seal(&self.disk));
        Ok(())
    }

    /// Runs `operation`, reopening the database first if the last one failed.
    fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut Self, &Database) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        contain_panic(|| {
            let database = match self.database.take() {
                Some(database) => database,
                None => self.roll_back().and_then(|()| recover(&self.disk))?,
            };
            let value = operation(self, &database)?;
            self.database = Some(database);
            Ok(value)
        })
    }

    /// Discards a failed commit. After a failed `fsync` it can look intact in the page cache and yet never reach the disk.
    fn roll_back(&mut self) -> Result<(), Fault> {
        if let Some(commit) = &self.rollback {
            Header::read(&self.disk)?.pinned(commit).seal(&self.disk)?;
            self.disk.sync_data(false)?;
            self.rollback = None;
        }
        Ok(())
    }
}

fn recover(disk: &Disk) -> Result<Database, Fault> {
    let commit = latest_commit(disk)?;
    // The previous process may have been killed before it synced this commit.
    disk.sync_data(false)?;
    Header::read(disk)?.pinned(&commit).seal(disk)?;
    Ok(Database::builder()
        .set_cache_size(CACHE_BYTES)
        .create_with_backend(disk.clone())?)
}

pub(super) fn read_all(database: &Database) -> Result<Entries, Fault> {
    let table = database.begin_read()?.open_table(JOBS)?;
    collect(table.iter()?, usize::MAX)
}

fn collect(
    range: redb::Range<'_, &'static [u8], &'static [u8]>,
    limit: usize,
) -> Result<Entries, Fault> {
    let mut entries = Vec::new();
    for entry in range.take(limit) {
        let (key, value) = entry?;
        entries.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok(entries)
}

pub(super) fn apply(database: &Database, changes: &[Change]) -> Result<(), Fault> {
    let transaction = database.begin_write()?;
    let mut table = transaction.open_table(JOBS)?;
    for (key, value) in changes {
        match value {
            Some(value) => table.insert(key.as_slice(), value.as_slice())?,
            None => table.remove(key.as_slice())?,
        };
    }
    drop(table);
    Ok(transaction.commit()?)
}

/// The detail of a fault that redb reported by panicking.
pub(super) const PANICKED: &str = "redb found an inconsistency";

/// redb panics on damage that verification cannot see, such as damage to a file that is already open.
fn contain_panic<T>(operation: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(operation))
        .unwrap_or_else(|_| Err(Fault::Damaged(PANICKED.into())))
}
