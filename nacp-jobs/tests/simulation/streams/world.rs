//! Runs the hosts in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::time::{Duration, Instant};

use nacp_link::OverflowPolicy;

use super::host::{Host, Input};
use super::network::Network;
use super::oracle;
use super::record::Record;
use super::scenario::{Fault, GATEWAY, NAMES, Setup};
use crate::leaks::Sightings;
use crate::rng::Rng;

/// The time that each phase of a run may take.
const PATIENCE: u64 = 300_000;
const MAX_STEPS: u64 = 1_000_000;

pub(super) struct World {
    pub(super) env: Env,
    hosts: BTreeMap<usize, Host>,
}

/// Everything outside the hosts.
pub(super) struct Env {
    pub(super) setup: Setup,
    pub(super) jobs: Vec<Record>,
    pub(super) network: Network,
    pub(super) rng: Rng,
    pub(super) at: u64,
    pub(super) epoch: Instant,
    pub(super) are_stalls_over: bool,
    /// When each host first saw a link go offline.
    pub(super) first_offline: [Option<u64>; NAMES.len()],
    /// Each host that has begun to disconnect from an app, with that app.
    pub(super) leaving: BTreeSet<(usize, usize)>,
    pub(super) inputs: BTreeMap<(u64, u64), (usize, Input)>,
    steps: u64,
    is_traced: bool,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        let mut rng = Rng::new(seed);
        let mut setup = Setup::new(&mut rng);
        setup.has_shortages = seed % 7 == 3;
        setup.has_small_gateway = seed % 5 == 2;
        Self::of(setup, rng, is_traced)
    }

    pub(super) fn of(setup: Setup, rng: Rng, is_traced: bool) -> Self {
        let mut env = Env::new(setup, rng, is_traced);
        env.trace(0, format_args!("{setup:?}"));
        for job in 0..setup.jobs {
            let record = Record::new(&mut env.rng, &setup);
            env.wake(record.plan.at, record.plan.caller, Input::Submit(job));
            for (at, host, fault) in setup.faults(&mut env.rng, job, &record.plan) {
                env.wake(at, host, Input::Fault(fault));
            }
            env.jobs.push(record);
        }
        let hosts = (0..setup.apps).chain(setup.has_gateway.then_some(GATEWAY));
        let hosts = hosts
            .map(|index| (index, Host::new(&mut env, index)))
            .collect();
        Self { env, hosts }
    }

    pub(super) fn run(&mut self) {
        let last_fault = self.env.inputs.last_key_value().unwrap().0.0;
        self.run_until(last_fault);
        self.wait_while(PATIENCE, oracle::unfinished);
        self.env.are_stalls_over = true;
        for index in self.hosts.keys() {
            self.env.wake(0, *index, Input::Unstall);
        }
        self.wait_while(PATIENCE, oracle::unfinished);
        // A worker waits longer than the grace period for the response to a status that was evicted (15.2.2).
        let setup = &self.env.setup;
        let evicts = matches!(
            setup.overflow,
            OverflowPolicy::Evict | OverflowPolicy::Strict
        );
        let patience = PATIENCE + if evicts { setup.grace() } else { 0 };
        self.wait_while(patience, |env, host| {
            oracle::unfinished(env, host).or_else(|| oracle::leak(host))
        });
        self.env.jobs.iter().for_each(oracle::check_job);
        for host in self.hosts.values_mut() {
            oracle::check_totals(&self.env, host);
            oracle::check_charges(&self.env, host);
        }
    }

    fn wait_while(&mut self, patience: u64, problem: fn(&Env, &mut Host) -> Option<String>) {
        let start = self.env.at;
        loop {
            self.run_until(self.env.at + 1000 + (self.env.at - start) / 2);
            let Some(problem) = self
                .hosts
                .values_mut()
                .find_map(|host| problem(&self.env, host))
            else {
                return;
            };
            assert!(self.env.at < start + patience, "{problem}");
        }
    }

    fn run_until(&mut self, end: u64) {
        let env = &mut self.env;
        loop {
            let input_at = env
                .inputs
                .first_key_value()
                .map_or(u64::MAX, |(key, _)| key.0);
            let host = self
                .hosts
                .values_mut()
                .min_by_key(|host| host.deadline)
                .unwrap();
            let next = input_at.min(host.deadline);
            env.at = next.clamp(env.at, end);
            if next > end {
                return;
            }
            if host.deadline < input_at {
                host.endpoint.handle_timeout(env.now());
                host.drive(env);
                continue;
            }
            let (index, input) = env.inputs.pop_first().unwrap().1;
            let host = self.hosts.get_mut(&index).unwrap();
            if matches!(input, Input::Fault(Fault::Restart)) {
                env.crash(index);
                env.leaving.retain(|(host, _)| *host != index);
                *host = Host::new(env, index);
            }
            let is_read = matches!(input, Input::Read(..));
            host.handle(env, input);
            // As in a driver, the messages of one read form a batch.
            if !(is_read && env.has_read_due(index)) {
                host.drive(env);
            }
        }
    }
}

impl Env {
    #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
    pub(super) fn new(setup: Setup, rng: Rng, is_traced: bool) -> Self {
        Self {
            setup,
            jobs: Vec::new(),
            network: Network::default(),
            rng,
            at: 0,
            epoch: Instant::now(),
            are_stalls_over: false,
            first_offline: [None; NAMES.len()],
            leaving: BTreeSet::new(),
            inputs: BTreeMap::new(),
            steps: 0,
            is_traced,
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.epoch + Duration::from_millis(self.at)
    }

    pub(super) fn step(&mut self) {
        self.steps += 1;
        assert!(self.steps < MAX_STEPS, "an endpoint spins");
    }

    pub(super) fn wake(&mut self, delay: u64, host: usize, input: Input) {
        self.step();
        self.inputs
            .insert((self.at + delay, self.steps), (host, input));
    }

    pub(super) fn trace(&self, host: usize, what: Arguments<'_>) {
        if self.is_traced {
            println!("{:6} {} {:.300}", self.at, NAMES[host], what.to_string());
        }
    }

    pub(super) fn has_read_due(&self, host: usize) -> bool {
        matches!(self.inputs.first_key_value(), Some(((at, _), (to, Input::Read(..)))) if (*at, *to) == (self.at, host))
    }

    fn crash(&mut self, host: usize) {
        self.cut(host, 0);
        self.inputs.retain(|_, (to, input)| {
            *to != host || matches!(input, Input::Submit(_) | Input::Fault(_) | Input::GiveUp(_))
        });
        for job in self
            .jobs
            .iter_mut()
            .filter(|job| job.involves(host, self.at))
        {
            job.seen.has_lost_link = true;
        }
    }
}

#[test]
fn the_search_for_leaks_sees_running_requests() {
    Sightings::require(&["caller", "io", "streams", "worker"], |seed, sightings| {
        let mut world = World::new(seed, false);
        for step in 1..=20 {
            world.run_until(step * 100);
            for host in world.hosts.values() {
                sightings.inspect(&host.endpoint);
            }
        }
    });
}
