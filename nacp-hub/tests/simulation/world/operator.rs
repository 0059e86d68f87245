//! What an operator does to many jobs at once.

use std::assert_matches;

use nacp_hub::{HubConfigError, HubEndpoint as _};
use nacp_jobs::{BulkAction, JobQuery, JobSelection, JobStage, wire};
use nacp_proto::Payload;

use super::World;
use super::process::Waiter;
use crate::hub::State;
use crate::scenario::{HUBS, Host, Key, TICK};

impl World {
    pub(super) fn call_hub(&mut self, ability: &str, argument: &Payload) {
        let hub = self.env.active_hub;
        let process = self.processes.get(hub);
        if process.is_some_and(|process| process.suspended_until <= self.env.at) {
            self.with(hub, |process, env| {
                let token = process.token(Waiter::Signal);
                process
                    .endpoint
                    .call_hub(env.now(), ability, argument, token);
            });
        }
    }

    /// One step covers all the jobs of a simulation.
    fn apply(&mut self, query: &JobQuery, action: BulkAction) {
        let request = JobSelection::new(query, action).next_request().unwrap();
        self.call_hub(wire::SELECT, &request);
    }

    pub(super) fn select(&mut self, name: &str, action: BulkAction) {
        let mut query = JobQuery::default();
        query.name = Some(name.to_owned());
        if action == BulkAction::Retry {
            query.stages = vec![JobStage::Failed];
        }
        self.apply(&query, action);
    }

    pub(super) fn delete(&mut self, worker: Host, key: Key) {
        let mut query = JobQuery::default();
        query.key = Some(key.to_owned());
        let request = JobSelection::new(&query, BulkAction::Delete).next_request();
        self.with(worker, |process, env| {
            let (token, request) = (process.token(Waiter::Signal), request.unwrap());
            (process.endpoint).call_hub(env.now(), wire::SELECT, &request, token);
        });
    }

    pub(crate) fn forgotten_keys(&self, host: Host) -> u64 {
        self.processes[host].endpoint.health().forgotten_keys
    }

    pub(super) fn prioritize(&mut self, priority: i32) {
        let mut query = JobQuery::default();
        query.batch = Some("june".to_owned());
        self.apply(&query, BulkAction::Prioritize(priority));
    }

    pub(super) fn set_paused(&mut self, name: &str, is_paused: bool) {
        self.call_hub(wire::PAUSE, &wire::pause(name, is_paused));
    }

    pub(super) fn reload(&mut self, is_stricter: bool) {
        let mut config = self
            .env
            .scenario
            .cluster
            .hub
            .as_ref()
            .unwrap()
            .config
            .clone();
        for job in config.jobs.iter_mut().filter(|_| is_stricter) {
            let slower = Some("1/s".parse().unwrap());
            (job.concurrency, job.rate) = (Some(1), slower);
            job.rate_per_key = job.rate_per_key.and(slower);
        }
        self.with(self.env.active_hub, |process, env| {
            let result = process.endpoint.reconfigure_hub(env.now(), config);
            assert_matches!(result, Ok(()) | Err(HubConfigError::NotRunning));
        });
    }

    /// Resumes the queues, removes the schedule and ends its last job.
    pub(super) fn end_scheduling(&mut self) {
        let config = &mut self.env.scenario.cluster.hub.as_mut().unwrap().config;
        config.schedules.clear();
        self.with(self.env.active_hub, |process, env| {
            process
                .endpoint
                .set_schedules(env.now(), Vec::new())
                .unwrap();
        });
        for name in State::read(self.store(HUBS[0])).paused {
            self.set_paused(&name, false);
        }
        if self
            .jobs(self.env.active_hub)
            .iter()
            .any(|job| job.name == TICK)
        {
            self.select(TICK, BulkAction::Abort);
        }
    }
}
