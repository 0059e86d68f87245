//! A hub: owns jobs in a store, and runs them as attempts on stateless workers (specification, section 16).
//!
//! Memory changes at once and the store follows. Whatever another app may rely on waits for the commit as a [`Commit`]. A
//! write is repeated until it succeeds, so nothing is ever rolled back, and it does not matter whether a failed one took effect.
//!
//! Each field of [`Hub`] is a part that owns its state, and this file routes the inputs. What spans several parts is a function in
//! [`requests`] or [`transitions`] that takes those parts. No module below this one names the hub.

mod attempts;
mod callers;
mod catalog;
mod clock;
mod config;
mod deferred;
mod inputs;
mod job;
mod ledger;
mod pending;
mod placement;
mod requests;
mod retention;
mod rights;
mod scheduler;
mod schedules;
mod storage;
mod timers;
mod transitions;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use nacp_link::{Answer, Event, Requested, Settlement, Token, Undelivered};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Signal};

use crate::directory::Directory;
use crate::history::QueueInfo;
use crate::ids::JobId;
use crate::io::{HubPurpose, HubTimer, Io, Purpose};
use crate::owner::controls::Operator;
use crate::owner::keyed::Keyed;
use crate::schedule::{HubSchedule, ScheduleError};
use crate::status::JobInfo;
use crate::wire::{Control, Locate};
use callers::Callers;
use catalog::Job;
pub use config::{HubConfig, HubConfigError, HubJob};
use deferred::Lane;
pub(crate) use inputs::HubInputs;
use ledger::{DEADLINE_BATCH, Ledger};
use pending::{Commit, Read};
use placement::Placement;
use requests::abilities::Call;
use requests::control::{self, Command};
use requests::{deferring, queries, reports, ticks};
use schedules::Schedules;
pub use storage::format::StoreFormat;
use storage::format::{self, Meta};
pub use storage::load::{HubIndex, HubPage, HubStoreError};
use timers::Timers;
use transitions::{
    dependencies, ending, leases, lifecycle, lingering, relay, reserving, restoring, starting,
    timeouts,
};

/// The hub's own app may have a request and a status open for each job, and at least so many messages.
const MIN_OWN_REQUESTS: usize = 16_384;

