use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use nacp_proto::{Accepted, ChunkSize};

use crate::lanes::Lanes;
use crate::lock::lock;

/// The queued messages of a connection, and the count of those written. Senders use it without the writer's lock.
pub(crate) struct Outbox {
    lanes: Mutex<Lanes>,
    accepted_control: AtomicU64,
    accepted_bulk: AtomicU64,
}

impl Outbox {
    pub(crate) fn new(chunk_size: Option<ChunkSize>) -> Self {
        Self {
            lanes: Mutex::new(Lanes::new(chunk_size)),
            accepted_control: AtomicU64::new(0),
            accepted_bulk: AtomicU64::new(0),
        }
    }

    pub(crate) fn lanes(&self) -> MutexGuard<'_, Lanes> {
        lock(&self.lanes)
    }

    pub(crate) fn accepted(&self) -> Accepted {
        Accepted {
            control: self.accepted_control.load(Ordering::Acquire),
            bulk: self.accepted_bulk.load(Ordering::Acquire),
        }
    }

    /// The caller must hold the writer's lock, so that the totals never decrease.
    #[inline]
    pub(crate) fn publish(&self, accepted: Accepted) {
        self.accepted_control
            .store(accepted.control, Ordering::Release);
        self.accepted_bulk.store(accepted.bulk, Ordering::Release);
    }
}
