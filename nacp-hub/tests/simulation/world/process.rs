//! The driver of one endpoint.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::wire::Control;
use nacp_jobs::{CallId, Change, Effect, Endpoint, RunId, SharedSlots};
use nacp_link::{
    Admittance, Config, DialId, Event, JobAccess, JobAction, Node, PeerId, Rights, RunningId,
    Settlement, Token, Verdict, Wish,
};
use nacp_proto::{Accepted, AppId, Decl, Entry};

use super::handler::Run;
use super::{Env, known_key};
use crate::history::Fact;
use crate::scenario::{ABILITY, Boundary, GATEWAYS, HUBS, Host, JOBS, WATCHER, WORKERS, app_of};

/// How long each phase of a graceful shutdown may take.
const SHUTDOWN_TIMEOUT: u64 = 500;

pub(super) struct Process {
    pub(super) host: Host,
    pub(super) endpoint: Endpoint,
    pub(super) deadline: u64,
    pub(super) suspended_until: u64,
    /// Set to end the process, with its downtime.
    pub(super) exit: Option<(u64, Option<Boundary>)>,
    /// The phase of a graceful shutdown, and the downtime after it.
    pub(super) shutdown: Option<(Shutdown, u64)>,
    pub(super) is_bad_release: bool,
    pub(super) dials: HashMap<DialId, Host>,
    pub(super) last_dialled: Option<Host>,
    pub(super) sockets: BTreeMap<PeerId, usize>,
    /// The calls that have not been released, each with whether it has finished.
    pub(super) calls: BTreeMap<CallId, (usize, bool)>,
    pub(super) runs: BTreeMap<RunId, Run>,
    pub(super) waiters: BTreeMap<u64, Waiter>,
    handlers: Vec<&'static str>,
    shared_slots: Option<SharedSlots>,
    last_token: u64,
}

pub(super) enum Input {
    Dial(Host),
    Read(usize),
    /// A slow connection has taken so many messages, or brought a part of one.
    Accepted(PeerId, Accepted),
    Progress(usize),
    Written(Vec<Change>),
    Loaded(Vec<Vec<u8>>),
    Fenced,
    Continue(RunId),
    Consume(RunningId),
    Shutdown(Shutdown),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shutdown {
    Drain,
    Terminate,
    Flush,
    Exit,
}

/// What a token was issued for.
#[derive(Debug)]
pub(super) enum Waiter {
    Run(RunId),
    Abort(usize),
    Signal,
    /// With the key of the job.
    Steer(String),
    Shutdown(Shutdown),
}

impl Process {
    pub(super) fn new(env: &mut Env, host: Host) -> Self {
        env.machine(host).boot += 1;
        let (cluster, now, unix) = (&env.scenario.cluster, env.now(), env.wall_clock(host));
        let config = Config::new(AppId::new(app_of(host)).unwrap())
            .rights(rights(env, host))
            .admittance(admittance(env, host))
            .is_gateway(GATEWAYS.contains(&host))
            .decl(declaration(env, host))
            .ack_timeout(Duration::from_secs(1))
            .connect_timeout(Duration::from_secs(3))
            .response_timeout(Duration::from_millis(SHUTDOWN_TIMEOUT - 100))
            .reconnect_grace(Duration::from_millis(cluster.grace))
            .heartbeat_interval(cluster.heartbeat.map(Duration::from_millis))
            .queue_max_count(cluster.backlog);
        let seed: [u8; 32] = env.rng.bytes();
        let mut node = Node::new(config, now, unix.as_millis() as f64, seed).unwrap();
        // One process in four stays at `wire` 2.
        if !seed[0].is_multiple_of(4) {
            node.enable_fast_path();
        }
        let mut endpoint = Endpoint::new(node, cluster.config.clone(), now, unix);
        let shared = cluster.slots.filter(|_| cluster.shares_slots);
        Self {
            host,
            shared_slots: shared.map(|count| endpoint.shared_slots(count)),
            endpoint,
            deadline: u64::MAX,
            suspended_until: 0,
            exit: None,
            shutdown: None,
            is_bad_release: env.at < env.machines[host].bad_release_until,
            dials: HashMap::new(),
            last_dialled: None,
            sockets: BTreeMap::new(),
            calls: BTreeMap::new(),
            runs: BTreeMap::new(),
            waiters: BTreeMap::new(),
            handlers: Vec::new(),
            last_token: 0,
        }
    }

