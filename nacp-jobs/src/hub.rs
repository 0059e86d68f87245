//! A hub: owns jobs in a store, and runs them as attempts on stateless workers (specification, section 16).
//!
//! Memory changes at once and the store follows. Whatever another app may rely on waits for the commit as a [`Commit`]. A
//! write is repeated until it succeeds, so nothing is ever rolled back, and it does not matter whether a failed one took effect.
//!
//! Each field of [`Hub`] is a part that owns its state and cannot reach the hub. Only this file, [`requests`] and
//! [`transitions`] combine them.

mod attempts;
mod catalog;
mod clock;
mod config;
mod deferred;
mod inputs;
mod job;
mod requests;
mod retention;
mod scheduler;
mod schedules;
mod storage;
mod timers;
mod transitions;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{Answer, Event, Requested, RunningId, Settlement, Token, Undelivered};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Signal, Text};

use crate::directory::Directory;
use crate::history::QueueInfo;
use crate::ids::{JobId, ReaderId};
use crate::io::{HubPurpose, HubTimer, Io, Purpose};
use crate::mailbox::Mailbox;
use crate::owner::controls::{Controls, Operator, PendingControl};
use crate::owner::keyed::Keyed;
use crate::owner::readers::Readers;
use crate::record::Verdict;
use crate::schedule::{HubSchedule, ScheduleError};
use crate::status::JobInfo;
use crate::wire::{Control, Locate};
use attempts::{Attempts, Mark};
use catalog::{Catalog, Segment, Vacancy};
use clock::Clock;
pub use config::{HubConfig, HubConfigError, HubJob};
use deferred::{Deferred, Lane};
pub(crate) use inputs::HubInputs;
use requests::batches::PageReader;
use requests::reports::LogReader;
use retention::Retention;
use scheduler::{Limiter, Scheduler};
use schedules::Schedules;
use storage::Store;
pub use storage::format::StoreFormat;
use storage::format::{self, Meta};
pub use storage::load::{HubIndex, HubPage, HubStoreError};
use timers::Timers;
use transitions::lifecycle;

/// The hub's own app may have a request and a status open for each job, and at least so many messages.
const MIN_OWN_REQUESTS: usize = 16_384;

/// What follows a commit.
#[derive(Debug)]
enum Commit {
    Accept(JobId),
    Abort(JobId),
    /// An existing job has joined a batch that may have lost its key.
    Rejoin(JobId, Text),
    Forget(Box<Vacancy>),
    /// The number of an attempt, or its reservation.
    Start(Mark),
    /// A start that counts against a rate, and when it was assigned.
    Paced(Box<Limiter>, u64),
    /// With the attempt number.
    Overdue(JobId, u32),
    /// With the verdict that the job had been given, which an abort can still change.
    Finish(JobId, Verdict, Answer),
    Respond(Operator, Answer),
    /// With the report that has brought it, and when.
    Checkpoint(JobId, RunningId, u64),
    Control(JobId, PendingControl),
    /// An attempt key that a worker may forget, with the job name if the attempt may still be running.
    Release(AppId, Text, Option<Text>),
}

impl Commit {
    /// Returns whether these accept jobs, and otherwise only respond, as to `NApp.enqueue`.
    fn only_accept(commits: &[Self]) -> bool {
        let mut others = commits.iter().filter(|it| !matches!(it, Self::Respond(..)));
        let is_accept = |it: &Self| matches!(it, Self::Accept(_));
        others.next().is_some_and(is_accept) && others.all(is_accept)
    }
}

/// What a read is for.
#[derive(Debug)]
enum Read {
    Inputs {
        job: JobId,
        number: u32,
        /// Whether the job [moves](Store::relocate) with them.
        moves: bool,
    },
    /// The inputs of a job that is reserved under this mark.
    Reserved {
        job: JobId,
        mark: Mark,
        moves: bool,
    },
    Outcome {
        reader: ReaderId,
        job: JobId,
        why: Option<Text>,
        parts: u64,
    },
    Log(Box<LogReader>),
    Page(Box<PageReader>),
    /// The records of archived jobs, and the lane that waits for them.
    Records(Vec<JobId>, Option<Lane>),
    /// The log that a report appends to.
    Report(JobId, u32, Box<Requested>),
    /// Nothing waits for it any more.
    Abandoned,
}