#[derive(Debug)]
pub(crate) struct Hub {
    ledger: Ledger,
    placement: Placement,
    callers: Callers,
    schedules: Schedules,
    timers: Timers,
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
        let Self {
            ledger,
            placement,
            schedules,
            ..
        } = self;
        placement.set_policies(&ledger.config().jobs);
        for (limiter, date) in index.paces {
            let age = ledger.clock().date(io.now).saturating_sub(date);
            placement.restore_pace(&limiter, age, ledger.now(io));
        }
        restoring::restore_all(io, ledger, placement, jobs, &mut index.archived.segments);
        ledger.restore_archive(index.tuning, index.archived.segments);
        let has_outcomes = ledger.catalog().next_expiry().is_some();
        for (group, losses) in index.losses {
            ledger.restore_losses(io, group, losses);
        }
        for name in &ledger.store().meta.paused {
            tracing::warn!(job = %name, "this queue is paused");
            placement.set_paused(name, true);
        }
        match ledger.config().check_schedules(&ledger.config().schedules) {
            Ok(()) => ticks::load_schedules(io, ledger, schedules, index.cursors),
            Err(error) => tracing::error!(%error, "running no schedule"),
        }
        timeouts::save_run_time(io, ledger, placement);
        ledger.trim(io);
        if has_outcomes {
            ledger.schedule_uptime(io);
        }
        self.serve_names(io);
    }

    /// Borrows the parts that a change of a job's state concerns.
    const fn parts(&mut self) -> (&mut Ledger, &mut Placement, &mut Callers) {
        (&mut self.ledger, &mut self.placement, &mut self.callers)
    }

    fn serve_names(&self, io: &mut Io) {
        for (name, jobs) in self.ledger.catalog().unconfigured() {
            tracing::warn!(job = %name, jobs, "this name is not configured, but has unfinished jobs; they still need a worker that may offer it");
        }
        let names = self.ledger.catalog().names().cloned().collect();
        let capacity = self
            .ledger
            .config()
            .max_jobs
            .saturating_mul(2)
            .max(MIN_OWN_REQUESTS);
        io.open_loopback(names, Keyed::name_of, capacity);
    }

    /// Call it after each read and write. While either fails, no attempt can checkpoint, so that time does not count.
    fn excuse_store_failure(&mut self, io: &mut Io) {
        let (now, is_failing) = (self.ledger.now(io), self.ledger.store().error().is_some());
        if let Some(outage) = self.timers.take_store_outage(now, is_failing) {
            let (ledger, placement, callers) = self.parts();
            timeouts::extend_timeouts(io, ledger, placement, callers, outage);
        }
    }

    /// Ends the waits that a failing store has made hopeless.
    fn abandon_store(&mut self, io: &mut Io) {
        let Self {
            ledger,
            placement,
            callers,
            schedules,
            ..
        } = self;
        deferring::unblock_lanes(io, ledger, placement, callers, schedules);
        ledger.abandon(io);
    }

    /// Does one piece of work, and returns whether there was any. It counts down the `batch_events` that may still be handled.
    fn step(&mut self, io: &mut Io, batch_events: &mut usize) -> bool {
        let (ledger, placement, callers) = self.parts();
        if let Some((read, values)) = ledger.poll_read() {
            self.complete_read(io, read, values);
        } else if let Some(receipt) = callers.readers.poll(io) {
            placement.handle_receipt(io, ledger, callers, receipt);
        } else if ledger.is_closed() {
            return false;
        } else if let Some(app) = placement.poll_worker() {
            leases::serve_worker(io, ledger, placement, callers, &app);
        } else if *batch_events > 0
            && let Some(event) = ledger.poll_batch()
        {
            *batch_events -= 1;
            dependencies::handle_batch_event(io, ledger, placement, callers, event);
        } else if let Some(name) = placement.poll_name() {
            starting::assign(io, ledger, placement, callers, &name);
        } else if ledger.store().can_write()
            && ledger.store().error().is_none()
            && let Some((name, quick)) = placement.poll_reservations(ledger.now(io))
        {
            reserving::reserve(io, ledger, placement, &name, quick);
        } else if let Some(jobs) = ledger.refresh_positions(io) {
            jobs.into_iter().for_each(|id| callers.publish(ledger, id));
        } else {
            return false;
        }
        true
    }

    fn set_timers(&mut self, io: &mut Io) {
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

    fn complete_commit(&mut self, io: &mut Io, commit: Commit) {
        let (ledger, placement, callers) = self.parts();
        match commit {
            Commit::Accept(id) => {
                ledger.confirm_accept(id);
                callers.publish(ledger, id);
            }
            Commit::Abort(id) => {
                ledger.confirm_abort(id);
                callers.publish(ledger, id);
            }
            Commit::Rejoin(id, batch) => ledger.handle_rejoined(id, batch),
            Commit::Forget(vacancy) => ledger.forget_batch(&vacancy),
            Commit::Start(mark) => {
                if placement.handle_start_committed(mark) {
                    ledger.note_start(io);
                }
            }
            Commit::Paced(limiter, at) => placement.confirm_pace(&limiter, at, ledger.now(io)),
            Commit::Overdue(..) if ledger.is_closed() => {}
            Commit::Overdue(id, number) => {
                timeouts::time_out(io, ledger, placement, callers, id, number)
            }
            Commit::Finish(id, verdict, answer) => lifecycle::handle_finish_committed(
                io, ledger, placement, callers, id, verdict, &answer,
            ),
            Commit::Respond(operator, answer) => operator.respond(io, answer),
            Commit::Checkpoint(id, report, since) => {
                reports::confirm_checkpoint(io, ledger, placement, callers, id, &report, since)
            }
            Commit::Control(id, control) => callers.await_control(io, ledger, id, control),
            Commit::Release(worker, key, running) => placement.release(worker, key, running),
        }
    }

    fn complete_read(&mut self, io: &mut Io, read: Read, mut values: Vec<Option<Payload>>) {
        let Self {
            ledger,
            placement,
            callers,
            schedules,
            ..
        } = self;
        match read {
            Read::Inputs { job, number, moves } => {
                let read = (number, moves);
                starting::handle_inputs(io, ledger, placement, callers, job, read, values)
            }
            Read::Reserved { job, mark, moves } => {
                reserving::handle_reserved_inputs(ledger, placement, job, (mark, moves), values)
            }
            Read::Outcome {
                reader,
                job,
                why,
                parts,
            } => {
                let answer = format::answer(why, values.pop().flatten());
                callers.end(reader, job, answer, parts);
                ledger.unpin([job]);
            }
            Read::Records(jobs, lane) => {
                restoring::handle_records(io, ledger, placement, jobs, values);
                if let Some(lane) = lane {
                    deferring::resume(io, ledger, placement, callers, schedules, &lane);
                }
            }
            Read::Abandoned => {}
            Read::Log(reader) => reader.respond(io, format::log(values)),
            Read::Page(reader) => reader.respond(io, values),
            Read::Report(id, number, request) => {
                placement.handle_log(id, number, values);
                if let Err(refusal) =
                    reports::handle_report(io, ledger, placement, callers, &request)
                {
                    io.respond(&request.running, refusal);
                }
            }
        }
    }
}

