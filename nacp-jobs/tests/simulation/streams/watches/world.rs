//! The phases of a run.

use std::collections::BTreeSet;

use nacp_proto::MessageId;

use super::plan::{Action, Cluster, Leave, Plan, Timer};
use super::process::Process;
use super::{downloads, oracle};
use crate::rng::Rng;
use crate::streams::fleet::{Agenda, Fleet};
use crate::streams::scenario::{GATEWAY, NAMES, Setup};
use crate::streams::world::Env;

pub(super) const HEARTBEAT: u64 = 10_000;
pub(super) const ACK_TIMEOUT: u64 = 2500;
/// The time for a change to reach every reader on a sound network.
const DELIVERY: u64 = 2500;
/// The time from the end of the last fault until every watch is up to date: a heartbeat finds a silent link, the gateway is
/// checked, the longest backoff passes, and the value travels.
const RECOVERY: u64 = HEARTBEAT + 2 * ACK_TIMEOUT + 5000 + DELIVERY;

pub(super) struct World {
    pub(super) scene: Scene,
    processes: Fleet<Process>,
}

/// Everything outside the processes.
pub(super) struct Scene {
    pub(super) env: Env,
    pub(super) agenda: Agenda<Action>,
    pub(super) cluster: Cluster,
    pub(super) plans: Vec<Plan>,
    /// The argument of a request is its index here.
    pub(super) attempts: Vec<Attempt>,
    /// The newest value of each server. Values only grow, and no two servers have the same.
    pub(super) values: [u64; NAMES.len()],
    /// When the last fault ends.
    pub(super) calm_at: u64,
    pub(super) reached: BTreeSet<&'static str>,
}

/// One submitted job.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) plan: Plan,
    pub(super) server: Option<usize>,
    /// The request that has last taken a slot.
    pub(super) request: Option<MessageId>,
    pub(super) has_begun: bool,
    /// Whether the handler has ended a watch as planned.
    pub(super) has_ended: bool,
    /// The number of the last item that earlier attempts of its download have delivered.
    pub(super) after: u64,
    /// Whether its server began to terminate while its handler ran.
    pub(super) was_terminated: bool,
    pub(super) written: Option<u64>,
    pub(super) read: Option<u64>,
    pub(super) left: Option<Leave>,
    /// Whether its caller has an outcome, or has crashed.
    pub(super) is_finished: bool,
}

impl Attempt {
    pub(super) const fn new(plan: Plan) -> Self {
        Self {
            plan,
            server: plan.server,
            request: None,
            has_begun: false,
            has_ended: false,
            after: 0,
            was_terminated: false,
            written: None,
            read: None,
            left: None,
            is_finished: false,
        }
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.left.is_none() && !self.is_finished
    }
}

impl Scene {
    pub(super) fn set_timer(&mut self, delay: u64, host: usize, timer: Timer) {
        self.agenda
            .schedule(self.env.at + delay, host, Action::Timer(timer));
    }

    pub(super) fn disturb(&mut self, time: u64) {
        self.calm_at = self.calm_at.max(self.env.at + time);
    }

    pub(super) fn note(&mut self, situation: &'static str, is_reached: bool) {
        self.reached.extend(is_reached.then_some(situation));
    }

    /// Returns a size that exceeds the first window.
    pub(super) fn large_size(&self) -> usize {
        self.env.setup.window.min(64 << 10) + 500
    }
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        Self::of(seed, is_traced, false)
    }

    pub(super) fn with_downloads(seed: u64, is_traced: bool) -> Self {
        Self::of(seed, is_traced, true)
    }

    fn of(seed: u64, is_traced: bool, has_downloads: bool) -> Self {
        let mut rng = Rng::new(seed);
        let (mut setup, mut cluster) = (Setup::new(&mut rng), Cluster::new(&mut rng));
        setup.bandwidth = u64::MAX;
        let (mut plans, mut actions) = cluster.plan(&mut rng);
        if has_downloads {
            downloads::add(&mut Rng::new(!seed), &mut cluster, &mut plans, &mut actions);
        }
        let (mut env, mut agenda) = (Env::new(setup, rng, is_traced), Agenda::new());
        env.network.lateness = env.rng.pick(&[300, 1000, 3000]);
        env.network.tap = Some(Vec::new());
        env.trace(0, format_args!("{cluster:?} {setup:?}"));
        for host in cluster.clients.clone().chain(GATEWAY..cluster.servers.end) {
            agenda.boot(&mut env, 0, host);
        }
        for (at, host, action) in actions {
            agenda.schedule(at, host, action);
        }
        let scene = Scene {
            env,
            calm_at: agenda.last_time(),
            agenda,
            cluster,
            plans,
            attempts: Vec::new(),
            values: [0; NAMES.len()],
            reached: BTreeSet::new(),
        };
        Self {
            scene,
            processes: Fleet::new(),
        }
    }

    pub(super) fn run(&mut self) {
        while self.scene.env.at < self.scene.calm_at
            || self.processes.0.values().any(|it| it.shutdown.is_some())
        {
            self.wait(100);
        }
        self.scene.env.setup.mishaps = None;
        self.check_after(RECOVERY, oracle::check_calm);
        self.tell_servers(Action::Change { is_large: false });
        self.check_after(DELIVERY, oracle::check_calm);
        if let Some(time) = downloads::longest(&self.scene.plans) {
            self.check_after(time, oracle::check_downloaded);
        }
        let Scene {
            env, agenda, plans, ..
        } = &mut self.scene;
        for (index, plan) in plans.iter().enumerate() {
            agenda.schedule(env.at, plan.client, Action::Leave(index, Leave::Release));
        }
        self.check_after(DELIVERY, oracle::check_calm);
        self.tell_servers(Action::Finish);
        self.check_after(HEARTBEAT, oracle::check_empty);
    }

    fn tell_servers(&mut self, action: Action) {
        for server in self.scene.cluster.servers.clone() {
            self.scene
                .agenda
                .schedule(self.scene.env.at, server, action);
        }
    }

    fn wait(&mut self, time: u64) {
        let end = self.scene.env.at + time;
        self.processes.run_until(&mut self.scene, end);
    }

    fn check_after(&mut self, time: u64, check: fn(&mut Scene, &mut Process)) {
        self.wait(time);
        for process in self.processes.0.values_mut() {
            check(&mut self.scene, process);
        }
    }
}