    pub(super) fn boot(&mut self, env: &mut Env) {
        self.register_handlers(env);
        if env.scenario.cluster.stored.contains(&self.host) {
            let entries = env.machine(self.host).disk.entries.clone();
            self.endpoint
                .restore(env.now(), entries.into_iter().collect());
        }
        let jobs = self.endpoint.jobs(env.now()).into_iter();
        env.record(
            self.host,
            Fact::Booted(
                jobs.map(|job| (known_key(&job.key.unwrap()), job.quarantined))
                    .collect(),
            ),
        );
        self.start_hub(env);
        env.network.listening.insert(self.host);
        for target in env.scenario.cluster.dial_targets(self.host) {
            env.wake(1, self.host, Input::Dial(target));
        }
    }

    pub(super) fn update_handlers(&mut self, env: &mut Env) {
        self.register_handlers(env);
        self.endpoint
            .declare(env.now(), declaration(env, self.host));
    }

    fn register_handlers(&mut self, env: &Env) {
        let before = std::mem::replace(&mut self.handlers, offered(env, self.host));
        for name in JOBS {
            if !self.handlers.contains(&name) {
                self.endpoint.remove_handler(env.now(), name);
            } else if !before.contains(&name) {
                let (now, limit) = (env.now(), env.scenario.cluster.slots);
                match self.shared_slots {
                    Some(slots) => {
                        self.endpoint
                            .add_sharing_handler(now, name.into(), limit, slots)
                    }
                    None => self.endpoint.add_handler(now, name.into(), limit),
                };
            }
        }
    }

    pub(super) fn token(&mut self, waiter: Waiter) -> Token {
        self.last_token += 1;
        self.waiters.insert(self.last_token, waiter);
        Token(self.last_token)
    }

    pub(super) fn handle(&mut self, env: &mut Env, input: Input) {
        match input {
            Input::Dial(target) => self.dial(env, target),
            Input::Read(socket) => self.read(env, socket),
            Input::Accepted(peer, sent) => {
                self.endpoint
                    .node_mut()
                    .handle_accepted(env.now(), peer, sent)
            }
            Input::Progress(socket) => self.read_part(env, socket),
            Input::Written(changes) => self.complete_write(env, &changes),
            Input::Loaded(keys) => self.complete_read(env, &keys),
            Input::Fenced => self.fence(),
            Input::Continue(run) => self.continue_run(env, run),
            Input::Consume(receipt) => self.endpoint.consume_part(env.now(), &receipt),
            Input::Shutdown(phase) => self.shut_down(env, phase, 0),
        }
    }

    pub(super) fn shut_down(&mut self, env: &mut Env, phase: Shutdown, downtime: u64) {
        if self.shutdown.is_some_and(|(current, _)| current >= phase) {
            return;
        }
        let downtime = self.shutdown.map_or(downtime, |(_, downtime)| downtime);
        self.shutdown = Some((phase, downtime));
        let next = match phase {
            Shutdown::Drain => {
                self.endpoint.drain(env.now());
                Shutdown::Terminate
            }
            Shutdown::Terminate => Shutdown::Flush,
            Shutdown::Flush => Shutdown::Exit,
            Shutdown::Exit => return self.exit = Some((downtime, None)),
        };
        let token = self.token(Waiter::Shutdown(next));
        if phase == Shutdown::Terminate {
            env.network.listening.remove(self.host);
            self.endpoint.terminate(env.now(), Some(token));
        } else {
            self.endpoint.wait_idle(env.now(), token);
        }
        env.wake(SHUTDOWN_TIMEOUT, self.host, Input::Shutdown(next));
    }

    pub(super) fn drive(&mut self, env: &mut Env) {
        let now = env.now();
        loop {
            env.step();
            self.transmit(env);
            let Some(effect) = self.endpoint.poll_effect(now) else {
                break;
            };
            self.apply(env, effect);
        }
        assert_eq!(
            self.endpoint.node_mut().poll_transmit(),
            None,
            "a transmit is left behind"
        );
        self.deadline = self.endpoint.poll_timeout().map_or(u64::MAX, |at| {
            (at - env.epoch).as_nanos().div_ceil(1_000_000) as u64
        });
    }

