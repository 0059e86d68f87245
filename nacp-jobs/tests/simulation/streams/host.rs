//! The driver of one endpoint.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use nacp_jobs::{Effect, Endpoint, StreamOwner, Streaming};
use nacp_link::{
    Answer, Config, DialId, Event, Interest, LinkChange, LinkState, MessageReport, Node, PeerId,
    Report, Request, Token,
};
use nacp_proto::{AppId, Decl, Entry, Headers, MessageId, Payload, RequestKind, Signal};

use super::ends::{Ends, Half, Wait};
use super::oracle;
use super::record::Record;
use super::scenario::{Fault, GATEWAY, Handler, NAMES};
use super::world::Env;

pub(super) struct Host {
    pub(super) index: usize,
    pub(super) endpoint: Endpoint,
    pub(super) deadline: u64,
    pub(super) dials: HashMap<DialId, usize>,
    pub(super) sockets: BTreeMap<PeerId, usize>,
    pub(super) ends: BTreeMap<StreamOwner, Ends>,
    pub(super) auth: Option<Payload>,
    last_token: u64,
}

pub(super) enum Input {
    Dial(usize),
    Read(usize, Bytes),
    Closed(usize),
    Submit(usize),
    Fault(Fault),
    Continue(StreamOwner, Half),
    Resume(MessageId),
    /// A dispatcher would wait for ever if all its workers have drained.
    GiveUp(usize),
    Unstall,
}

pub(super) fn app_id(index: usize) -> AppId {
    AppId::new(NAMES[index]).unwrap()
}

pub(super) fn index_of(app: &AppId) -> usize {
    NAMES.iter().position(|name| *name == app.as_str()).unwrap()
}

fn link_config(env: &Env, index: usize) -> Config {
    let setup = &env.setup;
    let config = Config::new(app_id(index))
        .ack_timeout(Duration::from_secs(if setup.mishaps.is_some() {
            1
        } else {
            5
        }))
        .reconnect_grace(Duration::from_millis(setup.grace()))
        // Without heartbeats, no unrelated traffic can hide a stall.
        .heartbeat_interval(setup.ends_links.then_some(Duration::from_secs(20)));
    if index == GATEWAY {
        let buffer = if setup.has_small_gateway {
            16 << 10
        } else {
            64 << 20
        };
        return config
            .is_gateway(true)
            .relay_max_bytes(buffer)
            .max_message_bytes(setup.gateway_max_message);
    }
    let events = Handler::ALL.map(|handler| Entry {
        name: handler.name().into(),
        at_most: (handler == Handler::Single).then_some(1),
        ..Entry::default()
    });
    config
        .decl(Decl {
            events: events.into(),
            abilities: Vec::new(),
        })
        .overflow(setup.overflow)
        .queue_max_count(setup.max_count)
        .queue_max_bytes(setup.max_bytes)
        .memory_max(setup.memory_max)
        .max_message_bytes(setup.max_item as u64)
}

impl Host {
    pub(super) fn new(env: &mut Env, index: usize) -> Self {
        let now = env.now();
        let mut node =
            Node::new(link_config(env, index), now, env.at as f64, env.rng.bytes()).unwrap();
        node.set_interest(Interest::message(MessageReport::BacklogWarning));
        if !env.rng.one_in(4) {
            node.enable_fast_path();
        }
        let mut config = nacp_jobs::Config::default();
        config.stream_window = env.setup.window as u64;
        config.failover_delay = Duration::from_millis(300);
        let mut endpoint = Endpoint::new(node, config, now, Duration::from_millis(env.at));
        for handler in Handler::ALL {
            let limit = (handler == Handler::Single).then_some(1);
            let id = endpoint.add_handler(now, handler.name().into(), limit);
            let streaming = if handler == Handler::Output {
                Streaming::Output
            } else {
                Streaming::Input
            };
            endpoint.set_streaming(id, streaming);
        }
        let targets = if env.setup.has_gateway {
            GATEWAY..GATEWAY + 1
        } else {
            0..index
        };
        for target in targets.filter(|target| *target != index) {
            env.wake(1, index, Input::Dial(target));
        }
        Self::of(index, endpoint)
    }

    pub(super) fn of(index: usize, endpoint: Endpoint) -> Self {
        Self {
            index,
            endpoint,
            deadline: u64::MAX,
            dials: HashMap::new(),
            sockets: BTreeMap::new(),
            ends: BTreeMap::new(),
            auth: None,
            last_token: 0,
        }
    }

    pub(super) const fn token(&mut self) -> Token {
        self.last_token += 1;
        Token(self.last_token)
    }

    pub(super) fn handle(&mut self, env: &mut Env, input: Input) {
        match input {
            Input::Dial(target) => self.dial(env, target),
            Input::Read(socket, bytes) => self.read(env, socket, bytes),
            Input::Closed(socket) => self.close(env, socket),
            Input::Submit(job) => self.submit(env, job),
            Input::Fault(fault) => self.inject(env, fault),
            Input::Continue(owner, half) => self.continue_end(env, owner, half),
            Input::Resume(job) => {
                let token = self.token();
                self.endpoint
                    .control(env.now(), &job, Signal::Resume, token);
            }
            Input::GiveUp(job) if !env.jobs[job].seen.has_started => {
                self.signal(env, job, Signal::Abort)
            }
            Input::GiveUp(_) => {}
            Input::Unstall => {
                for ends in self.ends.values_mut() {
                    ends.wake(env, Half::Reader, Wait::Stall);
                }
            }
        }
    }