impl Read {
    /// Abandons a read that an operator waits for.
    fn take_operator(&mut self) -> Option<Operator> {
        let operator = match self {
            Self::Log(reader) => reader.operator.clone(),
            Self::Page(reader) => reader.operator.clone(),
            Self::Inputs { .. }
            | Self::Reserved { .. }
            | Self::Outcome { .. }
            | Self::Records(..)
            | Self::Report(..)
            | Self::Abandoned => return None,
        };
        *self = Self::Abandoned;
        Some(operator)
    }
}

#[derive(Debug)]
pub(crate) struct Hub {
    config: HubConfig,
    clock: Clock,
    store: Store<Commit, Read>,
    catalog: Catalog,
    deferred: Deferred,
    scheduler: Scheduler,
    schedules: Schedules,
    attempts: Attempts,
    retention: Retention,
    readers: Readers,
    /// The signals that wait for each job's worker.
    mailboxes: HashMap<JobId, Mailbox>,
    controls: Controls,
    timers: Timers,
    is_closed: bool,
}

impl Hub {
    pub(crate) fn new(io: &mut Io, unix: Duration, config: HubConfig, mut index: HubIndex) -> Self {
        index.meta.iter().for_each(Meta::log_format);
        let jobs = index.take_jobs();
        let meta = index.meta.unwrap_or_else(|| Meta::new(io.node.instance()));
        let finished = jobs.iter().filter(|(_, job)| job.stage().is_finished());
        let finished = finished.map(|(_, job)| (job.record.boot, job.record.at.unwrap_or(0)));
        let archived = index.archived.segments.values().flat_map(Segment::outcomes);
        let mut finished = finished.chain(archived).peekable();
        let has_outcomes = finished.peek().is_some();
        let ledger = meta.uptime.clone().unwrap_or_default();
        let mut hub = Self {
            retention: Retention::new(io, config.keep_results, ledger, finished),
            clock: Clock::new(io.now, unix),
            store: Store::new(meta, format::run_of(io.node.instance()), index.relocation),
            catalog: Catalog::new(&config.jobs, &jobs),
            deferred: Deferred::default(),
            scheduler: Scheduler::default(),
            schedules: Schedules::default(),
            attempts: Attempts::default(),
            readers: Readers::default(),
            mailboxes: HashMap::new(),
            controls: Controls::default(),
            timers: Timers::default(),
            is_closed: false,
            config,
        };
        if index.owner.is_some() && index.owner != hub.store.meta.owner {
            hub.store.meta.owner = index.owner;
            hub.store.save_meta();
        }
        hub.scheduler.set_policies(&hub.config.jobs);
        for (limiter, date) in index.paces {
            let age = hub.clock.date(io.now).saturating_sub(date);
            hub.scheduler.restore_pace(&limiter, age, hub.clock.now(io));
        }
        if let segments @ 1.. = index.archived.damaged().count() {
            tracing::warn!(
                segments,
                "rebuilding incomplete or damaged segments from their jobs' records"
            );
        }
        for number in index.archived.damaged() {
            hub.store.save_members(number, None);
        }
        hub.restore_all(io, jobs, &mut index.archived.segments);
        hub.catalog
            .restore_archive(index.tuning, index.archived.segments);
        for (group, losses) in index.losses {
            hub.restore_losses(io, group, losses);
        }
        for name in &hub.store.meta.paused {
            tracing::warn!(job = %name, "this queue is paused");
            hub.scheduler.set_paused(name, true);
        }
        match hub.config.check_schedules(&hub.config.schedules) {
            Ok(()) => hub.load_schedules(io, index.cursors),
            Err(error) => tracing::error!(%error, "running no schedule"),
        }
        hub.save_run_time(io);
        hub.trim(io);
        if has_outcomes {
            hub.retention.schedule_save(io);
        }
        hub.serve_names(io);
        hub
    }

    fn serve_names(&self, io: &mut Io) {
        for (name, jobs) in self.catalog.unconfigured() {
            tracing::warn!(job = %name, jobs, "this name is not configured, but has unfinished jobs; they still need a worker that may offer it");
        }
        let names = self.catalog.names().cloned().collect();
        let capacity = self.config.max_jobs.saturating_mul(2).max(MIN_OWN_REQUESTS);
        io.open_loopback(names, Keyed::name_of, capacity);
    }