impl HubInputs for Hub {
    fn owns(&self, name: &str) -> bool {
        self.ledger.catalog().has_name(name)
    }

    fn store_error(&self) -> Option<&str> {
        self.ledger.store().any_error()
    }

    fn is_finishing(&self) -> bool {
        self.ledger.is_closed() && self.ledger.store().is_busy()
    }

    fn delays_drain(&self, io: &Io) -> bool {
        self.callers.readers.delays_drain(io)
    }

    fn list(&self, io: &Io, app: &AppId, jobs: &mut Vec<JobInfo>) {
        let own = queries::list(io, &self.ledger, &self.placement, &self.callers, app);
        jobs.extend(own);
        jobs.sort_by_key(|job| std::cmp::Reverse(job.age_ms));
    }

    fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        queries::queues(&self.ledger, &self.placement, &self.schedules, now)
    }

    fn set_wall_clock(&mut self, now: Instant, unix: Duration) {
        self.ledger.set_wall_clock(now, unix);
    }

    fn reconfigure(&mut self, io: &mut Io, config: HubConfig) -> Result<(), HubConfigError> {
        let Self {
            ledger,
            placement,
            callers,
            schedules,
            ..
        } = self;
        if ledger.is_closed() {
            return Err(HubConfigError::NotRunning);
        }
        ledger.config().check_change(&config)?;
        let timeouts: Vec<_> = placement
            .attempts()
            .iter()
            .map(|(id, _)| (id, ledger.timeout_of(id)))
            .collect();
        ledger.set_config(config);
        placement.set_policies(&ledger.config().jobs);
        for (id, before) in timeouts {
            timeouts::change_timeout(io, ledger, placement, callers, id, before);
        }
        ticks::reload_schedules(io, ledger, schedules);
        ledger.trim(io);
        self.serve_names(io);
        Ok(())
    }

    fn set_schedules(&mut self, io: &Io, schedules: Vec<HubSchedule>) -> Result<(), ScheduleError> {
        ticks::set_schedules(io, &mut self.ledger, &mut self.schedules, schedules)
    }

    fn revise_rights(&mut self, io: &mut Io) {
        self.callers.revise_rights(io, &self.ledger)
    }

    fn close(&mut self, io: &mut Io) {
        let (ledger, placement, callers) = self.parts();
        if ledger.close() {
            timeouts::save_run_time(io, ledger, placement);
        }
        for id in placement.attempts().reservations.jobs() {
            reserving::withdraw_reservation(ledger, placement, id);
        }
        io.close_loopback();
        callers.complete_all_controls(io, ledger);
        self.abandon_store(io);
    }

    fn serve(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) {
        let Self {
            ledger,
            placement,
            callers,
            schedules,
            ..
        } = self;
        let call = Call {
            app,
            ability,
            argument,
        };
        deferring::serve(io, ledger, placement, callers, schedules, call, operator);
    }

    fn locate(&mut self, io: &mut Io, request: &Requested, locate: Locate) {
        deferring::locate(io, &mut self.ledger, request, locate)
    }

    fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        (control, signal): (&Control, &Signal),
        operator: &Operator,
        is_local: &dyn Fn(&Io) -> bool,
    ) -> bool {
        let (ledger, placement, callers) = self.parts();
        let command = Command {
            app,
            control,
            signal,
            operator,
        };
        if ledger.is_behind(app) && !is_local(io) {
            deferring::defer_control(io, ledger, placement, callers, command);
        } else if let Some(id) = callers.find_unfinished(io, ledger, app, control) {
            control::serve(io, ledger, placement, callers, id, command);
        } else {
            return false;
        }
        true
    }

    fn handle_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer> {
        let (ledger, placement, callers) = self.parts();
        reports::handle_report(io, ledger, placement, callers, request)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the hub needs no other events"
    )]
    fn intercept(&mut self, io: &mut Io, event: &Event) -> bool {
        let (ledger, placement, callers) = self.parts();
        match event {
            Event::Request(request) if request.kind == RequestKind::Event => {
                return deferring::handle_request(io, ledger, placement, callers, request);
            }
            Event::Signal {
                running,
                from,
                signal,
            } => {
                return control::handle_signal(
                    io, ledger, placement, callers, running, from, signal,
                );
            }
            Event::Cancelled { running, reason } => {
                return deferring::handle_cancelled(ledger, callers, running, *reason);
            }
            Event::Abandoned { running, .. } => {
                return deferring::handle_abandoned(io, ledger, callers, running);
            }
            Event::Process { token, payload, .. } => {
                return attempt_of(io, *token)
                    .map(|id| relay::handle_progress(io, ledger, placement, callers, id, payload))
                    .is_some();
            }
            Event::Told {
                running,
                token,
                what,
                payload,
            } => {
                let told = (*what, payload);
                return attempt_of(io, *token)
                    .map(|id| relay::handle_told(io, ledger, placement, callers, id, told, running))
                    .is_some();
            }
            // The worker's readers share these purposes. Each side ignores the other's ids.
            Event::Settled { token, settlement } => match io.purpose(*token) {
                Some(&Purpose::Status(reader)) => callers
                    .readers
                    .handle_status_settled(io, reader, settlement),
                Some(&Purpose::Item(reader)) => {
                    callers.readers.handle_item_settled(io, reader, settlement)
                }
                _ => {}
            },
            Event::Link(change) if !ledger.is_closed() => {
                leases::handle_link(io, ledger, placement, callers, change)
            }
            Event::Terminated => self.close(io),
            _ => {}
        }
        false
    }

    fn handle_settled(
        &mut self,
        io: &mut Io,
        purpose: HubPurpose,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let (ledger, placement, callers) = self.parts();
        if ledger.is_closed() || settlement.undelivered() == Some(Undelivered::Terminated) {
            return;
        }
        match purpose {
            HubPurpose::Attempt(id) => ending::handle_attempt_settled(
                io, ledger, placement, callers, id, settlement, was_sent,
            ),
            HubPurpose::Lease(ref app, is_listed) => leases::handle_lease_settled(
                io,
                ledger,
                placement,
                callers,
                app,
                is_listed,
                &settlement,
            ),
            HubPurpose::Signal(id) if settlement != Settlement::Delivered => {
                placement.handle_signal_lost(io, ledger, id)
            }
            HubPurpose::Reported(id) if settlement == Settlement::Delivered => {
                ledger.handle_reported(id)
            }
            HubPurpose::Stop(orphan) if settlement.undelivered().is_some() => {
                let (worker, name, key) = *orphan;
                placement.add_orphan(worker, name, key);
            }
            HubPurpose::Stop(orphan) => {
                let (worker, _, key) = *orphan;
                let has_stopped = |id| format::job_of_attempt(&key) == Some(id);
                lingering::end_lingering(io, ledger, placement, callers, &worker, &has_stopped);
            }
            HubPurpose::Signal(_) | HubPurpose::Reported(_) => {}
        }
    }

    fn handle_room(&mut self, io: &mut Io, app: &AppId) {
        self.callers.readers.unblock(io, app);
        self.placement.handle_room(app);
    }

    fn fire(&mut self, io: &mut Io, directory: &Directory, timer: HubTimer) {
        let Self {
            ledger,
            placement,
            callers,
            schedules,
            timers,
        } = self;
        if ledger.is_closed() {
            return;
        }
        timeouts::excuse_stall(io, ledger, placement, callers, timers);
        match timer {
            HubTimer::Tick => {
                leases::handle_tick(io, ledger, placement, callers, timers, directory)
            }
            HubTimer::Uptime => ledger.save_uptime(io),
            HubTimer::Deadline => {
                ticks::handle_due(io, ledger, placement, callers, schedules);
                lifecycle::handle_deadlines(io, ledger, placement, callers);
            }
            HubTimer::Worker(app) => placement.end_delay(&app),
            HubTimer::Positions(name) => ledger.unthrottle(name),
            HubTimer::Control(id) => callers.complete_controls(io, ledger, id),
            HubTimer::WriteRetry => ledger.retry_write(),
            HubTimer::ReadRetry => ledger.retry_read(),
        }
    }

    fn handle_checked(&mut self, result: Result<(), &str>) {
        self.ledger.handle_checked(result);
    }

    fn handle_written(&mut self, io: &mut Io, result: Result<(), &str>) {
        let commits = self.ledger.handle_written(io, result);
        self.excuse_store_failure(io);
        for commit in commits {
            self.complete_commit(io, commit);
        }
        let (ledger, placement, callers) = self.parts();
        for id in ledger.store().blocking_jobs() {
            lifecycle::discard_oversized(io, ledger, placement, callers, id);
        }
        self.abandon_store(io);
    }

    fn handle_read(&mut self, io: &mut Io, result: Result<Vec<Option<Vec<u8>>>, String>) {
        self.ledger.handle_read(io, result);
        self.excuse_store_failure(io);
        self.abandon_store(io);
    }

    fn advance(&mut self, io: &mut Io, directory: &Directory, members: Option<&BTreeSet<AppId>>) {
        let (ledger, placement, callers) = self.parts();
        if !ledger.is_closed() {
            for app in members.into_iter().flatten() {
                leases::handle_member(io, ledger, placement, callers, directory, app);
            }
        }
        let mut batch_events = DEADLINE_BATCH;
        while self.step(io, &mut batch_events) {}
        while let Some((limiter, age)) = self.placement.poll_pace(self.ledger.now(io)) {
            self.ledger.save_pace(io, &limiter, age);
        }
        self.ledger.flush(io);
        self.set_timers(io);
    }
}

fn attempt_of(io: &Io, token: Token) -> Option<JobId> {
    if let Purpose::Hub(HubPurpose::Attempt(id)) = io.purpose(token)? {
        Some(*id)
    } else {
        None
    }
}
