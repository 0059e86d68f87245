//! A program that sends requests, and never restarts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use nacp_jobs::{CallId, Effect, Placement, StreamOwner, Submission};
use nacp_link::{Cause, Event, LinkChange, LinkState, Request, Settlement, StreamId, Token};
use nacp_proto::{Body, Headers, Message, Native, Payload, PeerInfo, RequestKind, Signal, Text};

use super::plan::{ITEMS, Kind};
use super::process::Process;
use super::record::{End, Record, argument, decode};
use super::world::Scene;
use crate::streams::host::{app_id, index_of};
use crate::streams::scenario::GATEWAY;

#[derive(Default)]
pub(super) struct Client {
    pub(super) waiters: BTreeMap<Token, Waiter>,
    calls: BTreeMap<usize, CallId>,
    unwritten: BTreeSet<CallId>,
    subscriptions: BTreeMap<usize, StreamId>,
    /// When the session with each server began.
    sessions: HashMap<usize, u64>,
    /// What was known of each server when the effects were last observed.
    servers: HashMap<usize, Option<Native>>,
}

#[derive(Debug)]
pub(super) enum Waiter {
    Request(usize),
    Signal(usize, usize),
    Abort,
}

fn find<T: PartialEq>(table: &BTreeMap<usize, T>, id: &T) -> Option<usize> {
    table
        .iter()
        .find_map(|(index, it)| (it == id).then_some(*index))
}

impl Process {
    fn wait(&mut self, waiter: Waiter) -> Token {
        let token = self.host.token();
        self.client.waiters.insert(token, waiter);
        token
    }

    pub(super) fn is_online(&self, host: usize) -> bool {
        self.host.endpoint.node().link_state(&app_id(host)) == Some(LinkState::Online)
    }

    fn native_of(&self, server: usize) -> Option<Native> {
        self.host
            .endpoint
            .node()
            .apps()
            .native_of(&app_id(server))
            .copied()
    }

    pub(super) fn note_servers(&mut self, scene: &Scene) {
        for server in scene.cluster.servers.clone() {
            self.client.servers.insert(server, self.native_of(server));
        }
    }

    pub(super) fn send(&mut self, scene: &mut Scene, index: usize) {
        let (now, plan) = (scene.env.now(), scene.records[index].plan);
        scene.records[index].seen.has_met_link = plan.server.is_some_and(|it| self.is_online(it));
        let request = Request {
            to: app_id(plan.server.unwrap_or(plan.client)),
            kind: if plan.kind == Kind::Call {
                RequestKind::Ability
            } else {
                RequestKind::Event
            },
            target: plan.kind.name().into(),
            payload: argument(index),
            limit: plan.timeout.map(Duration::from_millis),
            key: plan.has_key.then(|| Text::new(format!("key-{index}"))),
            headers: Headers::default(),
        };
        match plan.kind {
            Kind::Subscription => {
                let token = self.wait(Waiter::Request(index));
                let stream =
                    self.host
                        .endpoint
                        .subscribe(now, now, &request.to, &request.target, token);
                self.client.subscriptions.insert(index, stream.unwrap());
            }
            Kind::Call if plan.server.is_some() => {
                let token = self.wait(Waiter::Request(index));
                self.host
                    .endpoint
                    .request(now, now, &request, token)
                    .unwrap();
            }
            _ => self.submit(scene, index, Submission::new(request)),
        }
    }

    fn submit(&mut self, scene: &mut Scene, index: usize, mut submission: Submission) {
        let (now, plan) = (scene.env.now(), scene.records[index].plan);
        if plan.kind == Kind::Stream {
            submission.open_streams().unwrap();
        }
        let call = match plan.server {
            Some(_) => self.host.endpoint.submit(now, &submission).unwrap(),
            None => self
                .host
                .endpoint
                .dispatch(now, submission, Placement::default()),
        };
        self.client.calls.insert(index, call);
        if plan.kind == Kind::Stream {
            self.client.unwritten.insert(call);
            self.transfer(scene, call);
        }
    }