    /// No timer fires after a shutdown, so a failing store would keep local operators waiting.
    fn abandon_store(&mut self, io: &mut Io) {
        self.unblock_lanes(io);
        if !self.is_closed || self.store.error().is_none() {
            return;
        }
        let (commits, mut reads) = self.store.abandon();
        let commits = commits.into_iter().filter_map(|commit| {
            if let Commit::Respond(operator, _)
            | Commit::Control(_, PendingControl { operator, .. }) = commit
            {
                Some(operator)
            } else {
                None
            }
        });
        let reads = reads.iter_mut().filter_map(Read::take_operator);
        for operator in commits.chain(reads) {
            if let Operator::Local(token) = operator {
                io.settle(token, Err(Undelivered::Terminated));
            }
        }
    }

    fn next_deadline(&self, io: &Io) -> Option<Instant> {
        let tick = self.schedules.next_date();
        let tick = tick.filter(|_| !self.deferred.is_busy(&Lane::Ticks));
        let dates = [self.catalog.next_start(), tick];
        let date = dates.into_iter().flatten().min();
        let unhandled = self.catalog.batches().has_changes().then_some(0);
        let deadlines = [
            self.catalog.next_deadline(),
            self.next_trim(),
            self.scheduler.next_expiry(),
            self.attempts.reservations.next_review(),
            unhandled,
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let deadline = deadline.map(|at| self.clock.instant(at).max(io.now));
        deadline
            .into_iter()
            .chain(date.map(|date| self.clock.check_at(io, date)))
            .min()
    }

    fn complete_read(&mut self, io: &mut Io, read: Read, mut values: Vec<Option<Payload>>) {
        match read {
            Read::Inputs { job, number, moves } => {
                self.handle_inputs(io, job, (number, moves), values)
            }
            Read::Reserved { job, mark, moves } => {
                self.handle_reserved_inputs(job, (mark, moves), values)
            }
            Read::Outcome {
                reader,
                job,
                why,
                parts,
            } => {
                let answer = format::answer(why, values.pop().flatten());
                self.readers
                    .end(reader, lifecycle::ending(job, answer, parts));
                self.unpin([job]);
            }
            Read::Records(jobs, lane) => {
                self.handle_records(io, jobs, values);
                if let Some(lane) = lane {
                    self.resume(io, &lane);
                }
            }
            Read::Abandoned => {}
            Read::Log(reader) => reader.respond(io, format::log(values)),
            Read::Page(reader) => reader.respond(io, values),
            Read::Report(id, number, request) => {
                if let Some(attempt) = self.attempts.numbered(id, number) {
                    attempt.log.get_or_insert_with(|| format::log(values));
                }
                if let Err(refusal) = self.handle_report(io, &request) {
                    io.respond(&request.running, refusal);
                }
            }
        }
    }
}

impl HubInputs for Hub {
    fn owns(&self, name: &str) -> bool {
        self.catalog.has_name(name)
    }

    fn store_error(&self) -> Option<&str> {
        self.store.any_error()
    }

    fn is_finishing(&self) -> bool {
        self.is_closed && self.store.is_busy()
    }

    fn list(&self, io: &Io, app: &AppId) -> Vec<JobInfo> {
        Self::list(self, io, app)
    }

    fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        Self::queues(self, now)
    }

    fn set_wall_clock(&mut self, now: Instant, unix: Duration) {
        self.clock.set_wall(now, unix);
    }

    fn reconfigure(&mut self, io: &mut Io, config: HubConfig) -> Result<(), HubConfigError> {
        if self.is_closed {
            return Err(HubConfigError::NotRunning);
        }
        self.config.check_change(&config)?;
        let timeouts: Vec<_> = self
            .attempts
            .iter()
            .map(|(id, _)| (id, self.timeout_of(id)))
            .collect();
        self.config = config;
        self.catalog.set_policies(&self.config.jobs);
        self.scheduler.set_policies(&self.config.jobs);
        for (id, before) in timeouts {
            self.change_timeout(io, id, before);
        }
        self.reload_schedules(io);
        self.trim(io);
        self.serve_names(io);
        Ok(())
    }

    fn set_schedules(&mut self, io: &Io, schedules: Vec<HubSchedule>) -> Result<(), ScheduleError> {
        Self::set_schedules(self, io, schedules)
    }

    fn revise_rights(&mut self, io: &mut Io) {
        Self::revise_rights(self, io)
    }

