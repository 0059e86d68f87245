//! Storage that lets jobs survive a restart.
//!
//! Give a `JobStore` (feature `store`), which is one file, to a [worker](crate::Builder::jobs) or a [hub](crate::hub). A hub
//! with a standby needs a `PostgresStore` (feature `postgres`). Implement [`JobStorage`] or [`HubStorage`] for another database.

pub use nacp_store::{Change, Entries, HubStorage, JobStorage, StorageError, WriteError};
#[cfg(feature = "postgres")]
pub use nacp_store::{ConnectStoreError, ConnectStoreErrorKind, PostgresStore};
#[cfg(feature = "store")]
pub use nacp_store::{JobStore, OpenError, OpenErrorKind};
