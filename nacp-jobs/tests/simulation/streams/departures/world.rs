//! The phases of a run.

use std::collections::BTreeSet;

use super::oracle;
use super::plan::{Action, CLIENTS, Plan, SERVERS, Story};
use super::process::Process;
use crate::rng::Rng;
use crate::streams::fleet::{Agenda, Fleet};
use crate::streams::scenario::Setup;
use crate::streams::world::Env;

/// An old server forgets a client that has moved well before the next deploy.
pub(super) const GRACE: u64 = 50_000;

pub(super) struct World {
    pub(super) scene: Scene,
    processes: Fleet<Process>,
    end: u64,
}

/// Everything outside the processes.
pub(super) struct Scene {
    pub(super) env: Env,
    pub(super) agenda: Agenda<Action>,
    pub(super) clients: [Client; CLIENTS],
    /// The argument of a request is its index here.
    pub(super) records: Vec<Record>,
    backends: Vec<(u64, usize)>,
    pub(super) reached: BTreeSet<&'static str>,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    pub(super) leaves: bool,
    /// The host at which it was last online.
    pub(super) host: Option<usize>,
    /// Whether it has departed, and has not been online since.
    pub(super) is_away: bool,
    /// When the last call or job from or to it is over.
    pub(super) busy_until: u64,
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) plan: Plan,
    pub(super) is_sent: bool,
    /// The hosts that have started it.
    pub(super) runs: Vec<usize>,
    pub(super) has_ended: bool,
}

impl Scene {
    /// Returns the host to which the proxy sends a new connection.
    pub(super) fn backend(&self) -> usize {
        self.backends
            .iter()
            .rfind(|(at, _)| *at <= self.env.at)
            .unwrap()
            .1
    }

    pub(super) fn schedule(&mut self, delay: u64, host: usize, action: Action) {
        self.agenda.schedule(self.env.at + delay, host, action);
    }

    pub(super) fn note(&mut self, situation: &'static str, is_reached: bool) {
        self.reached.extend(is_reached.then_some(situation));
    }
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        let mut rng = Rng::new(seed);
        let (mut setup, story) = (Setup::new(&mut rng), Story::new(&mut rng));
        (setup.has_gateway, setup.mishaps, setup.bandwidth) = (false, None, u64::MAX);
        let (mut env, mut agenda) = (Env::new(setup, rng, is_traced), Agenda::new());
        env.network.tap = Some(Vec::new());
        env.trace(
            0,
            format_args!("{:?} {:?} {setup:?}", story.leaves, story.backends),
        );
        for host in (0..CLIENTS).chain(SERVERS) {
            agenda.boot(&mut env, 0, host);
        }
        for (at, host, action) in story.actions {
            agenda.schedule(at, host, action);
        }
        let records = story.plans.into_iter().map(|plan| Record {
            plan,
            is_sent: false,
            runs: Vec::new(),
            has_ended: false,
        });
        let scene = Scene {
            env,
            agenda,
            clients: story.leaves.map(|leaves| Client {
                leaves,
                ..Client::default()
            }),
            records: records.collect(),
            backends: story.backends,
            reached: BTreeSet::new(),
        };
        Self {
            scene,
            processes: Fleet::new(),
            end: story.end,
        }
    }

    pub(super) fn run(&mut self) {
        let (scene, processes) = (&mut self.scene, &mut self.processes);
        processes.run_until(scene, self.end);
        oracle::check_requests(scene);
        oracle::check_lasting(scene, &processes.0[&scene.backend()]);
        for host in (0..CLIENTS).chain(SERVERS) {
            scene.schedule(0, host, Action::Close);
        }
        processes.run_until(scene, self.end + 10_000);
        for process in processes.0.values_mut() {
            oracle::check_empty(scene, process);
        }
    }
}
