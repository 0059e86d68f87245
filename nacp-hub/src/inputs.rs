//! Where each input of a hub goes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use nacp_jobs::Directory;
use nacp_jobs::JobInfo;
use nacp_jobs::hub::HubInputs;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::{Erased, Io, Purpose};
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::wire::{Control, Locate};
use nacp_link::{Answer, Event, Requested, Settlement, Token, Undelivered};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Signal};

use crate::awaited::{HubPurpose, HubTimer};
use crate::config::{HubConfig, HubConfigError};
use crate::hub::Hub;
use crate::ledger::DEADLINE_BATCH;
use crate::recurrence::{HubSchedule, ScheduleError};
use crate::requests::{AbilityCall, Command};
use crate::storage::format;

impl HubInputs for Hub {
    fn owns(&self, name: &str) -> bool {
        self.ledger.catalog().has_name(name)
    }

    fn store_error(&self) -> Option<&str> {
        self.ledger.store().any_error()
    }

    fn forgotten_keys(&self) -> u64 {
        self.ledger.forgotten_keys()
    }

    fn is_finishing(&self) -> bool {
        self.ledger.is_closed() && self.ledger.store().is_busy()
    }

    fn delays_drain(&self, io: &Io) -> bool {
        self.callers.readers.delays_drain(io)
    }

    fn list(&self, io: &Io, app: &AppId, jobs: &mut Vec<JobInfo>) {
        jobs.extend(self.list_jobs(io, app));
        jobs.sort_by_key(|job| std::cmp::Reverse(job.age_ms));
    }

    fn set_wall_clock(&mut self, now: Instant, unix: Duration) {
        self.ledger.set_wall_clock(now, unix);
    }

    fn revise_rights(&mut self, io: &mut Io) {
        self.callers.revise_rights(io, &self.ledger)
    }

    fn close(&mut self, io: &mut Io) {
        if self.ledger.close() {
            self.save_run_time(io);
        }
        for id in self.placement.attempts().reservations.jobs() {
            self.withdraw_reservation(id);
        }
        io.close_loopback();
        self.callers.complete_all_controls(io, &self.ledger);
        self.end_waits_if_store_fails(io);
    }

    fn serve(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) {
        let call = AbilityCall {
            app,
            ability,
            argument,
        };
        self.handle_call(io, call, operator);
    }

    fn locate(&mut self, io: &mut Io, request: &Requested, locate: Locate) {
        self.handle_locate(io, request, locate)
    }

    fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        (control, signal): (&Control, &Signal),
        operator: &Operator,
        is_local: &dyn Fn(&Io) -> bool,
    ) -> bool {
        let command = Command {
            app,
            control,
            signal,
            operator,
        };
        if self.ledger.is_behind(app) && !is_local(io) {
            self.defer_control(io, command);
        } else if let Some(id) = self.callers.find_unfinished(io, &self.ledger, app, control) {
            self.serve_control(io, id, command);
        } else {
            return false;
        }
        true
    }

    fn handle_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer> {
        self.serve_report(io, request)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the hub needs no other events"
    )]
    fn takes(&mut self, io: &mut Io, event: &Event) -> bool {
        match event {
            Event::Request(request) if request.kind == RequestKind::Event => {
                return self.handle_job_request(io, request);
            }
            Event::Signal {
                running,
                from,
                signal,
            } => return self.handle_signal(io, running, from, signal),
            Event::Cancelled { running, reason } => {
                return self.handle_cancelled(io, running, *reason);
            }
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
            Event::Settled { token, settlement } => {
                let readers = &mut self.callers.readers;
                match io.purpose(*token) {
                    Some(&Purpose::Status(id)) => readers.handle_status_settled(io, id, settlement),
                    Some(&Purpose::Item(id)) => readers.handle_item_settled(io, id, settlement),
                    _ => {}
                }
            }
            Event::Link(change) if !self.ledger.is_closed() => self.handle_link(io, change),
            Event::Terminated => self.close(io),
            _ => {}
        }
        false
    }

    fn handle_settled(
        &mut self,
        io: &mut Io,
        purpose: &Erased,
        settlement: Settlement,
        was_sent: bool,
    ) {
        if self.ledger.is_closed() || settlement.undelivered() == Some(Undelivered::Terminated) {
            return;
        }
        let Some(purpose) = purpose.get::<HubPurpose>().cloned() else {
            return;
        };
        match purpose {
            HubPurpose::Attempt(id) => self.handle_attempt_settled(io, id, settlement, was_sent),
            HubPurpose::Lease(ref app, is_listed) => {
                self.handle_lease_settled(io, app, is_listed, &settlement)
            }
            HubPurpose::Signal(id) if settlement.undelivered() == Some(Undelivered::TooLarge) => {
                self.fail_oversized_input(io, id)
            }
            HubPurpose::Signal(id) if settlement != Settlement::Delivered => {
                self.placement.handle_signal_lost(io, &self.ledger, id)
            }
            HubPurpose::Reported(id) if settlement == Settlement::Delivered => {
                self.ledger.handle_reported(id)
            }
            HubPurpose::Stop(orphan) if settlement.undelivered().is_some() => {
                let (worker, name, key) = *orphan;
                self.placement.add_orphan(worker, name, key);
            }
            HubPurpose::Stop(orphan) => {
                let (worker, _, key) = *orphan;
                let has_stopped = |id| format::job_of_attempt(&key) == Some(id);
                self.end_lingering(io, &worker, &has_stopped);
            }
            HubPurpose::Signal(_) | HubPurpose::Reported(_) => {}
        }
    }

    fn handle_room(&mut self, io: &mut Io, app: &AppId) {
        self.callers.readers.unblock(io, app);
        self.placement.handle_room(app);
    }

    fn fire(&mut self, io: &mut Io, directory: &Directory, timer: &Erased) {
        let Some(timer) = timer.get::<HubTimer>().filter(|_| !self.ledger.is_closed()) else {
            return;
        };
        self.excuse_stall(io);
        match timer.clone() {
            HubTimer::Tick => self.handle_lease_tick(io, directory),
            HubTimer::Uptime => self.ledger.save_uptime(io),
            HubTimer::Deadline => {
                self.handle_due_schedules(io);
                self.handle_deadlines(io);
            }
            HubTimer::Worker(app) => self.placement.end_delay(&app),
            HubTimer::Positions(name) => self.ledger.unthrottle(name),
            HubTimer::Control(id) => self.callers.complete_controls(io, &self.ledger, id),
            HubTimer::WriteRetry => self.ledger.retry_write(),
            HubTimer::ReadRetry => self.ledger.retry_read(),
        }
    }

    fn end_absences(&mut self, io: &mut Io) {
        if !self.ledger.is_closed() {
            self.excuse_stall(io);
            self.callers.readers.end_absences(io);
            self.placement
                .relay_all_parts(io, &self.ledger, &mut self.callers);
        }
    }

    fn advance(&mut self, io: &mut Io, directory: &Directory, members: Option<&BTreeSet<AppId>>) {
        if !self.ledger.is_closed() {
            for app in members.into_iter().flatten() {
                self.handle_member(io, directory, app);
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

/// The inputs of the driver.
impl Hub {
    /// Replaces the options, or changes nothing (specification, 16.7.11).
    pub(crate) fn reconfigure(
        &mut self,
        io: &mut Io,
        config: HubConfig,
    ) -> Result<(), HubConfigError> {
        if self.ledger.is_closed() {
            return Err(HubConfigError::NotRunning);
        }
        self.ledger.config().check_change(&config)?;
        let attempts = self.placement.attempts().iter();
        let timeouts: Vec<_> = attempts
            .map(|(id, _)| (id, self.ledger.timeout_of(id)))
            .collect();
        self.ledger.set_config(config);
        self.placement.set_policies(&self.ledger.config().jobs);
        for (id, before) in timeouts {
            self.change_timeout(io, id, before);
        }
        self.reload_schedules(io);
        self.ledger.trim(io);
        self.serve_names(io);
        Ok(())
    }

    pub(crate) fn set_schedules(
        &mut self,
        io: &Io,
        schedules: Vec<HubSchedule>,
    ) -> Result<(), ScheduleError> {
        self.ledger.config().check_schedules(&schedules)?;
        if !self.ledger.is_closed() {
            self.ledger.set_schedules(schedules);
            self.reload_schedules(io);
        }
        Ok(())
    }

    pub(crate) fn handle_written(&mut self, io: &mut Io, result: Result<(), &str>) {
        let commits = self.ledger.handle_written(io, result);
        self.excuse_store_failure(io);
        for commit in commits {
            self.complete_commit(io, commit);
        }
        for id in self.ledger.store().blocking_jobs() {
            self.discard_oversized(io, id);
        }
        self.end_waits_if_store_fails(io);
    }

    pub(crate) fn handle_read(
        &mut self,
        io: &mut Io,
        result: Result<Vec<Option<Vec<u8>>>, String>,
    ) {
        self.ledger.handle_read(io, result);
        self.excuse_store_failure(io);
        self.end_waits_if_store_fails(io);
    }
}

fn attempt_of(io: &Io, token: Token) -> Option<JobId> {
    if let Purpose::Hub(purpose) = io.purpose(token)?
        && let HubPurpose::Attempt(id) = purpose.get()?
    {
        Some(*id)
    } else {
        None
    }
}
