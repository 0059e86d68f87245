//! The jobs that this app owns (specification, 15.2 to 15.4).
//!
//! Start with [`state`], which decides each transition of a [`job`]. A worker consists of these parts:
//!
//! | Part | Owns |
//! | --- | --- |
//! | [`table`] | the unfinished jobs, by id, by key and by caller |
//! | [`slots`] | the handlers, with their queues, limits and users |
//! | [`vacancies`] | the dispatchers that wait for a free slot |
//! | [`runs`] | what is running, and what waits for a reader |
//! | [`outcomes`] | retention, evicted keys, uptime and their alarms |
//! | [`store`] | the journal, and what each change writes |
//! | [`suspects`] | the jobs that may have crashed the process |
//! | [`hubs`] | each hub's lease, and which job runs each [`attempt`] |
//! | [`shutdown`] | the phase of a shutdown, and who waits for it |
//! | [`Readers`], [`Controls`] | the callers and the operators that wait for a job |
//!
//! A part's fields are private, and it takes the job or the other parts that it needs as arguments. [`Worker`] routes between
//! the parts: here, in [`inputs`], and in [`transition`], which alone changes a job's state.

mod attempt;
mod hubs;
mod inputs;
mod job;
mod outcomes;
mod runs;
mod shutdown;
mod slots;
mod state;
mod store;
mod suspects;
mod table;
mod transition;
mod vacancies;

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{Answer, LinkState, RunningId, Settlement};
use nacp_proto::AppId;

use crate::config::Config;
use crate::failure;
use crate::ids::{HandlerId, JobId, ReaderId};
use crate::io::Io;
use crate::owner::clock::WallClock;
use crate::owner::controls::{Controls, Operator};
use crate::owner::readers::Readers;
use crate::owner::unread::UnreadInput;
use hubs::Hubs;
pub(crate) use inputs::Deletion;
use job::Job;
use outcomes::Outcomes;
use runs::Runs;
use shutdown::Shutdown;
pub use slots::SharedSlots;
use slots::Slots;
use state::Input;
use store::Store;
use suspects::Suspects;
use table::JobTable;
use vacancies::Vacancies;

/// A larger step of the wall clock, in microseconds, is corrected in the stored outcomes.
const MAX_CLOCK_STEP: u64 = 10_000_000;

#[derive(Debug)]
pub(crate) struct Worker {
    shutdown: Shutdown,
    clock: WallClock,
    jobs: JobTable,
    slots: Slots,
    vacancies: Vacancies,
    suspects: Suspects,
    runs: Runs,
    readers: Readers,
    controls: Controls,
    unread: UnreadInput,
    hubs: Hubs,
    /// Whether the store had jobs in [earlier scopes](crate::owner::scope).
    has_earlier_scopes: bool,
    outcomes: Outcomes,
    /// The deletions that wait for their commit, with their responses.
    deletions: HashMap<JobId, (Operator, Answer)>,
    store: Store,
}

impl Worker {
    pub(crate) fn new(config: Config, now: Instant, unix: Duration) -> Self {
        Self {
            shutdown: Shutdown::default(),
            clock: WallClock::new(now, unix),
            jobs: JobTable::new(&config),
            slots: Slots::default(),
            vacancies: Vacancies::default(),
            suspects: Suspects::default(),
            runs: Runs::default(),
            readers: Readers::default(),
            controls: Controls::default(),
            unread: UnreadInput::default(),
            hubs: Hubs::default(),
            has_earlier_scopes: false,
            outcomes: Outcomes::new(&config, now),
            deletions: HashMap::new(),
            store: Store::default(),
        }
    }

    pub(crate) fn is_draining(&self) -> bool {
        !self.shutdown.is_serving()
    }

    /// Returns whether it has a job or an outcome, which a dispatcher would run again if it could not ask.
    pub(crate) fn has_work(&self) -> bool {
        !self.jobs.is_empty() || !self.outcomes.is_empty()
    }

    pub(crate) const fn has_store(&self) -> bool {
        self.store.is_open()
    }

    /// Restored jobs are the oldest, so the search for one ends at once.
    pub(crate) fn has_empty_store(&self) -> bool {
        self.has_store()
            && self.outcomes.is_empty()
            && !self.jobs.iter().any(|(_, job)| job.is_storable())
    }

    pub(crate) fn delays_drain(&self, io: &Io) -> bool {
        self.readers.delays_drain(io)
    }

    pub(crate) fn store_error(&self) -> Option<&str> {
        if self.shutdown.is_abandoned() {
            return Some("a write failed during shutdown");
        }
        self.store.error()
    }

    pub(crate) const fn forgotten_keys(&self) -> u64 {
        self.outcomes.forgotten_keys()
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
            let old = std::mem::replace(&mut self.clock, clock);
            self.outcomes
                .handle_clock_step([&old, &clock], io.now, &self.jobs, &mut self.store);
        }
    }

    /// Does the work that the inputs since the last call have made possible.
    pub(crate) fn advance(&mut self, io: &mut Io) {
        while let Some(handler) = self.slots.poll_changed() {
            self.start_queued(io, handler);
            self.refresh_positions(io, handler);
        }
        let free = |name: &str| self.slots.free(name).filter(|_| self.shutdown.is_serving());
        self.vacancies.advance(io, free);
        while let Some(receipt) = self.readers.send_due(io) {
            self.runs
                .handle_receipt(io, receipt, &mut self.jobs, &mut self.readers);
        }
        self.flush(io);
    }

    fn start_queued(&mut self, io: &mut Io, handler: HandlerId) {
        while self.shutdown.is_serving()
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

    pub(crate) fn end_absences(&mut self, io: &mut Io) {
        self.readers.end_absences(io);
        self.runs
            .handle_offline(io, &mut self.jobs, &mut self.readers);
    }

    pub(crate) fn handle_item_settled(
        &mut self,
        io: &mut Io,
        reader: ReaderId,
        settlement: &Settlement,
    ) {
        self.readers.handle_item_settled(io, reader, settlement);
    }

    /// Returns `false` if the request is for neither a job nor a slot.
    pub(crate) fn handle_abandoned(&mut self, io: &mut Io, request: &RunningId) -> bool {
        if let Some((_, id)) = self.readers.find(request)
            && self.jobs.get(id).is_some_and(Job::is_movable)
        {
            self.discard(io, id, failure::recalled());
            return true;
        }
        self.readers.handle_abandoned(io, request) || self.vacancies.dismiss(io, request)
    }
}
