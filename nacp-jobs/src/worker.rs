//! The jobs that this app owns (specification, 15.2 to 15.4).
//!
//! [`state`] decides each transition and [`transition`] carries it out. The other modules turn requests, handler
//! calls and store results into its inputs.

mod admission;
mod attempt;
mod attempts;
mod control;
mod handlers;
mod hubs;
mod job;
mod lifecycle;
mod outcomes;
mod persistence;
mod runs;
mod sharing;
mod slots;
mod state;
mod store;
mod suspects;
mod table;
mod transition;
mod unsent_log;

use std::time::{Duration, Instant};

use nacp_link::{LinkState, RunningId, Settlement, Token, Undelivered};
use nacp_proto::{AppId, Text};

use crate::clock::WallClock;
use crate::config::Config;
use crate::effect::Change;
use crate::failure;
use crate::ids::{HandlerId, JobId, ReaderId};
use crate::io::Io;
use crate::mailbox::Interrupted;
use crate::owner::controls::Controls;
use crate::owner::readers::Readers;
use crate::stream::Streaming;
use hubs::Hubs;
use lifecycle::{Lifecycle, shutting_down};
use outcomes::Outcomes;
use runs::Runs;
pub use sharing::SharedSlots;
use slots::Slots;
use state::{Input, State};
use store::Store;
use suspects::{Suspects, is_crashing};
use table::JobTable;

/// A larger step of the wall clock, in microseconds, is corrected in the stored outcomes.
const MAX_CLOCK_STEP: u64 = 10_000_000;

#[derive(Debug)]
pub(crate) struct Worker {
    lifecycle: Lifecycle,
    clock: WallClock,
    jobs: JobTable,
    slots: Slots,
    suspects: Suspects,
    runs: Runs,
    readers: Readers,
    controls: Controls,
    hubs: Hubs,
    outcomes: Outcomes,
    store: Store,
}

impl Worker {
    pub(crate) fn new(config: Config, now: Instant, unix: Duration) -> Self {
        Self {
            lifecycle: Lifecycle::default(),
            clock: WallClock::new(now, unix),
            jobs: JobTable::new(&config),
            slots: Slots::default(),
            suspects: Suspects::default(),
            runs: Runs::default(),
            readers: Readers::default(),
            controls: Controls::default(),
            hubs: Hubs::default(),
            outcomes: Outcomes::new(&config, now),
            store: Store::default(),
        }
    }

    pub(crate) fn add_handler(
        &mut self,
        io: &mut Io,
        name: Text,
        limit: Option<usize>,
        shared: Option<SharedSlots>,
    ) -> HandlerId {
        let handler = self.slots.add_handler(io, name.clone(), limit, shared);
        // The new handler may decode what the old one could not.
        for id in self
            .jobs
            .select(&|job| job.name == name && !is_crashing(job))
        {
            self.release(io, id);
        }
        self.resume_restored(io);
        handler
    }

    pub(crate) fn has_handler(&self, name: &str) -> bool {
        self.slots.has_handler(name)
    }

    pub(crate) fn remove_handler(&mut self, io: &mut Io, name: &str) {
        self.slots.remove_handler(io, name);
    }

    pub(crate) fn set_streaming(&mut self, handler: HandlerId, streaming: Streaming) {
        self.slots.set_streaming(handler, streaming);
    }

    pub(crate) fn streaming(&self, handler: HandlerId) -> Option<Streaming> {
        self.slots.streaming(handler)
    }

    pub(crate) fn is_draining(&self) -> bool {
        !self.lifecycle.is_serving()
    }

    pub(crate) fn store_error(&self) -> Option<&str> {
        if self.lifecycle.is_abandoned() {
            return Some("a write failed during shutdown");
        }
        self.store.error()
    }

    /// Starts a write if one is due.
    pub(crate) fn flush(&mut self, io: &mut Io) {
        self.store.flush(io, self.lifecycle.is_serving());
    }

    pub(crate) fn flush_early(&mut self) -> Option<Vec<Change>> {
        self.store.flush_early()
    }

    pub(crate) fn handle_store_retry(&mut self) {
        self.store.end_backoff();
    }

    pub(crate) fn expire(&mut self, io: &mut Io) {
        self.outcomes.expire(io, &self.jobs, &mut self.store);
    }

    pub(crate) fn handle_reported(&mut self, id: JobId) {
        self.outcomes
            .handle_reported(id, &self.jobs, &mut self.store);
    }

    pub(crate) fn save_uptime(&mut self, io: &mut Io) {
        self.outcomes.save_uptime(io, &mut self.store);
    }

    pub(crate) fn set_wall_clock(&mut self, io: &Io, unix: Duration) {
        let clock = WallClock::new(io.now, unix);
        if clock.micros(io.now).abs_diff(self.clock.micros(io.now)) > MAX_CLOCK_STEP {
            self.clock = clock;
            self.outcomes
                .handle_clock_step(&clock, &self.jobs, &mut self.store);
        }
    }

    /// Does the work that the inputs since the last call have made possible.
    pub(crate) fn advance(&mut self, io: &mut Io) {
        while let Some(handler) = self.slots.poll_changed() {
            self.start_queued(io, handler);
            self.refresh_positions(io, handler);
        }
        while let Some(receipt) = self.readers.poll(io) {
            self.runs
                .handle_receipt(io, receipt, &mut self.jobs, &mut self.readers);
        }
        self.flush(io);
    }