    fn apply(&mut self, env: &mut Env, effect: Effect) {
        match effect {
            Effect::Node(Event::Dial(dial)) => self.connect(env, dial),
            Effect::Node(Event::Settled { token, settlement }) => {
                self.settle(env, token, settlement == Settlement::Delivered)
            }
            Effect::Node(Event::Authorize(it)) => {
                // The ids of one prefix would have one share.
                let mut terms = nacp_link::Terms::default();
                terms.principal = Some(it.app.as_str().into());
                let node = self.endpoint.node_mut();
                node.handle_admitted(env.now(), it.id, Verdict::Admit, terms)
            }
            Effect::Node(Event::Request(request)) => self.serve(env, &request),
            Effect::Node(Event::Link(change)) => env.record(
                self.host,
                Fact::Link(env.host(change.app.as_str()), change.state),
            ),
            Effect::Controlled { token, answer } => {
                if let Some(Waiter::Steer(key)) = self.waiters.get(&token.0)
                    && let Some(stage) = answer.result().and_then(Control::outcome)
                {
                    env.record(self.host, Fact::Steered(key.clone(), stage));
                }
                self.settle(env, token, true);
            }
            Effect::HubRead(keys) => {
                let time = env.rng.range(0..=env.scenario.cluster.max_write_time);
                env.wake(time, self.host, Input::Loaded(keys));
            }
            Effect::Write(changes) | Effect::HubWrite(changes) => self.begin_write(env, changes),
            Effect::Start(start) => self.start_run(env, *start),
            Effect::Signal {
                request,
                run,
                signal,
                ..
            } => self.signal_job(env, request, run, signal),
            Effect::Interrupt { run, reason } => self.interrupt_run(env, run, reason),
            effect => self.observe_call(env, effect),
        }
    }

    fn settle(&mut self, env: &mut Env, token: Token, is_ok: bool) {
        match self
            .waiters
            .remove(&token.0)
            .expect("a token settles twice")
        {
            Waiter::Run(run) => self.complete_operation(env, run, is_ok),
            Waiter::Abort(call) if is_ok => env.record(self.host, Fact::AbortConfirmed { call }),
            Waiter::Abort(_) | Waiter::Signal | Waiter::Steer(_) => {}
            Waiter::Shutdown(phase) => env.wake(0, self.host, Input::Shutdown(phase)),
        }
    }
}

/// Allows everything, except that [`WATCHER`] only watches.
struct Permissions;

impl Rights for Permissions {
    fn allow(&self, _: &AppId, _: Wish<'_>) -> bool {
        true
    }

    fn allow_offer(&self, _: &AppId, _: &str) -> Option<bool> {
        Some(true)
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        Some(app.as_str() != WATCHER || access.action == JobAction::Watch)
    }
}

fn rights(env: &Env, host: Host) -> Option<Arc<dyn Rights>> {
    let (cluster, is_hub) = (&env.scenario.cluster, HUBS.contains(&host));
    (is_hub && cluster.callers.contains(&WATCHER)).then(|| Arc::new(Permissions) as _)
}

/// A policy makes each caller a user of its own, with a share of the retained outcomes.
fn admittance(env: &Env, host: Host) -> Admittance {
    let has_shares =
        env.scenario.cluster.config.max_results < nacp_jobs::Config::default().max_results;
    match has_shares && WORKERS.contains(&host) {
        true => Admittance::Ask,
        false => Admittance::All,
    }
}

fn offered(env: &Env, host: Host) -> Vec<&'static str> {
    let removed = &env.machines[host].removed_until;
    JOBS.into_iter()
        .filter(|name| {
            WORKERS.contains(&host) && removed.get(name).is_none_or(|until| *until <= env.at)
        })
        .collect()
}

fn declaration(env: &Env, host: Host) -> Decl {
    let at_most = env.scenario.cluster.slots.map(|slots| slots as u64);
    let entry = |name: &str, at_most| Entry {
        name: name.into(),
        at_most,
        ..Entry::default()
    };
    Decl {
        events: offered(env, host)
            .into_iter()
            .map(|name| entry(name, at_most))
            .collect(),
        abilities: Vec::from_iter(WORKERS.contains(&host).then(|| entry(ABILITY, None))),
    }
}
