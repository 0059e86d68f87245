//! The driver of one endpoint, from its start to its exit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::{Effect, Endpoint, HoldId, Streaming};
use nacp_link::{Answer, Config, Event, LinkState, Node, Wish};
use nacp_proto::{AppId, Decl, Entry};

use super::client::Handle;
use super::plan::{Action, CANCELLABLE, ORDINARY, RESUMABLE, SECRET, STREAM, Timer, WATCH};
use super::server::Server;
use super::shutdown::Shutdown;
use super::world::{ACK_TIMEOUT, HEARTBEAT, Scene};
use crate::streams::departures::Pace;
use crate::streams::fleet::{Agenda, Program, dial_targets};
use crate::streams::host::{Host, Input, app_id};
use crate::streams::scenario::GATEWAY;
use crate::streams::world::Env;

/// The name, the slots and the streams of each handler.
const HANDLERS: [(&str, u8, Option<Streaming>); 6] = [
    (WATCH, 64, Some(Streaming::Watch)),
    (SECRET, 64, Some(Streaming::Watch)),
    (STREAM, 2, Some(Streaming::Output)),
    (CANCELLABLE, 2, None),
    (ORDINARY, 64, None),
    (RESUMABLE, 4, Some(Streaming::Resumable)),
];

pub(super) struct Process {
    pub(super) host: Host,
    /// By the index of their plans.
    pub(super) handles: BTreeMap<usize, Handle>,
    /// By server.
    pub(super) paces: BTreeMap<usize, Pace>,
    pub(super) server: Server,
    pub(super) shutdown: Option<Shutdown>,
}

fn link_config(scene: &Scene, index: usize) -> Config {
    let config = Config::new(app_id(index))
        .is_gateway(index == GATEWAY)
        .ack_timeout(Duration::from_millis(ACK_TIMEOUT))
        .heartbeat_interval(Some(Duration::from_millis(HEARTBEAT)))
        .reconnect_grace(Duration::from_millis(scene.cluster.grace));
    if index <= GATEWAY {
        return config;
    }
    let events = HANDLERS.map(|(name, slots, _)| Entry {
        name: name.into(),
        at_most: Some(slots.into()),
        ..Entry::default()
    });
    let rights = |_: &AppId, wish: Wish<'_>| !matches!(wish, Wish::Run(SECRET));
    config.rights(Some(Arc::new(rights))).decl(Decl {
        events: events.into(),
        abilities: Vec::new(),
    })
}

fn endpoint(scene: &mut Scene, index: usize) -> Endpoint {
    let (link, env) = (link_config(scene, index), &mut scene.env);
    let (now, unix) = (env.now(), env.at + env.rng.range(0..=60_000));
    let mut node = Node::new(link, now, unix as f64, env.rng.bytes()).unwrap();
    if !env.rng.one_in(4) {
        node.enable_fast_path();
    }
    let mut config = nacp_jobs::Config::default();
    config.stream_window = env.setup.window as u64;
    config.keep_results = Duration::from_secs(1);
    let mut endpoint = Endpoint::new(node, config, now, Duration::from_millis(unix));
    endpoint.report_starts();
    for (name, slots, streaming) in HANDLERS.into_iter().filter(|_| index > GATEWAY) {
        let handler = endpoint.add_handler(now, name.into(), Some(slots.into()));
        if let Some(streaming) = streaming {
            endpoint.set_streaming(handler, streaming);
        }
        if matches!(name, WATCH | RESUMABLE | CANCELLABLE) {
            endpoint.set_cancellable(handler);
        }
    }
    endpoint
}

impl Program for Process {
    type Scene = Scene;
    type Action = Action;

    fn parts(scene: &mut Scene) -> (&mut Env, &mut Agenda<Action>) {
        (&mut scene.env, &mut scene.agenda)
    }

    fn is_timer(action: &Action) -> bool {
        matches!(action, Action::Timer(_))
    }

