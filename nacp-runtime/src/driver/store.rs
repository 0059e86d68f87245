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
}

/// Turns a panic of a user's storage into an error.
pub(crate) async fn guarded<T>(
    operation: impl Future<Output = Result<T, StorageError>>,
) -> Result<T, StorageError> {
    AssertUnwindSafe(operation)
        .catch_unwind()
        .await
        .unwrap_or_else(|_| Err("the storage panicked".into()))
}

pub(crate) fn to_bytes(changes: Vec<Change>) -> Vec<nacp_store::Change> {
    changes
        .into_iter()
        .map(|(key, value)| (key, value.map(|value| value.as_cbor().to_vec())))
        .collect()
}

/// The task outlives the node, because interrupted handlers may still write a checkpoint.
pub(super) fn spawn_write(owner: &Arc<Driver>, changes: Vec<Change>) {
    let driver = Arc::clone(owner);
    owner.scheduler.spawn_boxed(async move {
        let mut written = guarded(store(&driver, changes)).await;
        while written.is_ok()
            && let Some(changes) = next_write(&driver)
        {
            // The first poll starts the write, which then overlaps the work that the last commit releases.
            let report = async { handle_written(&driver, Ok(())) };
            (written, ()) = join(guarded(store(&driver, changes)), report).await;
        }
        handle_written(&driver, written);
    });
}

fn handle_written(driver: &Arc<Driver>, written: Result<(), StorageError>) {
    let error = written.err().map(|error| error.to_string());
    let result = error.as_deref().map_or(Ok(()), Err);
    driver.drive(|state, now| state.endpoint.handle_written(now, result));
}

async fn store(driver: &Driver, changes: Vec<Change>) -> Result<(), StorageError> {
    let storage = driver.held.lock().storage.clone();
    let storage = storage.ok_or("no storage is configured, or the app has terminated")?;
    storage.write(to_bytes(changes)).await
}

fn next_write(driver: &Driver) -> Option<Vec<Change>> {
    driver.lock().endpoint.next_write()
}
