//! The endpoint's methods for a hub.

use std::time::{Duration, Instant};

use nacp_link::{Answer, Requested, Token};
use nacp_proto::{AppId, Headers, Payload};

use super::Endpoint;
use crate::failure;
use crate::hub::recurrence::{HubSchedule, ScheduleError};
use crate::hub::{Hub, HubConfig, HubConfigError, HubIndex, HubInputs};
use crate::io::Io;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::owner::keyed::Keyed;
use crate::wire::history::QueueInfo;
use crate::wire::status::JobInfo;
use crate::wire::{self, Control};
use crate::worker::Deletion;

/// The hub.
impl Endpoint {
    /// Makes this app a hub, with the jobs of a store that no other hub can write to. Call it once, before the first
    /// connection. `unix` is the wall clock at `now`. It does not change the declaration. Invalid schedules are logged and none
    /// runs, so [check](HubConfig::check_schedules) them first.
    pub fn start_hub(&mut self, now: Instant, unix: Duration, config: HubConfig, index: HubIndex) {
        self.track_members(now);
        config.schedules.iter().for_each(HubSchedule::log_warnings);
        self.hub = Some(Box::new(Hub::new(&mut self.io, unix, config, index)));
    }

    /// Replaces the hub's schedules. Those whose id and recurrence are unchanged continue as they were.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if a schedule is invalid or this app is not a hub.
    pub fn set_schedules(
        &mut self,
        now: Instant,
        schedules: Vec<HubSchedule>,
    ) -> Result<(), ScheduleError> {
        self.touch(now);
        schedules.iter().for_each(HubSchedule::log_warnings);
        match &mut self.hub {
            Some(hub) => hub.set_schedules(&self.io, schedules),
            None => HubConfig::default().check_schedules(&schedules),
        }
    }

    /// Replaces the options of a running hub. It does not change the declaration.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if the hub cannot take all of them.
    pub fn reconfigure_hub(
        &mut self,
        now: Instant,
        config: HubConfig,
    ) -> Result<(), HubConfigError> {
        self.touch(now);
        let hub = self.hub.as_mut().ok_or(HubConfigError::NotRunning)?;
        if let Some(job) = config
            .jobs
            .iter()
            .find(|job| self.worker.has_handler(&job.name))
        {
            return Err(HubConfigError::DuplicateName(job.name.clone()));
        }
        config.schedules.iter().for_each(HubSchedule::log_warnings);
        hub.reconfigure(&mut self.io, config)?;
        self.directory.revisit();
        Ok(())
    }

    /// Reports the wall clock that a hub takes its dates from. It has no effects, so it can precede every input.
    pub fn set_hub_clock(&mut self, now: Instant, unix: Duration) {
        if let Some(hub) = &mut self.hub {
            hub.set_wall_clock(now, unix);
        }
    }

    /// Reports the result of the outstanding [`Effect::HubWrite`](crate::Effect::HubWrite). A failed write may have been
    /// committed. If the store has fenced this hub, also call [`Node::terminate_now`](nacp_link::Node::terminate_now).
    pub fn handle_hub_written(&mut self, now: Instant, result: Result<(), &str>) {
        self.touch(now);
        self.with_hub(|hub, io| hub.handle_written(io, result));
    }

    /// Reports the values of the outstanding [`Effect::HubRead`](crate::Effect::HubRead), in the order of its keys.
    pub fn handle_hub_read(&mut self, now: Instant, result: Result<Vec<Option<Vec<u8>>>, String>) {
        self.touch(now);
        self.with_hub(|hub, io| hub.handle_read(io, result));
    }

    /// Reports whether the hub's store is available, so that [`health`](Self::health) shows an outage while the hub is idle.
    /// It has no effects.
    pub fn handle_hub_checked(&mut self, result: Result<(), &str>) {
        self.with_hub(|hub, _| hub.handle_checked(result));
    }

    /// Calls one of this hub's own abilities, such as [`HISTORY`](crate::wire::HISTORY).
    /// [`Effect::Controlled`](crate::Effect::Controlled) follows.
    #[doc(hidden)]
    pub fn call_hub(&mut self, now: Instant, ability: &str, argument: &Payload, token: Token) {
        self.touch(now);
        self.serve_hub(
            &self.io.node.app_id().clone(),
            ability,
            (argument, None),
            Operator::Local(token),
        );
    }

    /// Returns the hub's queues, or none if this app is not a hub.
    pub fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        self.hub
            .as_ref()
            .map(|hub| hub.queues(now))
            .unwrap_or_default()
    }

    pub(super) fn with_hub(&mut self, input: impl FnOnce(&mut dyn HubInputs, &mut Io)) {
        if let Some(hub) = &mut self.hub {
            input(hub.as_mut(), &mut self.io);
        }
    }

    pub(super) fn serve_hub(
        &mut self,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) {
        if ability == wire::SELECT
            && let Some(deletion) = Deletion::parse(argument.0)
            && (self.hub.is_none()
                || deletion
                    .name()
                    .is_some_and(|it| self.worker.has_handler(it)))
        {
            return self.worker.delete(&mut self.io, app, &deletion, operator);
        }
        match &mut self.hub {
            Some(hub) => hub.serve(&mut self.io, app, ability, argument, operator),
            None if wire::BATCH_ABILITIES.contains(&ability) => {
                operator.respond(&mut self.io, failure::understood(not_a_hub()))
            }
            None => operator.respond(&mut self.io, not_a_hub()),
        }
    }

    /// Refuses a job with options that no hub of this app has taken. Returns `false` for any other request.
    pub(super) fn refuse_options(&mut self, request: &Requested) -> bool {
        if request.target.as_deref() != Some(wire::SUBMIT) {
            return false;
        }
        let refusal = match Keyed::name_of(request) {
            _ if self.hub.is_none() => failure::unsupported(),
            Some(name) if access::may_run(&self.io, &request.from, &name) => {
                failure::unknown_job(&name)
            }
            Some(_) => failure::forbidden(),
            None => failure::bad_argument(&"expected the job's name and options, and its argument"),
        };
        self.io
            .respond(&request.running, failure::understood(refusal));
        true
    }

    pub(super) fn serve_report(&mut self, request: &Requested) -> Result<(), Answer> {
        self.hub
            .as_mut()
            .ok_or_else(not_a_hub)?
            .handle_report(&mut self.io, request)
    }

    pub(super) fn list(&self, app: &AppId) -> Vec<JobInfo> {
        let mut jobs = self.worker.list(&self.io, app);
        if let Some(hub) = &self.hub {
            hub.list(&self.io, app, &mut jobs);
        }
        jobs
    }

    pub(super) fn control_as(&mut self, app: &AppId, control: &Control, operator: Operator) {
        let io = &mut self.io;
        let Some(signal) = control.signal() else {
            let refusal = Answer::rejected(&format!("no such signal: {}", control.kind));
            return operator.respond(io, refusal);
        };
        let is_local = |io: &Io| self.worker.find_controlled(io, app, control).is_some();
        if let Some(hub) = &mut self.hub
            && hub.control(io, app, (control, &signal), &operator, &is_local)
        {
            return;
        }
        self.worker.control(io, app, control, signal, operator);
    }
}

fn not_a_hub() -> Answer {
    failure::not_found("this app is not a hub")
}
