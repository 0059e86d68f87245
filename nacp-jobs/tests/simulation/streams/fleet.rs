//! Runs processes that exit and restart, in virtual time.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use super::host::{Host, Input};
use super::scenario::{GATEWAY, NAMES};
use super::world::Env;

/// The running process of each host.
pub(super) struct Fleet<P>(pub(super) BTreeMap<usize, Box<P>>);

/// The driver of one endpoint, from its start to its exit.
pub(super) trait Program {
    /// Everything outside the processes.
    type Scene;
    type Action: Debug;

    fn parts(scene: &mut Self::Scene) -> (&mut Env, &mut Agenda<Self::Action>);
    /// Returns whether an action is discarded when its process exits.
    fn is_timer(action: &Self::Action) -> bool;
    fn boot(scene: &mut Self::Scene, index: usize) -> Self;
    fn host(&mut self) -> &mut Host;
    fn act(&mut self, scene: &mut Self::Scene, action: Self::Action);
    fn handle(&mut self, scene: &mut Self::Scene, input: Input);
    /// Applies all effects. Returns the downtime if the process has exited.
    fn drive(&mut self, scene: &mut Self::Scene) -> Option<u64>;
}

/// The future actions of all hosts.
pub(super) struct Agenda<A> {
    /// `None` starts a process.
    actions: BTreeMap<(u64, u64), (usize, Option<A>)>,
    /// When each host's last or next process starts.
    boots: [u64; NAMES.len()],
    scheduled: u64,
}

impl<A> Agenda<A> {
    pub(super) const fn new() -> Self {
        Self {
            actions: BTreeMap::new(),
            boots: [0; NAMES.len()],
            scheduled: 0,
        }
    }

    pub(super) fn boot(&mut self, env: &mut Env, delay: u64, host: usize) {
        self.boots[host] = env.at + delay;
        env.cut(host, delay);
        self.insert(env.at + delay, host, None);
    }

    pub(super) fn schedule(&mut self, at: u64, host: usize, action: A) {
        self.insert(at, host, Some(action));
    }

    pub(super) fn last_time(&self) -> u64 {
        self.actions.last_key_value().unwrap().0.0
    }

    fn insert(&mut self, at: u64, host: usize, action: Option<A>) {
        self.scheduled += 1;
        self.actions.insert((at, self.scheduled), (host, action));
    }
}

impl<P: Program> Fleet<P> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn run_until(&mut self, scene: &mut P::Scene, end: u64) {
        loop {
            let (env, Agenda { actions, .. }) = P::parts(scene);
            let input_at = env.inputs.keys().next().map_or(u64::MAX, |key| key.0);
            let action_at = actions.keys().next().map_or(u64::MAX, |key| key.0);
            let timers = self
                .0
                .iter_mut()
                .map(|(index, it)| (it.host().deadline, *index));
            let (timer_at, host) = timers.min().unwrap_or((u64::MAX, 0));
            let next = input_at.min(action_at).min(timer_at);
            env.at = next.clamp(env.at, end);
            if next > end {
                return;
            }
            if next == action_at {
                let (host, action) = actions.pop_first().unwrap().1;
                self.act(scene, host, action);
            } else if next == input_at {
                let (host, input) = env.inputs.pop_first().unwrap().1;
                self.deliver(scene, host, input);
            } else {
                let process = self.0.get_mut(&host).unwrap();
                process.host().endpoint.handle_timeout(env.now());
                self.drive(scene, host);
            }
        }
    }

    fn act(&mut self, scene: &mut P::Scene, host: usize, action: Option<P::Action>) {
        let env = P::parts(scene).0;
        match (action, self.0.get_mut(&host)) {
            (None, _) => {
                env.trace(host, format_args!("Boot"));
                self.0.insert(host, Box::new(P::boot(scene, host)));
            }
            (Some(action), Some(process)) => {
                env.trace(host, format_args!("{action:?}"));
                process.act(scene, action);
            }
            (Some(_), None) => return,
        }
        self.drive(scene, host);
    }

    fn deliver(&mut self, scene: &mut P::Scene, host: usize, input: Input) {
        let Some(process) = self.0.get_mut(&host) else {
            // Nothing listens, so new connections are reset.
            let (env, agenda) = P::parts(scene);
            return env.cut(host, agenda.boots[host] - env.at);
        };
        let is_read = matches!(input, Input::Read(..));
        process.handle(scene, input);
        if !(is_read && P::parts(scene).0.has_read_due(host)) {
            self.drive(scene, host);
        }
    }

    fn drive(&mut self, scene: &mut P::Scene, host: usize) {
        if let Some(downtime) = self.0.get_mut(&host).unwrap().drive(scene) {
            self.0.remove(&host);
            let (env, agenda) = P::parts(scene);
            agenda
                .actions
                .retain(|_, (to, action)| *to != host || !action.as_ref().is_some_and(P::is_timer));
            agenda.boot(env, downtime, host);
        }
    }
}

/// Returns the hosts that a process dials.
pub(super) fn dial_targets(env: &Env, index: usize, servers: &Range<usize>) -> Range<usize> {
    match env.setup.has_gateway {
        true if index != GATEWAY => GATEWAY..GATEWAY + 1,
        false if index < GATEWAY => servers.clone(),
        _ => 0..0,
    }
}
