//! How much a spool holds.

use std::sync::Arc;

use crate::log::{Losses, Store};
use crate::record::Destination;

/// The depth of a spool, and what it has lost. Bytes are those of the stored records, as the caps count them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The records that wait or are in flight.
    pub records: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The dead letters.
    pub dead_letters: u64,
    /// Their bytes.
    pub dead_letter_bytes: u64,
    /// The records and dead letters that have been evicted since the spool was created.
    pub evicted: u64,
    /// The records and dead letters that have been found damaged since the spool was created.
    pub damaged: u64,
    /// The destinations that have records or dead letters.
    pub destinations: Vec<DestinationStatus>,
}

/// One destination's part of a [`Status`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DestinationStatus {
    /// Where the records go.
    pub destination: Destination,
    /// The records that wait or are in flight.
    pub records: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The dead letters.
    pub dead_letters: u64,
    /// Their bytes.
    pub dead_letter_bytes: u64,
    /// The error of the last attempt that ended, unless that succeeded. A [`Snapshot`](crate::Snapshot) has none.
    pub last_error: Option<Arc<str>>,
}

impl Status {
    pub(crate) fn new(losses: Losses) -> Self {
        Self {
            evicted: losses.evicted,
            damaged: losses.damaged,
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, to: &Destination, store: &Store, last_error: Option<&Arc<str>>) {
        let (calls, dead) = (store.calls.load(), store.dead.load());
        self.records += calls.records;
        self.bytes += calls.bytes;
        self.dead_letters += dead.records;
        self.dead_letter_bytes += dead.bytes;
        if store.load().records > 0 {
            self.destinations.push(DestinationStatus {
                destination: to.clone(),
                records: calls.records,
                bytes: calls.bytes,
                dead_letters: dead.records,
                dead_letter_bytes: dead.bytes,
                last_error: last_error.cloned(),
            });
        }
    }
}