    fn close(&mut self, io: &mut Io) {
        if !std::mem::replace(&mut self.is_closed, true) {
            self.save_run_time(io);
        }
        for id in self.attempts.reservations.jobs() {
            self.withdraw_reservation(id);
        }
        io.close_loopback();
        for id in self.controls.jobs() {
            self.complete_controls(io, id);
        }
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
        Self::serve(self, io, app, ability, argument, operator)
    }

    fn locate(&mut self, io: &mut Io, request: &Requested, locate: Locate) {
        Self::locate(self, io, request, locate)
    }

    fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        (control, signal): (&Control, &Signal),
        operator: &Operator,
        is_local: &dyn Fn(&Io) -> bool,
    ) -> bool {
        if self.is_behind(app) && !is_local(io) {
            self.defer_control(io, app, control, signal.clone(), operator.clone());
        } else if let Some(id) = self.find_unfinished(io, app, control) {
            Self::control(
                self,
                io,
                app,
                (id, control),
                signal.clone(),
                operator.clone(),
            );
        } else {
            return false;
        }
        true
    }

    fn handle_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer> {
        Self::handle_report(self, io, request)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the hub needs no other events"
    )]
    fn intercept(&mut self, io: &mut Io, event: &Event) -> bool {
        match event {
            Event::Request(request) if request.kind == RequestKind::Event => {
                return self.handle_request(io, request);
            }
            Event::Signal {
                running,
                from,
                signal,
            } => return self.handle_signal(io, running, from, signal),
            Event::Cancelled { running, reason } => return self.handle_cancelled(running, *reason),
            Event::Abandoned { running, .. } => return self.handle_abandoned(io, running),
            Event::Process { token, payload, .. } => {
                return attempt_of(io, *token)
                    .map(|id| self.handle_progress(io, id, payload))
                    .is_some();
            }
            Event::Told {
                running,
                token,
                what,
                payload,
            } => {
                return attempt_of(io, *token)
                    .map(|id| self.handle_told(io, id, *what, payload, running))
                    .is_some();
            }
            // The worker's readers share these purposes. Each side ignores the other's ids.
            Event::Settled { token, settlement } => match io.purpose(*token) {
                Some(&Purpose::Status(reader)) => {
                    self.readers.handle_status_settled(io, reader, settlement)
                }
                Some(&Purpose::Item(reader)) => {
                    self.readers.handle_item_settled(io, reader, settlement)
                }
                _ => {}
            },
            Event::Link(change) if !self.is_closed => self.handle_link(io, change),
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
        if self.is_closed || settlement.undelivered() == Some(Undelivered::Terminated) {
            return;
        }
        match purpose {
            HubPurpose::Attempt(id) => self.handle_attempt_settled(io, id, settlement, was_sent),
            HubPurpose::Lease(worker, is_listed) => {
                self.handle_lease_settled(io, &worker, is_listed, &settlement)
            }
            HubPurpose::Signal(id) if settlement != Settlement::Delivered => {
                self.handle_signal_lost(io, id)
            }
            HubPurpose::Reported(id) if settlement == Settlement::Delivered => {
                self.handle_reported(id)
            }
            HubPurpose::Stop(orphan) if settlement.undelivered().is_some() => {
                let (worker, name, key) = *orphan;
                self.attempts.workers.add_orphan(worker, name, key);
            }
            HubPurpose::Stop(orphan) => {
                let (worker, _, key) = *orphan;
                self.end_lingering(io, &worker, |id| format::job_of_attempt(&key) == Some(id));
            }
            HubPurpose::Signal(_) | HubPurpose::Reported(_) => {}
        }
    }

    fn handle_room(&mut self, io: &mut Io, app: &AppId) {
        self.readers.unblock(io, app);
        self.attempts.workers.change(app);
    }

    fn fire(&mut self, io: &mut Io, directory: &Directory, timer: HubTimer) {
        if self.is_closed {
            return;
        }
        self.excuse_stall(io);
        match timer {
            HubTimer::Tick => self.handle_tick(io, directory),
            HubTimer::Uptime => self.save_uptime(io),
            HubTimer::Deadline => self.handle_deadlines(io),
            HubTimer::Worker(app) => {
                if let Some(worker) = self.attempts.workers.change(&app) {
                    worker.end_delay();
                }
            }
            HubTimer::Positions(name) => self.catalog.unthrottle(name),
            HubTimer::Control(id) => self.complete_controls(io, id),
            HubTimer::WriteRetry => self.store.retry_write(),
            HubTimer::ReadRetry => self.store.retry_read(),
        }
    }

    fn handle_checked(&mut self, result: Result<(), &str>) {
        self.store.handle_checked(result);
    }

    fn handle_written(&mut self, io: &mut Io, result: Result<(), &str>) {
        let commits = self.store.handle_written(io, result);
        self.excuse_store_failure(io);
        for commit in commits {
            match commit {
                Commit::Accept(id) => {
                    self.catalog.regain(id);
                    self.confirm(id, |job| job.is_accepted = true);
                }
                Commit::Rejoin(id, batch) => {
                    self.catalog.batches_mut().set_joining(id, batch, false);
                    self.catalog.regain(id);
                }
                Commit::Forget(vacancy) => self.catalog.batches_mut().forget(&vacancy),
                Commit::Abort(id) => self.confirm(id, |job| job.is_abort_committed = true),
                Commit::Start(mark) => self.handle_start_committed(io, mark),
                Commit::Paced(limiter, at) => {
                    let now = self.clock.now(io);
                    self.scheduler.confirm_start(&limiter, at, now)
                }
                Commit::Overdue(..) if self.is_closed => {}
                Commit::Overdue(id, number) => self.time_out(io, id, number),
                Commit::Finish(id, verdict, answer) => {
                    self.handle_finish_committed(io, id, verdict, &answer)
                }
                Commit::Respond(operator, answer) => operator.respond(io, answer),
                Commit::Checkpoint(id, report, since) => {
                    self.confirm_checkpoint(io, id, &report, since)
                }
                Commit::Control(id, control) => self.await_control(io, id, control),
                Commit::Release(worker, key, running) => {
                    self.attempts.workers.release(worker, key, running)
                }
            }
        }
        for id in self.store.blocking_jobs() {
            self.discard_oversized(io, id);
        }
        self.abandon_store(io);
    }

    fn handle_read(&mut self, io: &mut Io, result: Result<Vec<Option<Vec<u8>>>, String>) {
        self.store.handle_read(io, result);
        self.refuse_exports(io);
        self.excuse_store_failure(io);
        self.abandon_store(io);
    }

    fn advance(&mut self, io: &mut Io, directory: &Directory, members: Option<&BTreeSet<AppId>>) {
        if !self.is_closed {
            for app in members.into_iter().flatten() {
                self.handle_member(io, directory, app);
            }
        }
        let mut batch_events = 0..lifecycle::DEADLINE_BATCH;
        loop {
            if let Some((read, values)) = self.store.poll_read() {
                self.complete_read(io, read, values);
            } else if let Some(receipt) = self.readers.poll(io) {
                self.handle_receipt(io, receipt);
            } else if self.is_closed {
                break;
            } else if let Some(app) = self.attempts.workers.poll_changed() {
                self.serve_worker(io, &app);
            } else if !batch_events.is_empty()
                && let Some(event) = self.catalog.batches_mut().poll()
            {
                batch_events.next();
                self.handle_batch_event(io, event);
            } else if let Some(name) = self.scheduler.poll_changed() {
                self.assign(io, &name);
            } else if self.store.can_write()
                && self.store.error().is_none()
                && let Some((name, quick)) =
                    self.attempts.reservations.poll_changed(self.clock.now(io))
            {
                self.reserve(io, &name, quick);
            } else if let Some(jobs) = self.catalog.refresh_positions(io) {
                jobs.into_iter().for_each(|id| self.publish(id));
            } else {
                break;
            }
        }
        while let Some((limiter, age)) = self.scheduler.poll_pace(self.clock.now(io)) {
            let date = age.map(|age| self.clock.date(io.now).saturating_sub(age));
            self.store.save_pace(&limiter, date);
        }
        if self.store.can_write() {
            self.prepare_write(io);
        }
        let only_accepts = |commits: &[Commit]| !self.is_closed && Commit::only_accept(commits);
        self.store
            .flush(io, self.catalog.unfinished_jobs(), only_accepts);
        let next = self.next_deadline(io).filter(|_| !self.is_closed);
        let tick = (!self.attempts.workers.is_empty()).then(|| self.config.tick());
        self.timers.set(io, &self.clock, next, tick);
    }
}

fn attempt_of(io: &Io, token: Token) -> Option<JobId> {
    if let Purpose::Hub(HubPurpose::Attempt(id)) = io.purpose(token)? {
        Some(*id)
    } else {
        None
    }
}
