//! The store's one table.

use redb::{Database, TableDefinition};

use super::error::Fault;
use crate::storage::Change;

pub(super) const JOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("jobs");

/// redb's default of 1 GiB would mostly duplicate the operating system's cache, in memory that cannot be reclaimed.
pub(super) const CACHE_BYTES: usize = 16 << 20;

pub(super) fn builder() -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

/// Commits the changes, and creates the table if it is missing.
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
