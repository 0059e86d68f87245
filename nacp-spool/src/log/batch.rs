//! What a read returns.

use super::load::Load;
use super::place::Place;
use crate::error::StorageError;
use crate::owner::Owner;
use crate::record::Record;

/// A record that has been read from a queue.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) place: Place,
    /// Its bytes, as the caps count them.
    pub(crate) len: u32,
    pub(crate) owner: Owner,
    pub(crate) record: Record,
}

impl Entry {
    pub(super) fn new(place: Place, frame_len: u32, owner: Owner, record: Record) -> Self {
        let len = frame_len.saturating_sub(record.error_len());
        Self {
            place,
            len,
            owner,
            record,
        }
    }
}

/// The result of a read.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) entries: Vec<Entry>,
    /// Where the next read continues.
    pub(crate) next: Place,
    /// The error of a page whose records were passed over. They remain in the queue.
    pub(crate) unreadable: Option<StorageError>,
    room: Load,
}

impl Batch {
    pub(super) const fn new(next: Place, room: Load) -> Self {
        Self {
            entries: Vec::new(),
            next,
            unreadable: None,
            room,
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.room.records == 0 || self.room.bytes == 0
    }

    pub(super) fn push(&mut self, entry: Entry) {
        let bytes = entry.len.into();
        self.room = self.room - Load { records: 1, bytes };
        self.entries.push(entry);
    }
}
