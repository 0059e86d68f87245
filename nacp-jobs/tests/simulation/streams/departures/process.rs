//! The driver of one endpoint, from its start to its exit.

use std::time::Duration;

use nacp_jobs::{Effect, Endpoint, HoldId, Streaming};
use nacp_link::{Cause, Config, Event, LinkChange, LinkState, Node};
use nacp_proto::{Decl, Entry};

use super::drain::Drain;
use super::monitor::Monitor;
use super::plan::{Action, CLIENTS, Kind, SERVERS};
use super::requests::Requests;
use super::world::{GRACE, Scene};
use crate::streams::fleet::{Agenda, Program};
use crate::streams::host::{Host, Input, app_id};
use crate::streams::world::Env;

pub(super) struct Process {
    pub(super) host: Host,
    pub(super) requests: Requests,
    pub(super) drain: Option<Drain>,
    monitor: Monitor,
    /// The host that the proxy has chosen for the last attempt.
    backend: usize,
}

fn endpoint(env: &mut Env, index: usize) -> Endpoint {
    let entries = |kinds: &[Kind]| {
        let entry = |kind: &Kind| Entry {
            name: kind.name().into(),
            ..Entry::default()
        };
        kinds.iter().map(entry).collect()
    };
    let decl = Decl {
        events: entries(&[Kind::Job, Kind::Watch]),
        abilities: entries(&[Kind::Call]),
    };
    let link = Config::new(app_id(index.min(SERVERS[0])))
        .heartbeat_interval(Some(Duration::from_secs(10)))
        .reconnect_grace(Duration::from_millis(GRACE))
        // A dispatcher must not choose its own app.
        .decl(if index < CLIENTS {
            Decl::default()
        } else {
            decl
        });
    let (now, unix) = (env.now(), env.at + env.rng.range(0..=60_000));
    let mut node = Node::new(link, now, unix as f64, env.rng.bytes()).unwrap();
    if !env.rng.one_in(4) {
        node.enable_fast_path();
    }
    let mut config = nacp_jobs::Config::default();
    config.keep_results = Duration::from_secs(1);
    let mut endpoint = Endpoint::new(node, config, now, Duration::from_millis(unix));
    endpoint.add_handler(now, Kind::Job.name().into(), None);
    let watch = endpoint.add_handler(now, Kind::Watch.name().into(), None);
    endpoint.set_streaming(watch, Streaming::Watch);
    endpoint.set_cancellable(watch);
    endpoint
}

impl Program for Process {
    type Scene = Scene;
    type Action = Action;

    fn parts(scene: &mut Scene) -> (&mut Env, &mut Agenda<Action>) {
        (&mut scene.env, &mut scene.agenda)
    }

    fn is_timer(action: &Action) -> bool {
        matches!(action, Action::Return(_) | Action::OthersDone)
    }

    fn boot(scene: &mut Scene, index: usize) -> Self {
        let mut endpoint = endpoint(&mut scene.env, index);
        if index < CLIENTS {
            scene.env.wake(1, index, Input::Dial(SERVERS[0]));
            endpoint.hold(scene.env.now(), HoldId(0), Some(&app_id(SERVERS[0])));
        }
        Self {
            host: Host::of(index, endpoint),
            requests: Requests::default(),
            drain: None,
            monitor: Monitor::default(),
            backend: SERVERS[0],
        }
    }

    fn host(&mut self) -> &mut Host {
        &mut self.host
    }

    fn act(&mut self, scene: &mut Scene, action: Action) {
        match action {
            Action::Drain(deploy) => self.begin_drain(scene, deploy),
            Action::OthersDone => self.drain.as_mut().unwrap().handle_others_done(),
            Action::Send(index) => self.send(scene, index),
            Action::Return(task) => self.finish(scene, task),
            Action::Close => self.close_lasting(scene),
        }
    }

    fn handle(&mut self, scene: &mut Scene, input: Input) {
        match &input {
            Input::Dial(_) => return self.dial(scene),
            Input::Read(socket, bytes) if self.is_client() => {
                match scene.env.network.is_open(*socket) {
                    true => self.monitor.note_received(bytes),
                    false => self.monitor.note_lost(scene, bytes),
                }
            }
            _ => {}
        }
        self.host.handle(&mut scene.env, input);
        if self.is_client() {
            // The monitor needs the messages and the changes of the link in their order.
            self.drive(scene);
        }
    }

    fn drive(&mut self, scene: &mut Scene) -> Option<u64> {
        loop {
            while let Some(effect) = self.host.next_effect(&mut scene.env) {
                match effect {
                    Effect::Node(Event::Link(change)) if self.is_client() => {
                        self.follow_link(scene, &change)
                    }
                    effect => self.apply(scene, effect),
                }
            }
            if !self.advance_drain(scene) {
                break;
            }
        }
        let sent = scene.env.network.tap.replace(Vec::new()).unwrap();
        if self.is_client() {
            sent.iter().for_each(|it| self.monitor.note_sent(&it.bytes));
            self.monitor.check_staying(scene.env.at);
        }
        self.host.rest(&scene.env);
        self.drain.as_ref()?.downtime(scene)
    }
}

impl Process {
    pub(super) const fn is_client(&self) -> bool {
        self.host.index < CLIENTS
    }

    /// Dials through the proxy until there is a connection, whose end begins it again.
    fn dial(&mut self, scene: &mut Scene) {
        if !self.host.sockets.is_empty() {
            return;
        }
        if scene.env.network.downtime(scene.backend(), scene.env.at) == 0 {
            let (node, server) = (self.host.endpoint.node_mut(), app_id(SERVERS[0]));
            self.backend = scene.backend();
            let dial = node.connect(scene.env.now(), Some(server), None, None);
            self.host.dials.extend(dial.map(|it| (it, self.backend)));
        }
        scene.env.wake(50, self.host.index, Input::Dial(SERVERS[0]));
    }

    fn follow_link(&mut self, scene: &mut Scene, change: &LinkChange) {
        if change.cause == Cause::PeerDraining {
            self.monitor.check_departure(scene);
        }
        let client = &mut scene.clients[self.host.index];
        self.monitor.handle_change(change, client.leaves);
        client.is_away |= change.cause == Cause::PeerDraining;
        if change.state == LinkState::Online {
            if client.leaves {
                self.host
                    .endpoint
                    .node_mut()
                    .draining()
                    .leave_on_drain(&change.app);
            }
            let was_away = std::mem::take(&mut client.is_away);
            let has_moved = client.host.replace(self.backend) != Some(self.backend);
            scene.note(
                "return to the same process",
                was_away && change.resumed == Some(true),
            );
            scene.note("move before the exit", was_away && has_moved);
        }
    }
}
