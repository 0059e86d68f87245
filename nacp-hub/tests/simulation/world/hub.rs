//! The hub's process: its store, takeovers, and the end of a simulation with a hub.

use std::collections::BTreeSet;

use nacp_hub::{HubEndpoint as _, HubIndex};
use nacp_jobs::wire::Control;
use nacp_jobs::{Change, JobStage, Start};
use nacp_link::LinkState;
use nacp_proto::Signal;

use super::process::{Input, Process, Waiter};
use super::{Env, Event, World};
use crate::history::Fact;
use crate::hub::archive::{self, Step};
use crate::hub::{State, Stored, job_of};
use crate::scenario::{Action, Command, HUBS, Host};

/// How often a standby checks whether the active hub is running.
const STANDBY_INTERVAL: u64 = 1500;

impl World {
    /// Returns whether a host may boot now. A standby waits until the active hub is down or frozen.
    pub(super) fn take_over(&mut self, host: Host) -> bool {
        if !HUBS.contains(&host) {
            return true;
        }
        match self.processes.get(self.env.active_hub) {
            Some(active) if active.suspended_until <= self.env.at => {
                self.env.schedule(STANDBY_INTERVAL, host, Event::Boot);
                return false;
            }
            Some(frozen) => {
                // Until it notices, it still acts as the hub.
                let delay = frozen.suspended_until - self.env.at + self.env.rng.range(0..=1000);
                self.env.wake(delay, frozen.host, Input::Fenced);
            }
            None => {}
        }
        self.env.active_hub = host;
        self.env.inherit_reservations();
        true
    }

    pub(super) fn rewind(&mut self, commits: usize) {
        self.with(self.env.active_hub, |process, _| process.fence());
        let kept = self.env.backups.len().saturating_sub(commits);
        if let Some(backup) = self.env.backups.split_off(kept).into_iter().next() {
            *self.store(HUBS[0]) = backup;
        }
    }

    pub(super) fn steer(&mut self, nth: usize) {
        let hub = self.env.active_hub;
        let jobs = self.jobs(hub);
        let Some(job) = jobs.get(nth % jobs.len().max(1)) else {
            return;
        };
        self.with(hub, |process, env| {
            let token = process.token(Waiter::Steer(job.key.clone().unwrap()));
            let control = Control::with_outcome(&job.id, None, Signal::Abort);
            process.endpoint.control_with(env.now(), &control, token);
        });
    }

    /// Resumes paused jobs.
    pub(super) fn attend_hub(&mut self) {
        if self.env.scenario.cluster.has_plans() {
            self.end_scheduling();
        }
        let (hub, entries) = (
            self.env.active_hub,
            &self.env.machines[HUBS[0]].disk.entries,
        );
        let stored: Vec<_> = entries
            .keys()
            .filter_map(|key| job_of(key))
            .filter_map(|id| Stored::read(entries, id))
            .collect();
        for job in self.jobs(hub) {
            let scenario = &self.env.scenario;
            let Some((stage, Some(creator))) = stored
                .iter()
                .find(|stored| Some(&stored.key) == job.key.as_ref())
                .map(|stored| (stored.stage, stored.call))
            else {
                continue;
            };
            let work = |call: usize| scenario.works[scenario.calls[call].work];
            let is_for_job = |call: usize| {
                call == creator
                    || work(call)
                        .key
                        .is_some_and(|key| Some(key) == work(creator).key)
            };
            let was_paused = scenario.actions.iter().any(|(.., action)| matches!(action, Action::Call(call, Command::Pause) if is_for_job(*call)));
            if stage == JobStage::Paused && was_paused {
                self.control(hub, &job, Signal::Resume);
            }
        }
        self.abort_forgotten_attempts();
    }

    /// A plain worker cannot list its attempts, so a hub cannot stop one whose record was gone before the two met (16.3.3).
    fn abort_forgotten_attempts(&mut self) {
        let Some(plain) = self.env.scenario.cluster.hub.as_ref().unwrap().plain else {
            return;
        };
        let hub = self.env.active_hub;
        let process = (hub, self.env.machines[hub].boot);
        for job in self.jobs(plain) {
            let number = job.key.as_ref().and_then(|key| key.split('-').nth(1));
            let deletion = Fact::HubStored(number.unwrap().parse().unwrap(), None);
            let meeting = Fact::Link(plain, LinkState::Online);
            let mut earlier =
                self.env.history.iter().take_while(|entry| {
                    (entry.host, entry.boot) != process || entry.fact != meeting
                });
            if earlier.any(|entry| entry.fact == deletion) {
                self.control(plain, &job, Signal::Abort);
            }
        }
    }
}