    fn transfer(&mut self, scene: &mut Scene, call: CallId) {
        let owner = StreamOwner::Call(call);
        if let Some(index) = find(&self.client.calls, &call) {
            if self.client.unwritten.contains(&call) && self.write_items(&scene.env, owner, &ITEMS)
            {
                self.client.unwritten.remove(&call);
            }
            self.read_items(&scene.env, owner, &mut scene.records[index].seen.items);
        }
    }

    pub(super) fn signal(&mut self, scene: &mut Scene, index: usize) {
        if let Some(&call) = self.client.calls.get(&index) {
            let signals = &mut scene.records[index].seen.signals;
            let token = self.wait(Waiter::Signal(index, signals.len()));
            let signal = Signal::Normal(Payload::new(&signals.len()).unwrap());
            signals.push(false);
            assert!(
                self.host
                    .endpoint
                    .signal(scene.env.now(), call, signal, token)
            );
        }
    }

    pub(super) fn abort(&mut self, scene: &mut Scene, index: usize) {
        if let Some(&call) = self.client.calls.get(&index) {
            let token = self.wait(Waiter::Abort);
            scene.records[index].seen.is_aborted = true;
            assert!(
                self.host
                    .endpoint
                    .signal(scene.env.now(), call, Signal::Abort, token)
            );
        }
    }

    pub(super) fn release(&mut self, scene: &mut Scene, index: usize) {
        if let Some(call) = self.client.calls.remove(&index) {
            let seen = &mut scene.records[index].seen;
            seen.is_released = seen.end.is_none();
            self.host.endpoint.release(scene.env.now(), call);
        } else if let Some(stream) = self.client.subscriptions.remove(&index) {
            self.host
                .endpoint
                .unsubscribe(scene.env.now(), stream, None);
        }
    }

    pub(super) fn observe(&mut self, scene: &mut Scene, effect: Effect) {
        match effect {
            Effect::Node(Event::Link(change)) if index_of(&change.app) != GATEWAY => {
                self.note_session(scene, &change)
            }
            Effect::Node(Event::Settled { token, settlement }) => {
                match self
                    .client
                    .waiters
                    .remove(&token)
                    .expect("a token settles twice")
                {
                    Waiter::Request(index) => self.end(scene, index, End::of_call(&settlement)),
                    Waiter::Signal(index, number) => {
                        scene.records[index].seen.signals[number] =
                            settlement == Settlement::Delivered
                    }
                    Waiter::Abort => {}
                }
            }
            Effect::Node(Event::Notified { stream, missed, .. }) => {
                let index = find(&self.client.subscriptions, &stream).unwrap();
                scene.records[index].seen.events.push(missed);
            }
            Effect::Node(Event::StreamEnded { reason, .. }) => {
                panic!("18.4 a subscription ends: {reason:?}")
            }
            Effect::Readable(StreamOwner::Call(call))
            | Effect::Writable(StreamOwner::Call(call)) => self.transfer(scene, call),
            Effect::Finished { call, outcome } => {
                let index = find(&self.client.calls, &call).expect("a call finishes twice");
                if scene.records[index].plan.kind == Kind::Stream {
                    self.transfer(scene, call);
                }
                self.end(scene, index, End::of_job(&outcome));
                self.release(scene, index);
            }
            _ => {}
        }
    }

    fn end(&self, scene: &mut Scene, index: usize, end: End) {
        let Record { plan, seen } = &mut scene.records[index];
        seen.end = Some((scene.env.at, end));
        seen.has_ended_online = plan.server.is_some_and(|it| self.is_online(it));
    }

