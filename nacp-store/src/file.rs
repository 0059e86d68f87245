//! The redb backend.

mod backup;
mod disk;
mod engine;
mod error;
mod export;
#[cfg(feature = "upgrade")]
mod format_2;
mod header;
mod locked;
mod open;
mod overlay;
mod read_ahead;
mod reserve;
mod space;
mod table;
#[cfg(test)]
mod tests;
mod verify;
mod watch;

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use tokio::sync::{Mutex, oneshot};
use tokio::task::spawn_blocking;

use self::engine::Engine;
use self::error::{AccessError, BackupError, Fault};
pub use self::error::{OpenError, OpenErrorKind};
use self::locked::LockedFile;
use crate::storage::{Change, Entries, HubStorage, JobStorage, StorageError};

/// A [`JobStorage`] and [`HubStorage`] in one redb file, which stays locked until the last clone is dropped.
///
/// Each batch costs one `fsync`, on tokio's blocking pool. A job needs two batches, one before it starts and one for its
/// result; concurrent jobs share them. Operations run one at a time, in order. The page cache takes at most 16 MiB.
///
/// A failed write is rolled back, and the next call reopens the database without releasing the lock. If the process exits
/// while the disk also refuses the rollback, the next process may find the whole batch applied.
///
/// If another program overwrites the open file, all further calls fail and the file is left as it is.
/// [`HubStorage::check`] reports this, and also a file that has been deleted or replaced, after which writes fail.
///
/// # Cancel safety
///
/// A write that has started runs to completion even if its future is dropped.
#[derive(Debug, Clone)]
pub struct JobStore {
    path: Arc<Path>,
    engine: Arc<Mutex<Engine>>,
    /// `None` on a simulated disk, and if it is read-only.
    file: Option<Arc<LockedFile>>,
    /// Whether the last check has not found the file at its path.
    is_unlinked: Arc<AtomicBool>,
    is_read_only: bool,
    /// Held for the duration of a backup.
    backup: Arc<Mutex<()>>,
}

impl JobStore {
    /// Opens the store, or creates it with mode 0600 if the file is missing or empty. Symbolic links are followed.
    ///
    /// Blocks while it verifies the checksums of all stored data, and while it compacts a file that is mostly unused. With the
    /// feature `upgrade`, a file of nacp 0.2.0 is converted and restricted to mode 0600. The process can be killed at any point without
    /// losing data.
    ///
    /// # Errors
    ///
    /// See [`OpenErrorKind`]. A file that fails verification is not modified.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let (engine, file) = open::open(path).map_err(|fault| OpenError::new(path, &fault))?;
        Ok(Self::new(path, engine, Some(file)))
    }

    /// Checks that [`open`](Self::open) would accept an existing file, without changing it.
    ///
    /// Blocks, and locks the file, while it verifies the checksums of all stored data.
    ///
    /// # Errors
    ///
    /// Fails as `open` would, and if the file is missing.
    pub fn verify(path: impl AsRef<Path>) -> Result<(), OpenError> {
        let path = path.as_ref();
        open::verify(path).map_err(|fault| OpenError::new(path, &fault))
    }

    /// As [`verify`](Self::verify), and returns a store whose writes fail. The file stays locked and unchanged.
    ///
    /// # Errors
    ///
    /// As `verify`, so the file must be writable.
    pub fn inspect(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let engine = open::open_read_only(path).map_err(|fault| OpenError::new(path, &fault))?;
        Ok(Self {
            is_read_only: true,
            ..Self::new(path, engine, None)
        })
    }

    /// Writes a copy of the store to `path`, with mode 0600, while other calls continue. To restore it, copy it back.
    ///
    /// The copy shows one moment between the call and its completion. It is built as `PATH.partial`, synced, and renamed, so
    /// `path` always holds a whole backup. Symbolic links are followed. Backups of one store run one at a time.
    ///
    /// It needs about 32 MiB of memory, a few copies of the largest value, and the keys that change meanwhile.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error; if `path` is an open store, such as this one, or a file that is neither empty nor a store; and if
    /// the store changes too fast for the copy to catch up, or by more than about 1.7 million keys. The previous backup is
    /// then intact, unless only the final sync of its directory failed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future abandons the backup, unless it is nearly complete.
    pub async fn backup(&self, path: impl AsRef<Path>) -> Result<(), StorageError> {
        let (store, backup) = (self.path.clone(), path.as_ref().to_owned());
        let (engine, permit) = (self.engine.clone(), self.backup.clone().lock_owned().await);
        let (caller, _waiting) = oneshot::channel::<()>();
        let task = unblock(move || {
            let result = backup::write(&backup, || {
                if caller.is_closed() {
                    return Err(Fault::Io(io::ErrorKind::Interrupted.into()));
                }
                engine.blocking_lock().export()
            });
            engine.blocking_lock().end_export();
            drop(permit);
            result.map_err(|fault| BackupError {
                store,
                backup,
                fault,
            })
        });
        Ok(task.await??)
    }

    fn new(path: &Path, engine: Engine, file: Option<Arc<LockedFile>>) -> Self {
        Self {
            path: path.into(),
            engine: Arc::new(Mutex::new(engine)),
            file,
            is_unlinked: Arc::default(),
            is_read_only: false,
            backup: Arc::default(),
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Engine) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, StorageError> {
        let (path, engine) = (self.path.clone(), self.engine.clone());
        // Locking before spawning keeps a cancelled write from running after a later one.
        let mut engine = engine.lock_owned().await;
        let task = unblock(move || operation(&mut engine));
        Ok(task.await?.map_err(|fault| AccessError { path, fault })?)
    }
}

/// Runs `work` in tokio's blocking pool or, for a caller outside tokio, on a new thread.
async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StorageError> {
    if tokio::runtime::Handle::try_current().is_ok() {
        return Ok(spawn_blocking(work).await?);
    }
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(work())))?;
    Ok(result.await.map_err(|_| "the store's thread panicked")?)
}

#[async_trait]
impl JobStorage for JobStore {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.run(Engine::load).await
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        if self.is_read_only {
            return Err("the store was opened only for inspection".into());
        }
        let is_unlinked = self.is_unlinked.clone();
        self.run(move |engine| {
            // A restart would not find this write.
            if is_unlinked.load(Ordering::Relaxed) {
                return Err(Fault::Unlinked);
            }
            engine.write(&changes)
        })
        .await
    }
}

#[async_trait]
impl HubStorage for JobStore {
    async fn check(&self) -> Result<(), StorageError> {
        let (file, is_unlinked) = (self.file.clone(), self.is_unlinked.clone());
        self.run(move |engine| {
            engine.check()?;
            let found = file.map_or(Ok(()), |file| file.check_path());
            is_unlinked.store(matches!(found, Err(Fault::Unlinked)), Ordering::Relaxed);
            found
        })
        .await
    }

    async fn peek_page(
        &self,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, StorageError> {
        self.scan(range, limit).await
    }

    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.run(move |engine| engine.get(&keys)).await
    }

    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError> {
        self.run(move |engine| engine.scan(&range.start[..]..&range.end[..], limit))
            .await
    }
}