    pub(crate) fn notify_idle(&mut self, io: &mut Io) {
        if self.lifecycle.has_idle_waiters() && self.is_idle() {
            self.lifecycle.handle_idle(io);
        }
    }

    fn start_queued(&mut self, io: &mut Io, handler: HandlerId) {
        while self.lifecycle.is_serving()
            && let Some(id) = self.slots.next_job(handler)
        {
            self.apply(io, id, Input::Slot);
        }
    }

    fn refresh_positions(&mut self, io: &mut Io, handler: HandlerId) {
        for (id, place) in self.slots.refresh_positions(io, handler) {
            if let Some(job) = self.jobs.get_mut(id) {
                job.place = place;
            }
            self.publish(id);
        }
    }

    pub(crate) fn handle_positions_due(&mut self, handler: HandlerId) {
        self.slots.handle_positions_due(handler);
    }

    /// Sends a job's status to the readers that do not have it.
    fn publish(&mut self, id: JobId) {
        let Some(job) = self.jobs.get(id).filter(|job| job.is_accepted) else {
            return;
        };
        for reader in self.readers.ids(id) {
            self.readers
                .set_status(reader, job.status(self.store.is_open()));
        }
    }

    pub(crate) fn handle_room(&mut self, io: &mut Io, app: &AppId) {
        self.readers.unblock(io, app);
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, app: &AppId, state: LinkState) {
        if state == LinkState::Online {
            return self.readers.unblock(io, app);
        }
        self.runs
            .handle_offline(io, &mut self.jobs, &mut self.readers);
    }

    pub(crate) fn handle_status_settled(
        &mut self,
        io: &mut Io,
        reader: ReaderId,
        settlement: &Settlement,
    ) {
        self.readers.handle_status_settled(io, reader, settlement);
    }

    pub(crate) fn handle_item_settled(
        &mut self,
        io: &mut Io,
        reader: ReaderId,
        settlement: &Settlement,
    ) {
        self.readers.handle_item_settled(io, reader, settlement);
    }

    /// Handles the end of a request's link. Returns `false` if the request is not for a job.
    pub(crate) fn handle_cancelled(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        reason: Undelivered,
    ) -> bool {
        let Some((reader, id)) = self.readers.find(request) else {
            return false;
        };
        self.readers.detach(reader, reason);
        self.cancel_unkeyed(io, id, reason);
        true
    }

    /// Returns `false` if the request is not for a job.
    pub(crate) fn handle_abandoned(&mut self, io: &mut Io, request: &RunningId) -> bool {
        self.readers.handle_abandoned(io, request)
    }

    /// A job without a key ends with its request.
    fn cancel_unkeyed(&mut self, io: &mut Io, id: JobId, reason: Undelivered) {
        let Some(job) = self.jobs.get(id).filter(|job| job.key.is_none()) else {
            return;
        };
        if let Some(run) = job.run() {
            let reason = Interrupted::Cancelled(reason);
            self.runs
                .interrupt(io, run, reason, &mut self.jobs, &mut self.readers);
        }
        self.apply(io, id, Input::Discard);
    }

    /// Ends the requests that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, io: &mut Io) {
        for (id, reader) in self.jobs.revoked_readers(io, &self.readers) {
            self.readers.dismiss(io, reader, failure::forbidden(), None);
            self.cancel_unkeyed(io, id, Undelivered::Discarded);
        }
    }

    /// Starts no more jobs.
    pub(crate) fn close(&mut self) {
        self.lifecycle.close();
    }

    /// As [`stop_accepting`](Self::stop_accepting), and interrupts the jobs that can resume later.
    pub(crate) fn drain(&mut self, io: &mut Io) {
        self.close();
        for id in self
            .jobs
            .select(&|job| self.store.holds(job) || job.attempt().is_some())
        {
            self.apply(io, id, Input::Suspend);
        }
        self.stop_accepting(io);
    }

    /// Starts no more jobs, and refuses those that have neither started nor been stored.
    pub(crate) fn stop_accepting(&mut self, io: &mut Io) {
        self.close();
        for id in self.jobs.select(&|job| {
            !self.store.holds(job) && matches!(job.state, State::Queued | State::Held)
        }) {
            self.discard(io, id, shutting_down());
        }
    }

    pub(crate) fn handle_terminated(&mut self, io: &mut Io) {
        self.drain(io);
        self.lifecycle.handle_terminated();
        for id in self.hubs.take_all() {
            self.give_up_attempt(io, id);
        }
        self.runs
            .handle_terminated(io, &mut self.jobs, &mut self.readers);
        for id in self.jobs.select(&|_| true) {
            self.complete_controls(io, id);
        }
        // No timer fires any more, so a failing store gets its last chance now.
        self.handle_store_retry();
    }

    pub(crate) fn wait_idle(&mut self, token: Token) {
        self.lifecycle.wait_idle(token);
    }

    fn is_idle(&self) -> bool {
        self.hubs.is_idle()
            && self.store.is_idle()
            && (self.runs.is_empty()
                || (self.lifecycle.has_terminated() && !self.runs.any_outlives_node()))
    }
}
