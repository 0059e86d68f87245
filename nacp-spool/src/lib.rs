#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod builder;
mod config;
mod dead_letter;
mod disk;
mod driver;
mod effect;
mod engine;
mod error;
mod lane;
mod log;
mod owner;
mod random;
mod record;
mod schedule;
#[cfg(test)]
mod simulation;
mod snapshot;
mod spool;
mod status;

pub use builder::Builder;
pub use config::Overflow;
pub use dead_letter::DeadLetter;
pub use driver::Warning;
pub use error::{OpenError, OpenErrorKind, SendError, SpoolError, StorageError};
pub use record::{CallId, Destination, ID_HEADER};
pub use snapshot::Snapshot;
pub use spool::{DeadLetters, Spool};
pub use status::{DestinationStatus, Status};
