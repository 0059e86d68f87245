//! A job storage in memory that outlives its worker, and fails on demand.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use nacp::Payload;
use nacp::store::{Change, Entries, JobStorage, StorageError};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) entries: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(crate) is_full: bool,
    /// A write with a longer value fails.
    pub(crate) max_value: Option<usize>,
    pub(crate) latency: Duration,
    pub(crate) commits: usize,
    pub(crate) failed_writes: Vec<Instant>,
}

#[derive(Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<State>>);

impl Disk {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Edits one field in every stored map that has it, and returns how many did.
    pub(crate) fn edit_field(&self, name: &str, edit: impl Fn(u64) -> u64) -> usize {
        let mut edited = 0;
        for bytes in self.state().entries.values_mut() {
            let mut value: ciborium::Value = ciborium::from_reader(&bytes[..]).unwrap();
            let mut fields = value.as_map_mut().into_iter().flatten();
            if let Some((_, field)) = fields.find(|(key, _)| key.as_text() == Some(name)) {
                *field = edit(Payload::new(field).unwrap().decode().unwrap()).into();
                bytes.clear();
                ciborium::into_writer(&value, bytes).unwrap();
                edited += 1;
            }
        }
        edited
    }
}

/// One process's access to a disk. Nothing is written after its crash.
pub(crate) struct Mount {
    pub(crate) disk: Disk,
    pub(crate) crashed: CancellationToken,
}

#[async_trait]
impl JobStorage for Mount {
    async fn load(&self) -> Result<Entries, StorageError> {
        Ok(self.disk.state().entries.clone().into_iter().collect())
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        let latency = self.disk.state().latency;
        if !latency.is_zero() {
            sleep(latency).await;
        }
        if self.crashed.is_cancelled() {
            return std::future::pending().await;
        }
        let mut state = self.disk.state();
        let longest = changes
            .iter()
            .flat_map(|(_, value)| value)
            .map(Vec::len)
            .max();
        if state.is_full || state.max_value.is_some_and(|max| longest > Some(max)) {
            state.failed_writes.push(Instant::now());
            return Err("disk full".into());
        }
        state.commits += 1;
        for (key, value) in changes {
            match value {
                Some(value) => state.entries.insert(key, value),
                None => state.entries.remove(&key),
            };
        }
        Ok(())
    }
}
