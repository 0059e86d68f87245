//! The work that waits until the lock is released.

use std::cell::Cell;
use std::mem::take;
use std::sync::Arc;

use nacp_link::PeerId;
use nacp_proto::Accepted;

use super::{Driver, Flush};
use crate::connections::Writes;
use crate::executor::dispatch;
use crate::executor::queue::Queues;
use crate::sync::wakes::Wakes;

/// Rounds of writing after which a new task takes over, so that no caller writes for others indefinitely.
const MAX_ROUNDS: usize = 4;

/// Buffers that have grown beyond so many entries are freed instead of reused.
const MAX_REUSED: usize = 256;

thread_local! {
    /// Kept for each thread rather than each connection, because most connections are idle.
    static SPARE: Cell<Option<Box<Deferred>>> = const { Cell::new(None) };
}

#[derive(Default)]
pub(crate) struct Deferred {
    pub(crate) writes: Writes,
    pub(crate) queues: Queues<Driver>,
    pub(crate) wakes: Wakes,
    /// Whether writing may be left to the writer tasks.
    pub(crate) may_batch: bool,
    accepted: Vec<(PeerId, Accepted)>,
}

impl Deferred {
    /// Returns empty buffers, already allocated if this thread has used some before.
    #[inline]
    pub(crate) fn new(may_batch: bool) -> Box<Self> {
        let spare = SPARE.try_with(Cell::take).ok().flatten();
        let mut deferred = spare.unwrap_or_default();
        deferred.may_batch = may_batch;
        deferred
    }

    /// Does the work, and any that results from it.
    #[inline]
    pub(crate) fn finish(mut self: Box<Self>, driver: &Arc<Driver>) {
        for _ in 0..MAX_ROUNDS {
            self.wakes.run();
            if !self.queues.is_empty() {
                dispatch::spawn(driver, take(&mut self.queues));
            }
            self.write(driver);
            if self.is_empty() {
                return self.recycle();
            }
        }
        let owner = Arc::clone(driver);
        driver
            .scheduler
            .spawn_boxed(async move { self.finish(&owner) });
    }

    /// Writes what is queued, and reports to the node what the transports have accepted.
    #[inline]
    fn write(&mut self, driver: &Arc<Driver>) {
        if !self.writes.carried.is_empty() {
            self.carry(driver);
        }
        for (peer, io) in &self.writes.flushes {
            if let Some(accepted) = io.flush(self.may_batch) {
                self.accepted.push((*peer, accepted));
            }
        }
        self.writes.flushes.clear();
        for (io, how) in &self.writes.closes {
            io.sender.close(*how);
        }
        self.writes.closes.clear();
        if !self.accepted.is_empty() {
            let mut written = take(&mut self.accepted);
            driver.feed(Flush::Into(self), |state, now| {
                let node = state.endpoint.node_mut();
                for (peer, accepted) in written.drain(..) {
                    state.connections.accepted(now, node, peer, accepted);
                }
            });
            self.accepted = written;
        }
    }

    fn carry(&mut self, driver: &Driver) {
        let fabric = driver.options.fabric.as_ref();
        for (to, message) in self.writes.carried.drain(..) {
            // The apps at both ends replay what the fabric drops.
            if !fabric.is_some_and(|fabric| fabric.send(driver.instance, to, message)) {
                driver.lock().node().handle_not_carried();
            }
        }
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.writes.flushes.is_empty()
            && self.writes.closes.is_empty()
            && self.writes.carried.is_empty()
            && self.queues.is_empty()
            && self.wakes.list.is_empty()
    }

    #[inline]
    fn recycle(mut self: Box<Self>) {
        self.wakes.congested.clear();
        let capacities = [
            self.writes.flushes.capacity(),
            self.writes.closes.capacity(),
            self.writes.carried.capacity(),
            self.queues.capacity(),
            self.wakes.list.capacity(),
        ];
        if capacities.iter().all(|capacity| *capacity <= MAX_REUSED) {
            // This fails only while the thread exits.
            let _ = SPARE.try_with(|spare| spare.set(Some(self)));
        }
    }
}
