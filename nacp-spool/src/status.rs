//! How much a spool holds.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::log::{Losses, Store};
use crate::owner::Owner;
use crate::record::Destination;

/// The depth of a spool, and what it has lost. Bytes are those of the stored records, as the caps count them: without the
/// errors of dead letters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The records that wait or are in flight.
    pub records: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The part of `records` that [waits for another user](DestinationStatus::waiting_for_user).
    pub waiting_for_user: u64,
    /// The dead letters.
    pub dead_letters: u64,
    /// Their bytes.
    pub dead_letter_bytes: u64,
    /// The records and dead letters that have been evicted since the spool was created.
    pub evicted: u64,
    /// The records and dead letters that have been found damaged or missing since the spool was created.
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
    /// The records that were made under a principal, and run only as that user.
    pub of_principals: u64,
    /// The records whose user the destination has not named. Once the app has restarted or reauthenticated, they run as no principal.
    pub of_unknown_user: u64,
    /// The records that may not run as the present user. It is 0 until the destination has named that, and in a
    /// [`Snapshot`](crate::Snapshot).
    pub waiting_for_user: u64,
    /// The records that need longer than the link's connections last. They are retried in turn, with a pause that
    /// grows to 15 minutes. A [`Snapshot`](crate::Snapshot) counts none.
    pub cut_off: u64,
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

    pub(crate) fn add(&mut self, part: Option<DestinationStatus>) {
        if let Some(part) = part {
            self.count(&part, u64::saturating_add);
            self.destinations.push(part);
        }
    }

    fn count(&mut self, part: &DestinationStatus, combine: fn(u64, u64) -> u64) {
        self.records = combine(self.records, part.records);
        self.waiting_for_user = combine(self.waiting_for_user, part.waiting_for_user);
        self.bytes = combine(self.bytes, part.bytes);
        self.dead_letters = combine(self.dead_letters, part.dead_letters);
        self.dead_letter_bytes = combine(self.dead_letter_bytes, part.dead_letter_bytes);
    }
}

impl DestinationStatus {
    /// Returns `None` for an empty store.
    pub(crate) fn new(
        to: &Destination,
        store: &Store,
        last_error: Option<&Arc<str>>,
    ) -> Option<Self> {
        let (calls, dead) = (store.calls.load(), store.dead.load());
        (store.load().records > 0).then(|| Self {
            destination: to.clone(),
            records: calls.records,
            bytes: calls.bytes,
            dead_letters: dead.records,
            dead_letter_bytes: dead.bytes,
            of_principals: store.calls.count(|it| matches!(it, Owner::Principal(_))),
            of_unknown_user: store.calls.count(|it| it.stored() == Owner::Unknown),
            waiting_for_user: store.calls.count(|it| it.waits(&store.calls.users)),
            cut_off: 0,
            last_error: last_error.cloned(),
        })
    }
}

/// What has changed since the last such report.
pub(crate) struct Changes {
    pub(crate) losses: Losses,
    /// By the number of their store.
    pub(crate) destinations: Vec<(u64, Option<DestinationStatus>)>,
}

/// A status that follows the changes, so that a turn costs nothing for the destinations that it has not touched.
#[derive(Debug, Default)]
pub(crate) struct Depth {
    /// It lists no destination.
    pub(crate) totals: Status,
    destinations: BTreeMap<u64, DestinationStatus>,
}

impl Depth {
    pub(crate) fn apply(&mut self, changes: Changes) {
        (self.totals.evicted, self.totals.damaged) =
            (changes.losses.evicted, changes.losses.damaged);
        for (number, new) in changes.destinations {
            if let Some(old) = self.destinations.remove(&number) {
                self.totals.count(&old, u64::saturating_sub);
            }
            if let Some(new) = new {
                self.totals.count(&new, u64::saturating_add);
                self.destinations.insert(number, new);
            }
        }
    }

    pub(crate) fn status(&self) -> Status {
        Status {
            destinations: self.destinations.values().cloned().collect(),
            ..self.totals.clone()
        }
    }
}