    fn inject(&mut self, env: &mut Env, fault: Fault) {
        env.trace(self.index, format_args!("{fault:?}"));
        match fault {
            Fault::Cut(time) => env.cut(self.index, time),
            Fault::Freeze => env.freeze(self.index),
            Fault::Restart => {}
            Fault::Disconnect(app) => {
                if self.endpoint.node().link_state(&app_id(app)) == Some(LinkState::Online) {
                    env.leaving.insert((self.index, app));
                }
                self.endpoint
                    .node_mut()
                    .disconnect(env.now(), &app_id(app), None);
                self.jobs_with(env, app)
                    .for_each(|job| job.seen.has_lost_link = true);
            }
            Fault::Drain => {
                self.endpoint.drain(env.now());
                for job in 0..env.jobs.len() {
                    let Record { plan, seen, .. } = &mut env.jobs[job];
                    seen.was_drained |= seen.outcome.is_none() && plan.caller != self.index;
                    if let (caller, None) = (plan.caller, plan.worker) {
                        env.wake(5000, caller, Input::GiveUp(job));
                    }
                }
            }
            Fault::Calls(app) => (0..env.rng.range(1..=12)).for_each(|_| self.call(env, app)),
            Fault::Abort(job) => self.signal(env, job, Signal::Abort),
            Fault::Pause(job) => self.signal(env, job, Signal::Pause),
            Fault::Release(job) => self.release(env, job),
        }
    }

    fn call(&mut self, env: &mut Env, app: usize) {
        let request = Request {
            to: app_id(app),
            kind: RequestKind::Ability,
            target: "echo".into(),
            payload: Payload::byte_string(vec![0; env.rng.pick(&[1, 900])]),
            limit: Some(Duration::from_secs(2)),
            key: None,
            headers: Headers::default(),
        };
        let token = self.token();
        // It only competes for the queue, which may be full.
        self.endpoint
            .node_mut()
            .request(env.now(), &request, token)
            .ok();
    }

    pub(super) fn drive(&mut self, env: &mut Env) {
        while let Some(effect) = self.next_effect(env) {
            self.apply(env, effect);
        }
        self.rest(env);
    }

    /// Transmits and dials, and returns the next effect of any other kind.
    pub(super) fn next_effect(&mut self, env: &mut Env) -> Option<Effect> {
        loop {
            env.step();
            self.transmit(env);
            match self.endpoint.poll_effect(env.now())? {
                Effect::Transmit => {}
                Effect::Node(Event::Dial(dial)) => self.connect(env, dial),
                effect => {
                    env.trace(self.index, format_args!("{effect:?}"));
                    return Some(effect);
                }
            }
        }
    }

    /// Follows the last effect.
    pub(super) fn rest(&mut self, env: &Env) {
        let node = self.endpoint.node_mut();
        assert!(node.poll_transmit().is_none(), "a transmit is left behind");
        oracle::check_memory(node);
        let deadline = self.endpoint.poll_timeout();
        self.deadline = deadline.map_or(u64::MAX, |at| {
            (at - env.epoch).as_nanos().div_ceil(1_000_000) as u64
        });
    }

    fn apply(&mut self, env: &mut Env, effect: Effect) {
        match effect {
            Effect::Node(Event::Link(change)) => self.note_link(env, &change),
            Effect::Node(Event::Report(Report::Message {
                subject, reason, ..
            })) => oracle::check_loss(env, &subject, reason),
            Effect::Node(Event::Request(request)) => {
                let answer = Answer::ok(request.payload);
                self.endpoint
                    .node_mut()
                    .respond(env.now(), &request.running, answer, None);
            }
            effect => drop(self.observe_job(env, effect)),
        }
    }

    fn note_link(&self, env: &mut Env, change: &LinkChange) {
        if change.state == LinkState::Offline {
            env.first_offline[self.index].get_or_insert(env.at);
        }
        if change.state == LinkState::Dropped {
            env.leaving.remove(&(self.index, index_of(&change.app)));
        }
        // Otherwise the loss of a link is no excuse.
        let may_end = env.setup.ends_links;
        for job in self.jobs_with(env, index_of(&change.app)) {
            // The other app may have restarted just before this job was submitted.
            job.seen.has_new_session |= may_end && change.resumed == Some(false);
            job.seen.has_lost_link |= may_end && change.state == LinkState::Dropped;
            let is_halfway = job.output.read > 0 && !job.output.is_all_read();
            job.seen.was_offline |= change.state == LinkState::Offline && is_halfway;
        }
    }

    fn jobs_with<'a>(
        &self,
        env: &'a mut Env,
        other: usize,
    ) -> impl Iterator<Item = &'a mut Record> {
        let now = env.at;
        env.jobs
            .iter_mut()
            .filter(move |job| job.involves(self.index, now) && job.involves(other, now))
    }
}
