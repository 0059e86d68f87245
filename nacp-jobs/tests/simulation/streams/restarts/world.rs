//! Runs the processes in virtual time.

use std::collections::BTreeMap;

use nacp_proto::Instance;

use super::oracle::{self, Counts};
use super::plan::{Action, Cluster, Kind};
use super::process::Process;
use super::record::{Record, Seen};
use crate::rng::Rng;
use crate::streams::host::Input;
use crate::streams::scenario::{GATEWAY, NAMES, Setup};
use crate::streams::world::Env;

/// The time that each phase of a run may take. It is below the long grace period, which must not be what ends a request.
const PATIENCE: u64 = 90_000;

pub(super) struct World {
    pub(super) scene: Scene,
    processes: BTreeMap<usize, Box<Process>>,
}

/// Everything outside the processes.
pub(super) struct Scene {
    pub(super) env: Env,
    pub(super) cluster: Cluster,
    pub(super) has_mishaps: bool,
    pub(super) records: Vec<Record>,
    /// By client and server.
    pub(super) disturbed_until: BTreeMap<(usize, usize), u64>,
    /// That of each host's latest process.
    pub(super) instances: [Option<Instance>; NAMES.len()],
    /// When each host's last or next process starts.
    boots: [u64; NAMES.len()],
    actions: BTreeMap<(u64, u64), (usize, Action)>,
    scheduled: u64,
}

impl Scene {
    pub(super) fn schedule(&mut self, delay: u64, host: usize, action: Action) {
        if matches!(action, Action::Boot) {
            self.boots[host] = self.env.at + delay;
            self.env.cut(host, delay);
        }
        self.scheduled += 1;
        self.actions
            .insert((self.env.at + delay, self.scheduled), (host, action));
    }
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        let mut rng = Rng::new(seed);
        let (mut setup, cluster) = (Setup::new(&mut rng), Cluster::new(&mut rng));
        (setup.latency, setup.bandwidth) = (rng.pick(&[2, 10, 30]), u64::MAX);
        setup.has_gateway = !rng.one_in(3);
        setup.mishaps = rng
            .pick(&[None, Some(15), Some(60)])
            .filter(|_| setup.has_gateway);
        let (plans, actions) = cluster.plan(&mut rng);
        let mut env = Env::new(setup, rng, is_traced);
        env.network.lateness = env.rng.pick(&[300, 1000, 3000]);
        env.network.tap = Some(Vec::new());
        env.trace(0, format_args!("{cluster:?} {setup:?}"));
        let records = plans.into_iter().map(|plan| Record {
            plan,
            seen: Seen::default(),
        });
        let mut scene = Scene {
            env,
            cluster,
            has_mishaps: setup.mishaps.is_some(),
            records: records.collect(),
            disturbed_until: BTreeMap::new(),
            instances: [None; NAMES.len()],
            boots: [0; NAMES.len()],
            actions: BTreeMap::new(),
            scheduled: 0,
        };
        for host in scene.cluster.clients.clone().chain([GATEWAY]) {
            scene.schedule(0, host, Action::Boot);
        }
        for (at, host, action) in actions {
            scene.schedule(at, host, action);
        }
        Self {
            scene,
            processes: BTreeMap::new(),
        }
    }

    pub(super) fn run(&mut self, counts: &mut Counts) {
        self.run_until(self.scene.actions.last_key_value().unwrap().0.0);
        self.wait_while(oracle::unfinished);
        // Events are sent at most once, so they are checked when the network is calm and every subscription has been renewed.
        self.scene.env.setup.mishaps = None;
        self.run_until(self.scene.env.at + 30_000);
        for server in self.scene.cluster.servers.clone() {
            self.scene.schedule(0, server, Action::Emit);
        }
        for index in 0..self.scene.records.len() {
            let plan = self.scene.records[index].plan;
            if plan.kind == Kind::Subscription {
                self.scene
                    .schedule(500, plan.client, Action::Release(index));
            }
        }
        self.wait_while(oracle::leak);
        oracle::check(&self.scene, counts);
    }

    fn wait_while(&mut self, problem: fn(&Scene, &Process) -> Option<String>) {
        let start = self.scene.env.at;
        loop {
            self.run_until(self.scene.env.at + 6000);
            let Some(problem) = self
                .processes
                .values()
                .find_map(|it| problem(&self.scene, it))
            else {
                return;
            };
            assert!(self.scene.env.at < start + PATIENCE, "{problem}");
        }
    }

    fn run_until(&mut self, end: u64) {
        loop {
            let Scene { env, actions, .. } = &mut self.scene;
            let input_at = env.inputs.keys().next().map_or(u64::MAX, |key| key.0);
            let action_at = actions.keys().next().map_or(u64::MAX, |key| key.0);
            let timers = self
                .processes
                .values()
                .map(|it| (it.host.deadline, it.host.index));
            let (timer_at, host) = timers.min().unwrap_or((u64::MAX, 0));
            let next = input_at.min(action_at).min(timer_at);
            env.at = next.clamp(env.at, end);
            if next > end {
                return;
            }
            if next == action_at {
                let (host, action) = actions.pop_first().unwrap().1;
                self.act(host, action);
            } else if next == input_at {
                let (host, input) = env.inputs.pop_first().unwrap().1;
                self.deliver(host, input);
            } else {
                self.processes
                    .get_mut(&host)
                    .unwrap()
                    .host
                    .endpoint
                    .handle_timeout(env.now());
                self.drive(host);
            }
        }
    }

    fn act(&mut self, host: usize, action: Action) {
        if matches!(action, Action::Boot) {
            self.processes
                .insert(host, Box::new(Process::new(&mut self.scene, host)));
        }
        if let Some(process) = self.processes.get_mut(&host) {
            self.scene.env.trace(host, format_args!("{action:?}"));
            process.act(&mut self.scene, action);
            self.drive(host);
        }
    }

    fn deliver(&mut self, host: usize, input: Input) {
        let scene = &mut self.scene;
        let Some(process) = self.processes.get_mut(&host) else {
            // Nothing listens, so new connections are reset.
            return scene.env.cut(host, scene.boots[host] - scene.env.at);
        };
        let is_read = matches!(input, Input::Read(..));
        process.handle(scene, input);
        if !(is_read && scene.env.has_read_due(host)) {
            self.drive(host);
        }
    }

    fn drive(&mut self, host: usize) {
        let (scene, process) = (&mut self.scene, self.processes.get_mut(&host).unwrap());
        process.drive(scene);
        if let Some(downtime) = process.server.exit() {
            self.processes.remove(&host);
            scene.actions.retain(|_, (to, action)| {
                *to != host || !matches!(action, Action::Return(_) | Action::DrainLimit)
            });
            scene.schedule(downtime, host, Action::Boot);
        }
    }
}
