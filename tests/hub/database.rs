//! A hub storage in memory that outlives its hubs, and fails on demand.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use nacp::store::{Change, Entries, HubStorage, JobStorage, StorageError, WriteError};
use tokio::sync::watch;

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Mode {
    #[default]
    Healthy,
    /// Writes take 10 ms.
    Slow,
    /// Writes wait.
    Stalled,
    /// Reads and writes fail.
    Down,
    /// Only reads fail.
    Unreadable,
    /// Writes are committed, and then fail.
    LosesReplies,
    /// A write with a value of more than 4 KiB fails.
    NearlyFull,
    /// A write fails if its values, added to the entries from before it, exceed so many bytes.
    Holds(usize),
}

#[derive(Clone, Default)]
pub(crate) struct Database {
    entries: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>,
    mode: watch::Sender<Mode>,
    epoch: watch::Sender<u32>,
    bytes_read: Arc<AtomicUsize>,
    bytes_written: Arc<AtomicUsize>,
    commits: Arc<AtomicUsize>,
}

impl Database {
    pub(crate) fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    /// Returns a handle that becomes active at the next [`take_over`](Self::take_over).
    pub(crate) fn standby(&self) -> Handle {
        Handle {
            database: self.clone(),
            epoch: *self.epoch.borrow() + 1,
        }
    }

    pub(crate) fn take_over(&self) {
        self.epoch.send_modify(|epoch| *epoch += 1);
    }

    pub(crate) fn open(&self) -> Handle {
        let handle = self.standby();
        self.take_over();
        handle
    }

    /// Returns a function that puts the present entries back, unnoticed by the storage.
    pub(crate) fn back_up(&self) -> impl FnOnce() + use<> {
        let (entries, copy) = (self.entries.clone(), self.entries.lock().unwrap().clone());
        move || *entries.lock().unwrap() = copy
    }

    pub(crate) fn remove(&self, key: &[u8]) {
        self.entries.lock().unwrap().remove(key).unwrap();
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.entries.lock().unwrap().get(key).cloned()
    }

    /// Returns the keys that start with `prefix`, in order.
    pub(crate) fn keys(&self, prefix: &[u8]) -> Vec<Vec<u8>> {
        let entries = self.entries.lock().unwrap();
        entries
            .keys()
            .filter(|key| key.starts_with(prefix))
            .cloned()
            .collect()
    }

    pub(crate) fn damage(&self, key: &[u8]) {
        self.entries.lock().unwrap().get_mut(key).unwrap().pop();
    }

    /// Returns the size of all values that hubs have read by key.
    pub(crate) fn bytes_read(&self) -> usize {
        self.bytes_read.load(Ordering::SeqCst)
    }

    /// Returns the size of all values that hubs have committed.
    pub(crate) fn bytes_written(&self) -> usize {
        self.bytes_written.load(Ordering::SeqCst)
    }

    pub(crate) fn commits(&self) -> usize {
        self.commits.load(Ordering::SeqCst)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.entries
            .lock()
            .unwrap()
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum()
    }
}

pub(crate) struct Handle {
    database: Database,
    epoch: u32,
}

type Guard<'a> = MutexGuard<'a, BTreeMap<Vec<u8>, Vec<u8>>>;

impl Handle {
    fn entries(&self) -> Result<Guard<'_>, StorageError> {
        if *self.database.epoch.borrow() != self.epoch {
            return Err(WriteError::Fenced.into());
        }
        if *self.database.mode.borrow() == Mode::Down {
            return Err("the database is down".into());
        }
        Ok(self.database.entries.lock().unwrap())
    }
}

#[async_trait]
impl JobStorage for Handle {
    async fn load(&self) -> Result<Entries, StorageError> {
        Err("a hub must not load everything".into())
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        let mode = *self
            .database
            .mode
            .subscribe()
            .wait_for(|mode| *mode != Mode::Stalled)
            .await?;
        if mode == Mode::Slow {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        let added = changes.iter().flat_map(|(_, value)| value).map(Vec::len);
        if matches!(mode, Mode::Holds(bytes) if self.database.bytes() + added.sum::<usize>() > bytes)
        {
            return Err("disk full".into());
        }
        let mut entries = self.entries()?;
        let mut values = changes.iter().flat_map(|(_, value)| value);
        if mode == Mode::NearlyFull && values.any(|value| value.len() > 4096) {
            return Err("disk full".into());
        }
        self.database.commits.fetch_add(1, Ordering::SeqCst);
        for (key, value) in changes {
            let bytes = value.as_ref().map_or(0, Vec::len);
            self.database
                .bytes_written
                .fetch_add(bytes, Ordering::SeqCst);
            match value {
                Some(value) => entries.insert(key, value),
                None => entries.remove(&key),
            };
        }
        if mode == Mode::LosesReplies {
            return Err(WriteError::OutcomeUnknown.into());
        }
        Ok(())
    }
}

#[async_trait]
impl HubStorage for Handle {
    fn is_shared(&self) -> bool {
        true
    }

    async fn acquire(&self) -> Result<(), StorageError> {
        self.database
            .epoch
            .subscribe()
            .wait_for(|epoch| *epoch == self.epoch)
            .await?;
        Ok(())
    }

    async fn fenced(&self) {
        self.database
            .epoch
            .subscribe()
            .wait_for(|epoch| *epoch > self.epoch)
            .await
            .unwrap();
    }

    async fn check(&self) -> Result<(), StorageError> {
        self.entries().map(drop)
    }

    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        if *self.database.mode.borrow() == Mode::Unreadable {
            return Err("a read has failed".into());
        }
        let entries = self.entries()?;
        let values: Vec<_> = keys.iter().map(|key| entries.get(key).cloned()).collect();
        let bytes = values.iter().flatten().map(Vec::len).sum();
        self.database.bytes_read.fetch_add(bytes, Ordering::SeqCst);
        Ok(values)
    }

    async fn peek_page(
        &self,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, StorageError> {
        let (database, epoch) = (self.database.clone(), *self.database.epoch.borrow());
        let active = Self { database, epoch };
        active.scan(range, limit).await
    }

    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError> {
        let entries = self.entries()?;
        let found = entries
            .iter()
            .filter(|(key, _)| range.contains(*key))
            .take(limit);
        Ok(found
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }
}
