use std::ops::Range;

use async_trait::async_trait;
use thiserror::Error;

/// An error from a storage backend.
pub type StorageError = Box<dyn std::error::Error + Send + Sync>;

/// Stored keys and their values.
pub type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// A key and its new value. `None` deletes the key.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// A durable map from byte keys to byte values, in which a worker persists its keyed jobs.
///
/// `JobStore` implements it with a file. Test other implementations with [`conformance`](crate::conformance).
#[async_trait]
pub trait JobStorage: Send + Sync + 'static {
    /// Returns every entry, in any order.
    ///
    /// # Errors
    ///
    /// Fails if the entries cannot be read, which prevents the app from starting.
    async fn load(&self) -> Result<Entries, StorageError>;

    /// Applies the changes atomically and in order, and completes once they would survive a power failure.
    ///
    /// Calls do not overlap: changes made during one call form the next batch.
    ///
    /// # Errors
    ///
    /// Fails if the batch was not committed, or with [`WriteError::OutcomeUnknown`] if it may have been. It must not be
    /// applied in part, and later calls must succeed once the cause is gone.
    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError>;
}

/// The storage of a hub, which reads jobs on demand and may share the storage with standby hubs.
///
/// Reads may overlap each other and a write. A read sees every write that succeeded before it began, and all or none of a
/// write that it overlaps.
///
/// After a failed write, the hub writes a batch that covers the same keys. A write that failed or was cancelled must
/// therefore never take effect after a later one.
///
/// A storage that is full should still accept a write that deletes entries and stores no value of over 64 bytes. That is how a
/// hub makes room.
#[async_trait]
pub trait HubStorage: JobStorage {
    /// Waits as a standby until this handle is the only writer. The hub calls it before it reads or writes.
    ///
    /// The default completes at once, which suits a storage that only one process can open.
    ///
    /// # Errors
    ///
    /// Fails if waiting cannot help, for example because the storage has an unsupported version.
    async fn acquire(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Completes once another hub has taken over, or must be assumed to have, or the storage has lost a write that it
    /// confirmed, even if this handle is idle. Reads and writes then fail with [`WriteError::Fenced`].
    ///
    /// The default never completes. Implementations must be cancel safe.
    async fn fenced(&self) {
        std::future::pending().await
    }

    /// Returns whether hubs on several machines can be given this storage, as with a database. It then records the name of its
    /// hub, and a hub with another name refuses it. The default is `false`.
    fn is_shared(&self) -> bool {
        false
    }

    /// Reports whether the storage can be reached and would accept a write, without changing it.
    ///
    /// A hub calls it every few seconds, also as a standby, so that an outage shows while nothing is written. It may overlap
    /// any other call. The default succeeds. Implementations must be cancel safe.
    ///
    /// # Errors
    ///
    /// Fails with the reason why the storage is unavailable.
    async fn check(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Returns the first entry in `range` without [acquiring](Self::acquire) the storage or disturbing its writer.
    ///
    /// With it, a standby learns at its start that a [shared](Self::is_shared) storage would refuse it. It may overlap any other
    /// call. The default finds nothing, which defers the refusal to the takeover. Implementations must be cancel safe.
    ///
    /// # Errors
    ///
    /// As for [`get`](Self::get).
    async fn peek(
        &self,
        _range: Range<Vec<u8>>,
    ) -> Result<Option<(Vec<u8>, Vec<u8>)>, StorageError> {
        Ok(None)
    }

    /// As [`peek`](Self::peek), for up to `limit` entries in ascending order. Only an empty page means that the range has no more.
    ///
    /// With it, a whole store is checked without a hub. The default calls `peek` once.
    ///
    /// # Errors
    ///
    /// As for [`get`](Self::get).
    async fn peek_page(
        &self,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, StorageError> {
        Ok(self.peek(range).await?.into_iter().take(limit).collect())
    }

    /// Returns the value of each key, in the order of `keys`.
    ///
    /// # Errors
    ///
    /// Fails if the values cannot be read. Later calls must succeed once the cause is gone.
    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError>;

    /// Returns the first `limit` entries in `range`, in ascending byte order. Fewer entries mean that the range has no more.
    ///
    /// # Errors
    ///
    /// As for [`get`](Self::get).
    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError>;
}

/// A write failure that needs special handling. Find it with `downcast_ref` on a [`StorageError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WriteError {
    /// Another writer has taken over the storage, or it went back in time. Retrying cannot succeed. The batch may have been
    /// committed before the takeover.
    #[error("another hub has taken over the store, or it has gone back in time")]
    Fenced,
    /// The batch may or may not be committed, because the reply was lost. It cannot take effect after a later write.
    #[error("the store did not confirm the write, which may or may not be committed")]
    OutcomeUnknown,
}
