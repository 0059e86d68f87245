use async_trait::async_trait;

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
    /// Fails if the batch was not committed. It must not be applied in part, and later calls must succeed once the cause
    /// is gone.
    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError>;
}
