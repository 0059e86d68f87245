//! A hub: owns jobs in a store, and runs them as attempts on stateless workers (specification, section 16).
//!
//! Memory changes at once and the store follows. Whatever another app may rely on waits for the commit as an [`AfterCommit`]. A
//! write is repeated until it succeeds, so nothing is ever rolled back, and it does not matter whether a failed one took effect.
//!
//! Each field of [`Hub`] is a part that owns its state and does not name the hub. What spans several parts is a method of the hub:
//! [`inputs`](crate::inputs) routes what the endpoint passes in, [`requests`](crate::requests) serves apps and schedules, and [`transitions`](crate::transitions) moves jobs from state
//! to state. This file restores a hub, picks its next piece of work, and resumes what has waited for the store.

use std::time::{Duration, Instant};

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::keyed::Keyed;
use nacp_proto::Payload;

use crate::callers::Callers;
use crate::catalog::Job;
use crate::deferred::Lane;
use crate::ledger::Ledger;
use crate::pending::{AfterCommit, Read};
use crate::placement::Placement;
use crate::schedules::Schedules;
use crate::storage::format::{self, Meta};
use crate::timers::Timers;
use crate::{HubConfig, HubIndex};

/// The hub's own app may have a request and a status open for each job, and at least so many messages.
const MIN_OWN_REQUESTS: usize = 16_384;

#[derive(Debug)]
pub(crate) struct Hub {
    pub(crate) ledger: Ledger,
    pub(crate) placement: Placement,
    pub(crate) callers: Callers,
    pub(crate) schedules: Schedules,
    pub(crate) timers: Timers,
}

impl Hub {
    pub(crate) fn new(io: &mut Io, unix: Duration, config: HubConfig, mut index: HubIndex) -> Self {
        index.meta.iter().for_each(Meta::log_format);
        let jobs = index.take_jobs();
        let mut hub = Self {
            ledger: Ledger::new(io, unix, config, &mut index, &jobs),
            placement: Placement::default(),
            callers: Callers::default(),
            schedules: Schedules::default(),
            timers: Timers::default(),
        };
        hub.restore(io, index, jobs);
        hub
    }

    fn restore(&mut self, io: &mut Io, mut index: HubIndex, jobs: Vec<(JobId, Box<Job>)>) {
        self.placement.set_policies(&self.ledger.config().jobs);
        for (limiter, date) in index.paces {
            let age = self.ledger.clock().date(io.now).saturating_sub(date);
            self.placement
                .restore_pace(&limiter, age, self.ledger.now(io));
        }
        self.restore_jobs(io, jobs, &mut index.archived.segments);
        self.ledger
            .restore_archive(index.tuning, index.archived.segments);
        if self.ledger.catalog().unfinished_jobs() > 0 {
            let last = JobId(self.ledger.store().last_job());
            self.callers.readers.expect_callers(io, last);
        }
        let has_outcomes = self.ledger.catalog().next_expiry().is_some();
        for (group, losses) in index.losses {
            self.ledger.restore_losses(io, group, losses);
        }
        for (job, key) in index.evicted {
            self.ledger.restore_key(io, job, key);
        }
        for name in &self.ledger.store().meta.paused {
            tracing::warn!(job = %name, "this queue is paused");
            self.placement.set_paused(name, true);
        }
        let config = self.ledger.config();
        match config.check_schedules(&config.schedules) {
            Ok(()) => self.load_schedules(io, index.cursors),
            Err(error) => tracing::error!(%error, "running no schedule"),
        }
        self.save_run_time(io);
        self.ledger.trim(io);
        if has_outcomes {
            self.ledger.schedule_uptime(io);
        }
        self.serve_names(io);
    }

    pub(crate) fn serve_names(&self, io: &mut Io) {
        for (name, jobs) in self.ledger.catalog().unconfigured() {
            tracing::warn!(job = %name, jobs, "this name is not configured, but has unfinished jobs; they still need a worker that may offer it");
        }
        let names = self.ledger.catalog().names().cloned().collect();
        let max_jobs = self.ledger.config().max_jobs;
        let capacity = max_jobs.saturating_mul(2).max(MIN_OWN_REQUESTS);
        io.open_loopback(names, Keyed::name_of, capacity);
    }

    /// Call it after each read and write. While either fails, no attempt can checkpoint, so that time does not count.
    pub(crate) fn excuse_store_failure(&mut self, io: &mut Io) {
        let (now, is_failing) = (self.ledger.now(io), self.ledger.store().error().is_some());
        if let Some(outage) = self.timers.take_store_outage(now, is_failing) {
            self.extend_timeouts(io, outage);
        }
    }

    /// Ends the waits that a failing store has made hopeless.
    pub(crate) fn end_waits_if_store_fails(&mut self, io: &mut Io) {
        self.unblock_lanes(io);
        self.ledger.abandon(io);
    }

