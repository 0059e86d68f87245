//! The job store's reads and writes.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::join;
use nacp_jobs::Change;
use nacp_store::{Entries, StorageError};

use super::Driver;

impl Driver {
    /// Resumes the jobs loaded from [`Options::storage`](crate::Options::storage). Call it once, before any connection.
    pub fn restore(self: &Arc<Self>, entries: Entries) {
        self.drive(|state, now| state.endpoint.restore(now, entries));
    }

    /// The task outlives the node, because interrupted handlers may still write a checkpoint.
    pub(super) fn spawn_write(self: &Arc<Self>, changes: Vec<Change>) {
        let driver = Arc::clone(self);
        self.scheduler.spawn_boxed(async move {
            let mut written = guarded(driver.store(changes)).await;
            while written.is_ok()
                && let Some(changes) = driver.next_write()
            {
                // The first poll starts the write, which then overlaps the work that the last commit releases.
                let report = async { driver.handle_written(Ok(())) };
                (written, ()) = join(guarded(driver.store(changes)), report).await;
            }
            driver.handle_written(written);
        });
    }

    fn next_write(&self) -> Option<Vec<Change>> {
        self.lock().endpoint.next_write()
    }

    fn handle_written(self: &Arc<Self>, written: Result<(), StorageError>) {
        let error = written.err().map(|error| error.to_string());
        let result = error.as_deref().map_or(Ok(()), Err);
        self.drive(|state, now| state.endpoint.handle_written(now, result));
    }

    async fn store(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        let storage = self.held().storage.clone();
        let storage = storage.ok_or("no storage is configured, or the app has terminated")?;
        storage.write(to_bytes(changes)).await
    }
}

/// Turns a panic of a user's storage into an error.
pub(super) async fn guarded<T>(
    operation: impl Future<Output = Result<T, StorageError>>,
) -> Result<T, StorageError> {
    AssertUnwindSafe(operation)
        .catch_unwind()
        .await
        .unwrap_or_else(|_| Err("the storage panicked".into()))
}

pub(super) fn to_bytes(changes: Vec<Change>) -> Vec<nacp_store::Change> {
    changes
        .into_iter()
        .map(|(key, value)| (key, value.map(|value| value.as_cbor().to_vec())))
        .collect()
}