    pub(super) fn note_response(&self, scene: &mut Scene, bytes: &Bytes) {
        let message = decode(bytes);
        if scene.has_mishaps {
            self.note_rebinding(scene, &message);
        }
        if let Body::Response(response) = message.body
            && !matches!(&response.outcome, nacp_proto::Outcome::NotOk { why: Some(why) } if why == "no-route")
            && let Some(attempt) = scene
                .open_attempts(self.host.index)
                .find(|it| it.id == response.parent_id)
            // An earlier message of this read may have ended the session, which `note_session` has yet to see.
            && let server = attempt.server
            && self.client.servers[&server].is_none_or(|it| Some(it) == self.native_of(server))
        {
            attempt.is_open = !self.is_online(attempt.server);
        }
    }

    /// A link that is bound to an exited process stays online when the successor answers, so no event shows the end of its session.
    fn note_rebinding(&self, scene: &mut Scene, message: &Message) {
        if let Body::Response(response) = &message.body
            && let Ok(PeerInfo {
                native: Some(new), ..
            }) = PeerInfo::from_introduction(&response.payload)
            && let Some(known) = self.host.endpoint.node().apps().native_of(&message.from)
            && let (client, server) = (self.host.index, index_of(&message.from))
            && scene.instances[server] == Some(new.instance)
            && known.instance != new.instance
            && self.is_online(server)
        {
            scene.cut_off(client, server);
            for Record { seen, .. } in scene
                .records
                .iter_mut()
                .filter(|it| it.plan.client == client)
            {
                for attempt in seen
                    .attempts
                    .iter_mut()
                    .filter(|it| it.is_open && it.server == server)
                {
                    (attempt.is_in_doubt, seen.was_misbound) = (true, true);
                }
            }
        }
    }

    fn note_session(&mut self, scene: &mut Scene, change: &LinkChange) {
        let (client, server) = (self.host.index, index_of(&change.app));
        let (is_dropped, is_told) = (
            change.state == LinkState::Dropped,
            change.cause == Cause::Unregistered,
        );
        let ended = match change.resumed {
            _ if is_dropped => self.client.sessions.remove(&server),
            Some(false) => self.client.sessions.insert(server, scene.env.at),
            _ => None,
        };
        let lost = ended.filter(|_| !is_told);
        // Otherwise a server that says nothing would excuse every failure. The fault may have hit the session's handshake.
        let disturbed = scene.disturbed_until.get(&(client, server));
        assert!(
            lost.is_none_or(
                |began| disturbed.is_some_and(|until| until + 4 * scene.env.setup.latency >= began)
            ),
            "4.9.1 a session ends without an unregister or a fault: at {}, {client} {change:?}",
            scene.env.at
        );
        let known = self.client.servers.get(&server).copied().flatten();
        let has_restarted = known
            .zip(self.native_of(server))
            .is_some_and(|(old, new)| old.instance != new.instance);
        for attempt in scene.open_attempts(client).filter(|it| it.server == server) {
            attempt.was_offline |= change.state == LinkState::Offline;
            attempt.is_in_doubt |= lost.is_some();
            attempt.restarts += u8::from(lost.is_some() && has_restarted);
            attempt.has_met_unregister |= is_told;
            attempt.is_open = !is_dropped;
        }
        for Record { plan, seen } in &mut scene.records {
            let is_on_link = (plan.client, plan.server) == (client, Some(server));
            let is_affected = ended.is_some() && is_on_link;
            // Its send overwrites what came before.
            seen.has_met_link |=
                is_on_link && change.state == LinkState::Online && seen.end.is_none();
            seen.is_renewed |= is_affected && plan.kind == Kind::Subscription && seen.end.is_some();
            // The request has failed just before this event.
            let is_lost = change.cause == Cause::GraceEnded
                && plan.client == client
                && seen.end.as_ref().is_none_or(|it| it.0 == scene.env.at);
            if is_lost && is_on_link {
                seen.link_end = Some(scene.env.at);
            }
            for run in &mut seen.runs {
                run.is_cut_off |= is_lost && run.process.0 == server;
            }
        }
    }
}
