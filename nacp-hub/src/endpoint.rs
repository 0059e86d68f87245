//! What a driver calls to run a hub.

use std::time::{Duration, Instant};

use nacp_jobs::{Endpoint, QueueInfo};

use crate::hub::Hub;
use crate::{HubConfig, HubConfigError, HubIndex, HubSchedule, ScheduleError};

/// The methods of an [`Endpoint`] that is a hub. Only that type implements it.
pub trait HubEndpoint {
    /// Makes this app a hub, with the jobs of a store that no other hub can write to. Call it once, before the first
    /// connection. `unix` is the wall clock at `now`. It does not change the declaration. Invalid schedules are logged and none
    /// runs, so [check](HubConfig::check_schedules) them first.
    fn start_hub(&mut self, now: Instant, unix: Duration, config: HubConfig, index: HubIndex);

    /// Replaces the hub's schedules. Those whose id and recurrence are unchanged continue as they were.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if a schedule is invalid or this app is not a hub.
    fn set_schedules(
        &mut self,
        now: Instant,
        schedules: Vec<HubSchedule>,
    ) -> Result<(), ScheduleError>;

    /// Replaces the options of a running hub. It does not change the declaration.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if the hub cannot take all of them.
    fn reconfigure_hub(&mut self, now: Instant, config: HubConfig) -> Result<(), HubConfigError>;

    /// Reports the result of the outstanding [`Effect::HubWrite`](nacp_jobs::Effect::HubWrite). A failed write may have been
    /// committed. If the store has fenced this hub, also call [`Node::terminate_now`](nacp_link::Node::terminate_now).
    fn handle_hub_written(&mut self, now: Instant, result: Result<(), &str>);

    /// Reports the values of the outstanding [`Effect::HubRead`](nacp_jobs::Effect::HubRead), in the order of its keys.
    fn handle_hub_read(&mut self, now: Instant, result: Result<Vec<Option<Vec<u8>>>, String>);

    /// Reports whether the hub's store is available, so that [`Endpoint::health`] shows an outage while the hub is idle.
    /// It has no effects.
    fn handle_hub_checked(&mut self, result: Result<(), &str>);

    /// Returns the hub's queues, or none if this app is not a hub.
    fn queues(&self, now: Instant) -> Vec<QueueInfo>;
}

impl HubEndpoint for Endpoint {
    fn start_hub(&mut self, now: Instant, unix: Duration, config: HubConfig, index: HubIndex) {
        config.schedules.iter().for_each(HubSchedule::log_warnings);
        self.set_hub(now, |io| Box::new(Hub::new(io, unix, config, index)));
    }

    fn set_schedules(
        &mut self,
        now: Instant,
        schedules: Vec<HubSchedule>,
    ) -> Result<(), ScheduleError> {
        schedules.iter().for_each(HubSchedule::log_warnings);
        match self.hub_at::<Hub>(now) {
            Some((hub, io)) => hub.set_schedules(io, schedules),
            None => HubConfig::default().check_schedules(&schedules),
        }
    }

    fn reconfigure_hub(&mut self, now: Instant, config: HubConfig) -> Result<(), HubConfigError> {
        let duplicate = config.jobs.iter().find(|job| self.has_handler(&job.name));
        let (hub, io) = self.hub_at::<Hub>(now).ok_or(HubConfigError::NotRunning)?;
        if let Some(job) = duplicate {
            return Err(HubConfigError::DuplicateName(job.name.clone()));
        }
        config.schedules.iter().for_each(HubSchedule::log_warnings);
        hub.reconfigure(io, config)?;
        self.revisit_members();
        Ok(())
    }

    fn handle_hub_written(&mut self, now: Instant, result: Result<(), &str>) {
        if let Some((hub, io)) = self.hub_at::<Hub>(now) {
            hub.handle_written(io, result);
        }
    }

    fn handle_hub_read(&mut self, now: Instant, result: Result<Vec<Option<Vec<u8>>>, String>) {
        if let Some((hub, io)) = self.hub_at::<Hub>(now) {
            hub.handle_read(io, result);
        }
    }

    fn handle_hub_checked(&mut self, result: Result<(), &str>) {
        if let Some(hub) = self.hub_mut::<Hub>() {
            hub.ledger.handle_checked(result);
        }
    }

    fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        let hub = self.hub::<Hub>();
        hub.map(|hub| hub.describe_queues(now)).unwrap_or_default()
    }
}
