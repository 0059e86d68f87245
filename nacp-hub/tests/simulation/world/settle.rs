//! The end of a simulation: once the faults stop, all work finishes and nothing remains of it.

use nacp_jobs::{JobInfo, JobState};
use nacp_proto::Signal;

use super::process::{Process, Waiter};
use super::{Event, World};
use crate::leaks::{self, Sightings};
use crate::scenario::{Action, Command, DAMAGED, HUBS, Host};

/// The interval at which the operator looks at the cluster, and how often at most.
const INTERVAL: u64 = 2000;
const ROUNDS: usize = 120;

impl World {
    /// Runs the scenario to its end.
    pub(crate) fn finish(&mut self) {
        while self.env.events.values().any(|(host, event)| match event {
            Event::Input(..) => false,
            Event::Boot => !HUBS.contains(host),
            _ => true,
        }) {
            self.run_until(self.env.at + INTERVAL);
        }
        for machine in self.env.machines.values_mut() {
            machine.disk.crash = None;
        }
        let mut problem = None;
        for _ in 0..ROUNDS {
            self.run_until(self.env.at + INTERVAL);
            self.operate();
            problem = self.unfinished().or_else(|| self.leak());
            if problem.is_none() {
                return;
            }
        }
        panic!("{}", problem.unwrap());
    }

    pub(crate) fn jobs(&mut self, host: Host) -> Vec<JobInfo> {
        let mut jobs = Vec::new();
        if self
            .processes
            .get(host)
            .is_some_and(|process| process.suspended_until <= self.env.at)
        {
            self.with(host, |process, env| jobs = process.endpoint.jobs(env.now()));
        }
        jobs
    }

    /// Does what the specification leaves to people, and nothing that could hide a stall.
    fn operate(&mut self) {
        if self.env.scenario.cluster.hub.is_some() {
            self.attend_hub();
        } else {
            for worker in self.env.scenario.cluster.workers {
                for job in self.jobs(worker) {
                    self.attend(worker, &job);
                }
            }
        }
        for process in self.processes.values() {
            for (call, _) in process
                .calls
                .values()
                .filter(|(_, is_finished)| *is_finished)
            {
                self.env.schedule(
                    0,
                    process.host,
                    Event::Action(Action::Call(*call, Command::Release)),
                );
            }
        }
    }

    fn attend(&mut self, worker: Host, job: &JobInfo) {
        let (scenario, key) = (&self.env.scenario, job.key.as_deref());
        let has_key = |call: usize| scenario.works[scenario.calls[call].work].key == key;
        let was_paused = scenario.actions.iter().any(
            |(.., action)| matches!(action, Action::Call(call, Command::Pause) if has_key(*call)),
        );
        if key == Some(DAMAGED)
            || job
                .quarantined
                .as_ref()
                .is_some_and(|reason| reason.starts_with("started"))
        {
            self.control(worker, job, Signal::Abort);
        } else if job.state == JobState::Paused && was_paused {
            self.control(worker, job, Signal::Resume);
        }
    }

    pub(crate) fn control(&mut self, worker: Host, job: &JobInfo, signal: Signal) {
        self.with(worker, |process, env| {
            let token = process.token(Waiter::Signal);
            process.endpoint.control(env.now(), &job.id, signal, token);
        });
    }

    fn unfinished(&self) -> Option<String> {
        let is_needed = |host: &&Host| !HUBS.contains(host) || **host == self.env.active_hub;
        if self
            .env
            .machines
            .keys()
            .filter(is_needed)
            .any(|host| !self.processes.contains_key(host))
        {
            return Some("a process keeps crashing".to_owned());
        }
        self.processes.values().find_map(|process| {
            let Process {
                host,
                calls,
                runs,
                waiters,
                ..
            } = &**process;
            (calls.len() + runs.len() + waiters.len() > 0)
                .then(|| format!("work never finishes: {host} {calls:?} {runs:?} {waiters:?}"))
        })
    }

    fn leak(&self) -> Option<String> {
        if let Some((host, _)) = self
            .env
            .machines
            .iter()
            .find(|(_, machine)| machine.disk.entries.keys().any(|key| key != b"HM"))
        {
            return Some(format!("a record is never deleted: {host}"));
        }
        let cluster = &self.env.scenario.cluster;
        if let Some(process) = self
            .processes
            .values()
            .find(|process| cluster.heartbeat.is_none() && process.deadline != u64::MAX)
        {
            return Some(format!(
                "15.7.13 an idle endpoint has a timer: {}",
                process.host
            ));
        }
        cluster
            .workers
            .iter()
            .chain(cluster.callers)
            .chain(cluster.hub.is_some().then_some(&self.env.active_hub))
            .find_map(|host| {
                let endpoint = &self.processes[host].endpoint;
                let info = endpoint.node().info();
                // A dispatcher keeps one `NApp.members` request open at each gateway.
                // A hub may also be renewing each lease.
                let open = cluster.gateways.len()
                    + if HUBS.contains(host) {
                        cluster.workers.len()
                    } else {
                        0
                    };
                (info.running > 0 || info.calls > open)
                    .then(|| format!("state is leaked: {host} {info:?}"))
                    .or_else(|| leaks::find(endpoint))
            })
    }
}

#[test]
fn the_search_for_leaks_sees_running_requests() {
    Sightings::require(
        &["caller", "dispatcher", "hub", "worker"],
        |seed, sightings| {
            for scenario in [crate::generate::scenario, crate::hub::scenario] {
                let mut world = World::new(scenario(seed));
                for step in 1..=20 {
                    world.run_until(step * 200);
                    for process in world.processes.values() {
                        sightings.inspect(&process.endpoint);
                    }
                }
            }
        },
    );
}
