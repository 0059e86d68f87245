//! Dead letters, and reading them a page at a time.

use std::collections::VecDeque;

use nacp::Payload;

use crate::error::StorageError;
use crate::log::{Entry, Load, Place, Span, Store, Volume};
use crate::record::{CallId, Destination};

const PAGE: Load = Load {
    records: 256,
    bytes: 1 << 20,
};

/// A call that no retry can deliver. It stays on disk, and counts against the caps, until it is retried, deleted or evicted.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The id that its send returned.
    pub id: CallId,
    /// Where it was sent.
    pub destination: Destination,
    /// The ability, such as `Control.report`.
    pub name: String,
    /// The argument. That of a service's method is a map of its parameters.
    pub argument: Payload,
    /// The first 1,024 bytes of the error that it failed with, or only its size if the response had over 64 KiB. Once the errors of a
    /// destination take a quarter of `max_bytes`, only the first 32 bytes.
    pub error: String,
    pub(crate) store: u64,
    pub(crate) place: Place,
}

impl DeadLetter {
    fn new(store: u64, Entry { place, record, .. }: Entry) -> Self {
        Self {
            id: record.id,
            destination: Destination::of(&record.call),
            name: record.call.name.to_string(),
            argument: record.call.argument,
            error: record.error.unwrap_or_default(),
            store,
            place,
        }
    }
}

/// Letters, followed by the error of those on a bad sector.
pub(crate) type Page = Vec<Result<DeadLetter, StorageError>>;

/// What remains of a listing. It ends where each store ended at its start, so that a letter which is retried and fails again does not
/// make it endless.
#[derive(Debug, Clone)]
pub(crate) struct Listing(VecDeque<(u64, Span)>);

impl Listing {
    pub(crate) fn new<'a>(stores: impl Iterator<Item = &'a Store>) -> Self {
        Self(stores.map(|it| (it.number(), it.dead.span())).collect())
    }

    /// Returns the number of the store that the next page is from.
    pub(crate) fn store(&self) -> Option<u64> {
        self.0.front().map(|(store, _)| *store)
    }

    /// Reads a page, which may be empty, from that store. `None` stands for one that no longer exists.
    pub(crate) fn read(
        &mut self,
        volume: &mut Volume,
        store: Option<&mut Store>,
    ) -> Result<Page, StorageError> {
        let (Some(store), Some((number, rest))) = (store, self.0.front_mut()) else {
            self.0.pop_front();
            return Ok(Vec::new());
        };
        let batch = store.dead.read(volume, rest.clone(), PAGE)?;
        let letters = batch.entries.into_iter();
        let letters = letters.map(|it| Ok(DeadLetter::new(*number, it)));
        let page = letters.chain(batch.unreadable.map(Err)).collect();
        rest.start = batch.next;
        if rest.is_empty() {
            self.0.pop_front();
        }
        Ok(page)
    }
}
