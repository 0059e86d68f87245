use async_trait::async_trait;

/// Whatever a storage has to say.
pub type StorageError = Box<dyn std::error::Error + Send + Sync>;

/// What is stored: keys with their values.
pub type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// One change of what is stored: the value of a key, or that there is none any more.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// Keeps what jobs with a key need after a restart: bytes under keys of bytes. `JobStore` (of the feature `store`) is one in a
/// file; another is two functions over any database.
#[async_trait]
pub trait JobStorage: Send + Sync + 'static {
    /// Everything that is stored, in any order.
    ///
    /// # Errors
    ///
    /// If it cannot be read; the app does not start then.
    async fn load(&self) -> Result<Entries, StorageError>;

    /// Makes changes, in their order, all or none. Completes when they would survive a power cut. The next call comes
    /// when this one has completed, with all that has come up meanwhile.
    ///
    /// # Errors
    ///
    /// If nothing was changed. Whoever waits for it is told.
    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError>;
}
