#![cfg_attr(feature = "redb", doc = include_str!("../README.md"))]
#![cfg_attr(
    not(feature = "redb"),
    doc = "Durable key-value storage for NACP jobs."
)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod conformance;
#[cfg(feature = "redb")]
mod file;
#[cfg(feature = "postgres")]
mod postgres;
mod storage;

#[cfg(feature = "redb")]
pub use file::{JobStore, OpenError, OpenErrorKind};
#[cfg(feature = "postgres")]
pub use postgres::{ConnectStoreError, ConnectStoreErrorKind, PostgresStore};
pub use storage::{Change, Entries, HubStorage, JobStorage, StorageError, WriteError};