    /// Does one piece of work, and returns whether there was any. It counts down the `batch_events` that may still be handled.
    pub(crate) fn step(&mut self, io: &mut Io, batch_events: &mut usize) -> bool {
        if let Some((read, values)) = self.ledger.poll_read() {
            self.complete_read(io, read, values);
        } else if let Some(receipt) = self.callers.readers.send_due(io) {
            self.placement
                .handle_receipt(io, &self.ledger, &mut self.callers, receipt);
        } else if self.ledger.is_closed() {
            return false;
        } else if let Some(app) = self.placement.poll_worker() {
            self.serve_worker(io, &app);
        } else if *batch_events > 0
            && let Some(event) = self.ledger.poll_batch()
        {
            *batch_events -= 1;
            self.handle_batch_event(io, event);
        } else if let Some(name) = self.placement.poll_name() {
            self.fill_slots(io, &name);
        } else if self.ledger.store().can_write()
            && self.ledger.store().error().is_none()
            && let Some((name, quick)) = self.placement.poll_reservations(self.ledger.now(io))
        {
            self.reserve_upcoming(io, &name, quick);
        } else if let Some(jobs) = self.ledger.refresh_positions(io) {
            jobs.into_iter()
                .for_each(|id| self.callers.publish(&self.ledger, id));
        } else {
            return false;
        }
        true
    }

    pub(crate) fn set_timers(&mut self, io: &mut Io) {
        let next = self.next_deadline(io).filter(|_| !self.ledger.is_closed());
        let tick =
            (!self.placement.attempts().workers.is_empty()).then(|| self.ledger.config().tick());
        self.timers.set(io, self.ledger.clock(), next, tick);
    }

    fn next_deadline(&self, io: &Io) -> Option<Instant> {
        let tick = self.schedules.next_date();
        let tick = tick.filter(|_| !self.ledger.deferred().is_busy(&Lane::Ticks));
        let dates = [self.ledger.catalog().next_start(), tick];
        let date = dates.into_iter().flatten().min();
        let unhandled = self.ledger.catalog().batches().has_changes().then_some(0);
        let deadlines = [
            self.ledger.catalog().next_deadline(),
            self.ledger.next_trim(),
            self.placement.scheduler().next_expiry(),
            self.placement.attempts().reservations.next_review(),
            unhandled,
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let deadline = deadline.map(|at| self.ledger.clock().instant(at).max(io.now));
        deadline
            .into_iter()
            .chain(date.map(|date| self.ledger.clock().check_at(io, date)))
            .min()
    }

    pub(crate) fn complete_commit(&mut self, io: &mut Io, commit: AfterCommit) {
        match commit {
            AfterCommit::Accept(id) => {
                self.ledger.confirm_accept(id);
                self.callers.publish(&self.ledger, id);
            }
            AfterCommit::Abort(id) => {
                self.ledger.confirm_abort(id);
                self.callers.publish(&self.ledger, id);
            }
            AfterCommit::Rejoin(id, batch) => self.ledger.handle_rejoined(id, batch),
            AfterCommit::Forget(vacancy) => self.ledger.forget_batch(&vacancy),
            AfterCommit::Start(mark) => {
                if self.placement.handle_start_committed(mark) {
                    self.ledger.note_start(io);
                }
            }
            AfterCommit::Paced(limiter, at) => {
                self.placement
                    .confirm_pace(&limiter, at, self.ledger.now(io))
            }
            AfterCommit::Overdue(..) if self.ledger.is_closed() => {}
            AfterCommit::Overdue(id, number) => self.time_out(io, id, number),
            AfterCommit::Finish(id, verdict, answer) => {
                self.handle_finish_committed(io, id, verdict, &answer)
            }
            AfterCommit::Respond(operator, answer) => operator.respond(io, answer),
            AfterCommit::Checkpoint(id, report, since) => {
                self.confirm_checkpoint(io, id, &report, since)
            }
            AfterCommit::Control(id, control) => {
                self.callers.await_control(io, &self.ledger, id, control)
            }
            AfterCommit::Release(worker, key, running) => {
                self.placement.release(worker, key, running)
            }
        }
    }

    fn complete_read(&mut self, io: &mut Io, read: Read, mut values: Vec<Option<Payload>>) {
        match read {
            Read::Inputs { job, number, moves } => {
                self.handle_attempt_inputs(io, job, number, moves, values)
            }
            Read::Reserved { job, mark, moves } => {
                self.handle_reserved_inputs(job, mark, moves, values)
            }
            Read::Outcome {
                reader,
                job,
                why,
                parts,
            } => {
                let answer = format::answer(why, values.pop().flatten());
                self.callers.end(reader, job, answer, parts);
                self.ledger.unpin([job]);
            }
            Read::Records(jobs, lane) => {
                self.handle_records(io, jobs, values);
                if let Some(lane) = lane {
                    self.resume_lane(io, &lane);
                }
            }
            Read::Abandoned => {}
            Read::Log(reader) => reader.respond(io, format::log(values)),
            Read::Page(reader) => reader.respond(io, values),
            Read::Report(id, number, request) => {
                self.placement.handle_log(id, number, values);
                if let Err(refusal) = self.serve_report(io, &request) {
                    io.respond(&request.running, refusal);
                }
            }
        }
    }
}
