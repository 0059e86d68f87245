use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use redb::{Database, DatabaseError, ReadableTable as _, TableDefinition};
use thiserror::Error;
use tokio::task::spawn_blocking;

use crate::{Change, Entries, JobStorage, StorageError};

const JOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("jobs");

/// Jobs in one file, which belongs to one process at a time.
///
/// A job costs two writes, one before it begins and one for its result, and each waits for the disk once. A job that is
/// through at once took 2.7 ms so, of which two `fsync` were 1.3 ms, and 0.13 ms without a store
/// (`cargo bench -p nacp --bench end_to_end -- jobs`). Jobs that run side by side share their writes.
#[derive(Debug, Clone)]
pub struct JobStore(Arc<Database>);

/// Why the file of a [`JobStore`] was not opened.
#[derive(Debug, Clone, Error)]
#[error("cannot open the jobs in {}: {why}", path.display())]
#[non_exhaustive]
pub struct OpenError {
    /// The file.
    pub path: PathBuf,
    /// What is wrong.
    pub why: String,
}

impl JobStore {
    /// Opens the file, or makes it.
    ///
    /// # Errors
    ///
    /// If it is none of ours, cannot be read or made, or another process has it open.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        Self::open_or_make(path).map_err(|error| OpenError {
            path: path.to_owned(),
            why: error.to_string(),
        })
    }

    fn open_or_make(path: &Path) -> Result<Self, StorageError> {
        if !fs::metadata(path).is_ok_and(|file| file.len() > 0) {
            Self::make(path)?;
        }
        Ok(Self(Arc::new(Database::open(path)?)))
    }

    /// Makes the file under another name first: half of one, of a process that was killed, could never be opened again.
    fn make(path: &Path) -> Result<(), StorageError> {
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(".new");
        let made = match Database::create(&unfinished) {
            Err(DatabaseError::Storage(_)) => {
                fs::remove_file(&unfinished)?;
                Database::create(&unfinished)?
            }
            made => made?,
        };
        let making = made.begin_write()?;
        making.open_table(JOBS)?;
        making.commit()?;
        drop(made);
        fs::rename(&unfinished, path)?;
        // Elsewhere a folder cannot be opened.
        #[cfg(unix)]
        if let Some(folder) = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty())
        {
            fs::File::open(folder)?.sync_all()?;
        }
        Ok(())
    }

    fn read_all(&self) -> Result<Entries, StorageError> {
        let reading = self.0.begin_read()?;
        let table = reading.open_table(JOBS)?;
        let mut all = Vec::new();
        for entry in table.iter()? {
            let (key, value) = entry?;
            all.push((key.value().to_vec(), value.value().to_vec()));
        }
        Ok(all)
    }

    fn apply(&self, changes: &[Change]) -> Result<(), StorageError> {
        let writing = self.0.begin_write()?;
        let mut table = writing.open_table(JOBS)?;
        for (key, value) in changes {
            match value {
                Some(value) => table.insert(key.as_slice(), value.as_slice())?,
                None => table.remove(key.as_slice())?,
            };
        }
        drop(table);
        writing.commit()?;
        Ok(())
    }
}

#[async_trait]
impl JobStorage for JobStore {
    async fn load(&self) -> Result<Entries, StorageError> {
        let store = self.clone();
        spawn_blocking(move || store.read_all()).await?
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        let store = self.clone();
        spawn_blocking(move || store.apply(&changes)).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_whose_making_was_cut_short_is_made_anew() {
        let folder = std::env::temp_dir().join(format!("nacp-store-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("jobs.new"), [0; 4096]).unwrap();
        let store = JobStore::open(folder.join("jobs")).unwrap();
        store.apply(&[(vec![1], Some(vec![2]))]).unwrap();
        drop(store);
        let store = JobStore::open(folder.join("jobs")).unwrap();
        assert_eq!(store.read_all().unwrap(), [(vec![1], vec![2])]);
        assert!(!folder.join("jobs.new").exists());
        fs::remove_dir_all(&folder).unwrap();
    }
}
