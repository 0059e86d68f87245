//! The work that waits until the lock is released.

use std::any::Any;
use std::cell::Cell;
use std::sync::Arc;
use std::task::Waker;

use nacp_link::{PeerId, Settlement};
use nacp_proto::{Accepted, Close, Encoded, Instance};
use tokio::sync::oneshot;

use super::Driver;
use crate::attempt::Attempt;
use crate::executor::dispatch;
use crate::executor::queue::Queues;
use crate::inbox::Inbox;
use crate::peer::PeerIo;
use crate::queue::{Pace, Pushed};
use crate::run::Run;
use crate::wait_queue::WaitQueue;

/// Rounds of writing after which a new task takes over, so that no caller writes for others indefinitely.
const MAX_ROUNDS: usize = 4;

#[derive(Default)]
pub(super) struct Deferred {
    pub(super) flushes: Vec<(PeerId, Arc<PeerIo>)>,
    pub(super) closes: Vec<(Arc<PeerIo>, Close)>,
    /// Messages for other gateways.
    pub(super) carried: Vec<(Option<Instance>, Encoded)>,
    pub(super) queues: Queues<Driver>,
    pub(super) wakes: Vec<Wake>,
    /// Streams that are filled faster than they are read.
    pub(super) congested: Vec<Arc<Pace>>,
    /// Whether writing may be left to the writer tasks.
    pub(super) may_batch: bool,
    accepted: Vec<(PeerId, Accepted)>,
}

/// Buffers that have grown beyond so many entries are freed instead of reused.
const MAX_REUSED: usize = 256;

thread_local! {
    /// Kept for each thread rather than each connection, because most connections are idle.
    static SPARE: Cell<Option<Box<Deferred>>> = const { Cell::new(None) };
}

pub(super) enum Wake {
    Settled(oneshot::Sender<Settlement>, Settlement),
    Reader(Waker),
    Handler(Arc<Run>),
    Sender(Arc<WaitQueue>),
    Call(Arc<Inbox>),
    Members,
    AttemptFailed(Arc<Attempt>),
    /// A value whose destructor may run user code.
    Drop(Box<dyn Any + Send>),
}

impl Deferred {
    /// Returns empty buffers, already allocated if this thread has used some before.
    pub(super) fn reuse(may_batch: bool) -> Box<Self> {
        let mut deferred = SPARE
            .try_with(Cell::take)
            .ok()
            .flatten()
            .unwrap_or_default();
        deferred.may_batch = may_batch;
        deferred
    }

    /// Keeps the buffers for the next operation. Their work must be [finished](Driver::finish).
    pub(super) fn recycle(mut self: Box<Self>) {
        self.congested.clear();
        let capacities = [
            self.flushes.capacity(),
            self.closes.capacity(),
            self.carried.capacity(),
            self.queues.capacity(),
            self.wakes.capacity(),
        ];
        if capacities.iter().all(|capacity| *capacity <= MAX_REUSED) {
            // This fails only while the thread exits.
            let _ = SPARE.try_with(|spare| spare.set(Some(self)));
        }
    }

    /// Checks only the last entry, since nearly everything in one batch goes to one peer.
    pub(super) fn flush(&mut self, peer: PeerId, io: &Arc<PeerIo>) {
        if self.flushes.last().is_none_or(|(last, _)| *last != peer) {
            self.flushes.push((peer, Arc::clone(io)));
        }
    }

    pub(super) fn wake(&mut self, reader: Option<Waker>) {
        self.wakes.extend(reader.map(Wake::Reader));
    }

    pub(super) fn pushed(&mut self, pushed: Pushed) {
        self.wake(pushed.reader);
        self.congested.extend(pushed.tight);
    }

    pub(super) fn wake_all(&mut self, driver: &Driver) {
        if self.wakes.is_empty() {
            return;
        }
        for wake in self.wakes.drain(..) {
            match wake {
                // The future may have been dropped.
                Wake::Settled(sender, settlement) => drop(sender.send(settlement)),
                Wake::Reader(waker) => waker.wake(),
                Wake::Handler(run) => run.input.wake(),
                Wake::Sender(queue) => queue.changed.notify_one(),
                Wake::Call(inbox) => inbox.status.wake(),
                Wake::Members => driver.members_changed.notify_waiters(),
                Wake::AttemptFailed(attempt) => attempt.stages.failed(),
                Wake::Drop(value) => drop(value),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.flushes.is_empty()
            && self.closes.is_empty()
            && self.carried.is_empty()
            && self.queues.is_empty()
            && self.wakes.is_empty()
    }
}

impl Driver {
    #[inline]
    pub(super) fn finish(self: &Arc<Self>, deferred: &mut Deferred) {
        if !deferred.is_empty() {
            self.execute(deferred);
        }
    }

    fn execute(self: &Arc<Self>, deferred: &mut Deferred) {
        for _ in 0..MAX_ROUNDS {
            deferred.wake_all(self);
            if !deferred.queues.is_empty() {
                dispatch::spawn(self, std::mem::take(&mut deferred.queues));
            }
            self.write(deferred);
            if deferred.is_empty() {
                return;
            }
        }
        let (driver, mut deferred) = (Arc::clone(self), std::mem::take(deferred));
        self.scheduler
            .spawn(async move { driver.execute(&mut deferred) });
    }

    /// Writes what is queued, and reports to the node what the transports have accepted.
    fn write(self: &Arc<Self>, deferred: &mut Deferred) {
        if !deferred.carried.is_empty() {
            self.carry(deferred);
        }
        for (peer, io) in &deferred.flushes {
            if let Some(accepted) = io.flush(deferred.may_batch) {
                deferred.accepted.push((*peer, accepted));
            }
        }
        deferred.flushes.clear();
        for (io, how) in &deferred.closes {
            io.sender.close(*how);
        }
        deferred.closes.clear();
        if !deferred.accepted.is_empty() {
            let mut written = std::mem::take(&mut deferred.accepted);
            self.feed(deferred, |state, now| {
                for (peer, accepted) in written.drain(..) {
                    state.accepted(now, peer, accepted);
                }
            });
            deferred.accepted = written;
        }
    }

    fn carry(&self, deferred: &mut Deferred) {
        let fabric = self.options.fabric.as_ref();
        for (to, message) in deferred.carried.drain(..) {
            // The apps at both ends replay what the fabric drops.
            if !fabric.is_some_and(|fabric| fabric.send(self.instance, to, message)) {
                self.lock().node().handle_not_carried();
            }
        }
    }
}
