//! The job store's reads and writes.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use nacp_jobs::Change;
use nacp_store::Entries;

use super::Driver;

impl Driver {
    /// Resumes the jobs loaded from [`Options::storage`](crate::Options::storage). Call it once, before any connection.
    pub fn restore(self: &Arc<Self>, entries: Entries) {
        self.drive(|state, now| state.endpoint.restore(now, entries));
    }

    /// The task outlives the node, because interrupted handlers may still write a checkpoint.
    pub(super) fn spawn_write(self: &Arc<Self>, changes: Vec<Change>) {
        let driver = Arc::clone(self);
        self.runtime.spawn(async move {
            let written = AssertUnwindSafe(driver.store(changes)).catch_unwind().await;
            let error = written
                .unwrap_or_else(|_| Err("the storage panicked".to_owned()))
                .err();
            driver.drive(|state, now| {
                state
                    .endpoint
                    .handle_written(now, error.as_deref().map_or(Ok(()), Err))
            });
        });
    }

    async fn store(&self, changes: Vec<Change>) -> Result<(), String> {
        let storage = self
            .options
            .storage
            .as_ref()
            .ok_or("no storage is configured")?;
        let changes = changes
            .into_iter()
            .map(|(key, value)| (key, value.map(|value| value.as_cbor().to_vec())));
        storage
            .write(changes.collect())
            .await
            .map_err(|error| error.to_string())
    }
}