impl Process {
    pub(super) fn start_hub(&mut self, env: &mut Env) {
        let Some(setup) = env
            .scenario
            .cluster
            .hub
            .as_ref()
            .filter(|_| HUBS.contains(&self.host))
        else {
            return;
        };
        let mut index = HubIndex::default();
        if let Some((segment_jobs, hash_mask)) = setup.archive {
            index.archive_eagerly(segment_jobs, hash_mask);
        }
        let mut loads = Vec::new();
        while let Some((key, value)) = env.machines[HUBS[0]]
            .disk
            .entries
            .range(index.remaining())
            .next()
        {
            let mut value = value.clone();
            if key.starts_with(b"HN") {
                let (is_damaged, at) = (env.rng.one_in(6), env.rng.index(value.len()));
                value[at] ^= u8::from(is_damaged);
                loads.push(Step::Load { is_damaged });
            }
            index.extend(vec![(key.clone(), value)]).unwrap();
        }
        let name = self.endpoint.node().app_id();
        index.claim(name, &setup.config).unwrap();
        self.endpoint.start_hub(
            env.now(),
            env.wall_clock(self.host),
            setup.config.clone(),
            index,
        );
        for step in loads {
            env.record(self.host, Fact::Archive(step));
        }
    }

    pub(super) fn complete_read(&mut self, env: &mut Env, keys: &[Vec<u8>]) {
        if env.active_hub != self.host {
            return self.fence();
        }
        let entries = &env.machines[HUBS[0]].disk.entries;
        let is_ok = env.machines[self.host].disk.failing_until <= env.at;
        let values = is_ok.then(|| keys.iter().map(|key| entries.get(key).cloned()).collect());
        if keys.iter().any(|key| matches!(key[1], b'R' | b'T')) {
            env.record(self.host, Fact::Archive(Step::Fetch { is_ok }));
        }
        self.endpoint.handle_hub_read(
            env.now(),
            values.ok_or_else(|| "connection lost".to_owned()),
        );
    }

    pub(super) const fn fence(&mut self) {
        self.exit = Some((100, None));
    }

    /// Identifies an attempt by its key, which the worker lists.
    pub(super) fn attempt(&mut self, env: &Env, run: usize, start: &Start) -> Option<Fact> {
        let is_plain = env.scenario.cluster.hub.as_ref()?.plain == Some(self.host);
        let listed = self
            .endpoint
            .jobs(env.now())
            .into_iter()
            .find(|job| job.id == start.request);
        let key = listed.unwrap().key.unwrap();
        let mut numbers = key.split('-').skip(1).map(|number| number.parse().unwrap());
        let (job, number) = (numbers.next().unwrap(), numbers.next().unwrap() as u32);
        assert_eq!(
            start.attempt,
            if is_plain { 1 } else { number },
            "a handler gets the wrong attempt number"
        );
        Some(Fact::Attempt {
            run,
            job,
            number,
            is_plain,
        })
    }
}

impl Env {
    /// To a new hub, the reserved jobs have attempts.
    fn inherit_reservations(&mut self) {
        let entries = &self.machines[HUBS[0]].disk.entries;
        let ids: BTreeSet<_> = entries.keys().filter_map(|key| job_of(key)).collect();
        let jobs = ids
            .into_iter()
            .filter_map(|id| Some((id, Stored::read(entries, id)?)));
        let jobs: Vec<_> = jobs.filter(|(_, job)| job.is_unconfirmed()).collect();
        self.inherited = jobs.iter().map(|(id, _)| *id).collect();
        for (id, job) in jobs {
            self.record(self.active_hub, Fact::HubStored(id, Some(Box::new(job))));
        }
    }

    pub(super) fn record_hub_commit(&mut self, changes: &[Change]) {
        archive::check_commit(&self.machines[HUBS[0]].disk.entries, changes);
        for job in changes
            .iter()
            .filter_map(|(key, _)| job_of(key))
            .collect::<BTreeSet<_>>()
        {
            let mut stored = Stored::read(&self.machines[HUBS[0]].disk.entries, job);
            if !self.inherited.contains(&job) {
                stored = stored.map(Stored::queued_if_reserved);
            }
            self.record(self.active_hub, Fact::HubStored(job, stored.map(Box::new)));
        }
        if self.scenario.cluster.has_plans() {
            let state = State::read(&self.machines[HUBS[0]].disk.entries);
            self.record(self.active_hub, Fact::HubCommitted(Box::new(state)));
        }
    }
}
