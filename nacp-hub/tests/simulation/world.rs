//! Runs a scenario on real endpoints in virtual time.

mod calls;
mod disk;
mod faults;
mod handler;
mod hub;
mod network;
mod operator;
mod process;
mod settle;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::history::{Entry, Fact};
use crate::rng::Rng;
use crate::scenario::{Action, DAMAGED, HUBS, Host, KEYS, Key, Scenario};
use crate::stored::Entries;
use disk::Disk;
use network::Network;
use process::{Input, Process};

/// The wall clock at the start, in seconds since 1970.
const EPOCH: u64 = 1_800_000_000;

/// No scenario needs nearly so many events and effects.
const MAX_STEPS: u32 = 200_000;

pub(crate) struct World {
    env: Env,
    processes: BTreeMap<Host, Box<Process>>,
}

/// Everything outside the processes.
struct Env {
    scenario: Scenario,
    epoch: Instant,
    at: u64,
    steps: u32,
    rng: Rng,
    /// By time, and then in the order of scheduling.
    events: BTreeMap<(u64, u32), (Host, Event)>,
    machines: BTreeMap<Host, Machine>,
    active_hub: Host,
    /// The jobs that were reserved when it started.
    inherited: Vec<u64>,
    /// What the hub's store held before each commit, if it may be rewound.
    backups: Vec<Entries>,
    network: Network,
    history: Vec<Entry>,
}

/// What outlives a host's process.
#[derive(Default)]
struct Machine {
    boot: u32,
    disk: Disk,
    clock_offset: i64,
    bad_release_until: u64,
    removed_until: BTreeMap<&'static str, u64>,
}

enum Event {
    Action(Action),
    Boot,
    RestoreHandlers,
    /// For the process with this boot count.
    Input(u32, Input),
}

impl World {
    #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
    pub(crate) fn new(scenario: Scenario) -> Self {
        let (hosts, actions) = (scenario.cluster.hosts(), scenario.actions.clone());
        let mut env = Env {
            epoch: Instant::now(),
            at: 0,
            steps: 0,
            rng: Rng::new(!scenario.seed),
            events: BTreeMap::new(),
            machines: hosts
                .iter()
                .map(|host| (*host, Machine::default()))
                .collect(),
            active_hub: HUBS[0],
            inherited: Vec::new(),
            backups: Vec::new(),
            network: Network::default(),
            history: Vec::new(),
            scenario,
        };
        for host in hosts {
            env.schedule(0, host, Event::Boot);
        }
        for (at, host, action) in actions {
            env.schedule(at, host, Event::Action(action));
        }
        Self {
            env,
            processes: BTreeMap::new(),
        }
    }

    pub(crate) const fn scenario(&self) -> &Scenario {
        &self.env.scenario
    }

    pub(crate) fn history(&self) -> &[Entry] {
        &self.env.history
    }

    pub(crate) fn store(&mut self, host: Host) -> &mut Entries {
        &mut self.env.machine(host).disk.entries
    }

    pub(crate) fn run_until(&mut self, end: u64) {
        loop {
            let event = self
                .env
                .events
                .first_key_value()
                .map_or(u64::MAX, |((at, _), _)| *at);
            let timers = self
                .processes
                .values()
                .map(|process| (process.deadline.max(process.suspended_until), process.host));
            let (timer, host) = timers.min_by_key(|(at, _)| *at).unwrap_or((u64::MAX, ""));
            self.env.at = self.env.at.max(event.min(timer).min(end));
            if event.min(timer) > end {
                return;
            }
            if timer < event || (timer == event && self.env.rng.one_in(2)) {
                self.with(host, |process, env| {
                    process.endpoint.handle_timeout(env.now())
                });
            } else if let Some((_, (host, event))) = self.env.events.pop_first() {
                self.handle(host, event);
            }
        }
    }

    fn handle(&mut self, host: Host, event: Event) {
        if let Some(process) = self
            .processes
            .get(host)
            .filter(|process| process.suspended_until > self.env.at)
        {
            return self
                .env
                .schedule(process.suspended_until - self.env.at, host, event);
        }
        match event {
            Event::Action(action) => self.act(host, action),
            Event::Boot if !self.take_over(host) => {}
            Event::Boot => {
                self.processes
                    .insert(host, Box::new(Process::new(&mut self.env, host)));
                self.with(host, Process::boot);
            }
            Event::RestoreHandlers => self.with(host, Process::update_handlers),
            Event::Input(boot, input) if boot == self.env.machine(host).boot => {
                self.with(host, |process, env| process.handle(env, input))
            }
            Event::Input(..) => {}
        }
    }

    /// Gives a process an input, if it is running, and carries out the effects.
    fn with(&mut self, host: Host, input: impl FnOnce(&mut Process, &mut Env)) {
        let Some(process) = self.processes.get_mut(host) else {
            return;
        };
        input(process, &mut self.env);
        process.drive(&mut self.env);
        if let Some((downtime, boundary)) = process.exit {
            self.processes.remove(host);
            self.env.record(host, Fact::Exited(boundary));
            self.env.close_sockets(host);
            self.env.schedule(downtime, host, Event::Boot);
        }
    }
}

impl Env {
    fn now(&self) -> Instant {
        self.epoch + Duration::from_millis(self.at)
    }

    fn wall_clock(&self, host: Host) -> Duration {
        Duration::from_secs(EPOCH.saturating_add_signed(self.machines[host].clock_offset))
            + Duration::from_millis(self.at)
    }

    fn machine(&mut self, host: Host) -> &mut Machine {
        self.machines.get_mut(host).unwrap()
    }

    fn host(&self, name: &str) -> Host {
        self.machines.get_key_value(name).unwrap().0
    }

    fn step(&mut self) {
        self.steps += 1;
        assert!(self.steps < MAX_STEPS, "livelock: at {} ms", self.at);
    }

    fn schedule(&mut self, delay: u64, host: Host, event: Event) {
        self.step();
        self.events
            .insert((self.at + delay, self.steps), (host, event));
    }

    /// Schedules an input for the host's current process.
    fn wake(&mut self, delay: u64, host: Host, input: Input) {
        self.schedule(delay, host, Event::Input(self.machines[host].boot, input));
    }

    fn record(&mut self, host: Host, fact: Fact) {
        self.history.push(Entry {
            seq: self.history.len(),
            at: self.at,
            host,
            boot: self.machines[host].boot,
            fact,
        });
    }
}

fn known_key(key: &str) -> Key {
    KEYS.into_iter()
        .find(|known| *known == key)
        .unwrap_or(DAMAGED)
}
