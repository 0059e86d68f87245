//! The redb backend.

mod disk;
mod engine;
mod error;
mod header;
mod open;
#[cfg(test)]
mod tests;
mod verify;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use self::engine::Engine;
use self::error::{AccessError, Fault};
pub use self::error::{OpenError, OpenErrorKind};
use crate::storage::{Change, Entries, HubStorage, JobStorage, StorageError};

/// A [`JobStorage`] and [`HubStorage`] in one redb file, which stays locked until the last clone is dropped.
///
/// Each batch costs one `fsync`, on tokio's blocking pool. A job needs two batches, one before it starts and one for its
/// result; concurrent jobs share them. Operations run one at a time, in order. The page cache takes at most 16 MiB.
///
/// A failed write is rolled back, and the next call reopens the database without releasing the lock. If the process exits
/// while the disk also refuses the rollback, the next process may find the whole batch applied.
///
/// # Cancel safety
///
/// A write that has started runs to completion even if its future is dropped.
#[derive(Debug, Clone)]
pub struct JobStore {
    path: Arc<Path>,
    engine: Arc<Mutex<Engine>>,
}

impl JobStore {
    /// Opens the store, or creates it with mode 0600 if the file is missing or empty. Symbolic links are followed.
    ///
    /// Blocks while it verifies the checksums of all stored data. A file in redb format 2 is upgraded to format 3 and
    /// restricted to mode 0600. The process can be killed at any point without losing data.
    ///
    /// # Errors
    ///
    /// See [`OpenErrorKind`]. A file that fails verification is not modified.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let engine = open::open(path).map_err(|fault| OpenError::new(path, &fault))?;
        Ok(Self::new(path, engine))
    }

    fn new(path: &Path, engine: Engine) -> Self {
        Self {
            path: path.into(),
            engine: Arc::new(Mutex::new(engine)),
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Engine) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, StorageError> {
        let Self { path, engine } = self.clone();
        // Locking before spawning keeps a cancelled write from running after a later one.
        let mut engine = engine.lock_owned().await;
        let task = spawn_blocking(move || operation(&mut engine));
        Ok(task.await?.map_err(|fault| AccessError { path, fault })?)
    }
}

#[async_trait]
impl JobStorage for JobStore {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.run(Engine::load).await
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        self.run(move |engine| engine.write(&changes)).await
    }
}

#[async_trait]
impl HubStorage for JobStore {
    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.run(move |engine| engine.get(&keys)).await
    }

    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError> {
        self.run(move |engine| engine.scan(&range.start[..]..&range.end[..], limit))
            .await
    }
}