    fn boot(scene: &mut Scene, index: usize) -> Self {
        let mut endpoint = endpoint(scene, index);
        for target in dial_targets(&scene.env, index, &scene.cluster.servers) {
            scene.env.wake(1, index, Input::Dial(target));
            if scene.cluster.holds.get(index) == Some(&true) {
                endpoint.hold(
                    scene.env.now(),
                    HoldId(target as u64),
                    Some(&app_id(target)),
                );
            }
        }
        let mut process = Self {
            host: Host::of(index, endpoint),
            handles: BTreeMap::new(),
            paces: BTreeMap::new(),
            server: Server::default(),
            shutdown: None,
        };
        process.change(scene, false);
        process
    }

    fn host(&mut self) -> &mut Host {
        &mut self.host
    }

    fn act(&mut self, scene: &mut Scene, action: Action) {
        match action {
            Action::Cut(time) => {
                scene.env.cut(self.host.index, time);
                scene.disturb(time);
            }
            Action::Silence(time) => {
                scene.env.freeze(self.host.index);
                self.act(scene, Action::Cut(time));
            }
            Action::Crash { downtime } => self.crash(scene, downtime),
            Action::Drain { downtime } => self.drain(scene, downtime),
            Action::Terminate { downtime, awaited } => self.stop(scene, downtime, awaited),
            Action::Change { is_large } => self.change(scene, is_large),
            Action::Open(index) => self.open(scene, index),
            Action::Leave(index, how) => self.leave(scene, index, how),
            Action::Finish => self.finish_jobs(scene),
            Action::Timer(Timer::Reopen(index)) => self.submit(scene, index),
            Action::Timer(Timer::Read(index)) => self.read(scene, index),
            Action::Timer(Timer::Take(index)) => self.continue_reading(scene, index),
            Action::Timer(Timer::Produce(run)) => self.produce(scene, run),
            Action::Timer(Timer::Begin(run)) => self.begin(scene, run),
            Action::Timer(Timer::End(run)) => self.end_watch(scene, run),
            Action::Timer(Timer::Expired(attempt)) => self.check_expired(scene, attempt),
            Action::Timer(Timer::DrainLimit) => self.terminate(scene),
        }
    }

    fn handle(&mut self, scene: &mut Scene, input: Input) {
        match &input {
            Input::Dial(_) if self.is_terminating() => return,
            Input::Read(socket, bytes)
                if self.host.index > GATEWAY && scene.env.network.is_open(*socket) =>
            {
                self.server.acks.note_received(bytes)
            }
            _ => {}
        }
        self.host.handle(&mut scene.env, input);
    }

    fn drive(&mut self, scene: &mut Scene) -> Option<u64> {
        while let Some(effect) = self.host.next_effect(&mut scene.env) {
            if self.host.index < GATEWAY {
                match &effect {
                    Effect::Node(Event::Link(change)) => self.follow_link(scene, change),
                    Effect::Node(Event::Request(it)) => {
                        let (node, answer) =
                            (self.host.endpoint.node_mut(), Answer::failed("no handler"));
                        node.respond(scene.env.now(), &it.running, answer, None);
                    }
                    _ => {}
                }
                self.observe(scene, &effect);
            } else {
                self.serve(scene, effect);
            }
        }
        let sent = scene.env.network.tap.replace(Vec::new()).unwrap();
        for tapped in sent.iter().filter(|_| self.host.index > GATEWAY) {
            self.server.acks.note_sent(tapped);
        }
        self.host.rest(&scene.env);
        self.check_connected(scene);
        self.server.check_cancellations(self.host.endpoint.node());
        self.shutdown.as_ref()?.poll_exit(scene)
    }
}

impl Process {
    pub(super) fn is_online(&self, other: usize) -> bool {
        self.host.endpoint.node().link_state(&app_id(other)) == Some(LinkState::Online)
    }
}
