#![doc = include_str!("../README.md")]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "redb")]
mod file;
mod storage;

#[cfg(feature = "redb")]
pub use file::{JobStore, OpenError};
pub use storage::{Change, Entries, JobStorage, StorageError};
