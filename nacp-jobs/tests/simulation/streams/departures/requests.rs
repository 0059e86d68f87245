//! The callers and the handlers. Clients and servers have both.

use std::collections::BTreeMap;
use std::time::Duration;

use nacp_jobs::StreamOwner::Run;
use nacp_jobs::{CallId, Effect, Failure, Outcome, Placement, RunId, Submission, Watcher};
use nacp_link::{Answer, Event, Request, Settlement, StreamId, Token};
use nacp_proto::{Headers, Payload, RequestKind};

use super::drain::Drain;
use super::oracle;
use super::plan::{Action, Kind, Plan, SERVER_TIMEOUT, SERVERS, Task};
use super::process::Process;
use super::world::Scene;
use crate::streams::host::app_id;

/// A `usize` is the index of a record.
#[derive(Debug, Default)]
pub(super) struct Requests {
    tokens: BTreeMap<Token, usize>,
    calls: BTreeMap<CallId, usize>,
    watchers: BTreeMap<usize, Watcher>,
    subscriptions: Vec<StreamId>,
    pub(super) runs: BTreeMap<RunId, usize>,
    served_calls: usize,
}

impl Requests {
    /// Returns whether no call is being served, and only watches are unanswered.
    pub(super) fn is_idle(&self, scene: &Scene) -> bool {
        let mut own = self.tokens.values().chain(self.calls.values());
        self.served_calls == 0 && own.all(|it| scene.records[*it].plan.kind.is_lasting())
    }
}

fn request(plan: Plan, index: usize) -> Request {
    let has_limit = plan.is_from_server() && !plan.kind.is_lasting();
    Request {
        to: app_id(if plan.is_from_server() {
            plan.client
        } else {
            SERVERS[0]
        }),
        kind: match plan.kind {
            Kind::Call => RequestKind::Ability,
            _ => RequestKind::Event,
        },
        target: plan.kind.name().into(),
        payload: Payload::new(&index).unwrap(),
        limit: has_limit.then_some(Duration::from_millis(SERVER_TIMEOUT)),
        key: (plan.kind == Kind::KeyedJob).then(|| index.to_string().into()),
        headers: Headers::default(),
    }
}

impl Process {
    pub(super) fn send(&mut self, scene: &mut Scene, index: usize) {
        let (now, plan, token) = (
            scene.env.now(),
            scene.records[index].plan,
            self.host.token(),
        );
        let (request, endpoint) = (request(plan, index), &mut self.host.endpoint);
        // A server that has restarted meanwhile may not know the client yet.
        if !self.drain.as_ref().is_none_or(Drain::takes_work)
            || (plan.is_from_server() && endpoint.node().link_state(&request.to).is_none())
        {
            return;
        }
        scene.records[index].is_sent = true;
        let is_away = scene.clients[plan.client].is_away && !plan.kind.is_lasting();
        scene.note(
            "request while the client is away",
            is_away && !plan.is_from_server(),
        );
        scene.note(
            "server's request while the client is away",
            is_away && plan.is_from_server(),
        );
        if plan.kind == Kind::Subscription {
            let stream = endpoint.subscribe(now, now, &request.to, &request.target, token);
            return self.requests.subscriptions.push(stream.unwrap());
        }
        if plan.kind == Kind::Call && !plan.is_dispatched {
            endpoint.request(now, now, &request, token).unwrap();
            self.requests.tokens.insert(token, index);
            return;
        }
        let mut submission = Submission::new(request);
        if plan.kind == Kind::Watch {
            submission.open_streams().unwrap();
            let watcher = || Watcher::new(now, scene.env.rng.range(1..=u64::MAX));
            self.requests.watchers.entry(index).or_insert_with(watcher);
        }
        let call = match plan.is_dispatched {
            true => endpoint.dispatch(now, submission, Placement::default()),
            false => endpoint.submit(now, &submission).unwrap(),
        };
        self.requests.calls.insert(call, index);
    }

    pub(super) fn apply(&mut self, scene: &mut Scene, effect: Effect) {
        match effect {
            Effect::Node(Event::Request(it)) => {
                self.requests.served_calls += 1;
                self.start(scene, it.payload.decode().unwrap(), Task::Call(it.running));
            }
            Effect::Start(it) => {
                let index = it.argument.decode().unwrap();
                self.requests.runs.insert(it.run, index);
                self.start(scene, index, Task::Job(it.run));
            }
            Effect::Interrupt { run, reason } => {
                if let Some(index) = self.requests.runs.remove(&run) {
                    let record = &scene.records[index];
                    assert!(
                        record.plan.kind == Kind::Watch,
                        "4.10 a job is interrupted: {reason:?} {record:?}"
                    );
                    let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
                    endpoint.drop_reader(now, Run(run));
                    endpoint.handle_returned(now, run, Failure::new("interrupted").failed());
                }
            }
            Effect::Node(Event::Settled { token, settlement }) => {
                if let Some(index) = self.requests.tokens.remove(&token) {
                    let is_ok = matches!(&settlement, Settlement::Answered(it) if it.response.outcome.is_ok());
                    oracle::check_end(scene, index, is_ok, &settlement);
                } else if let Some(drain) = &mut self.drain {
                    drain.handle_settled(token);
                }
            }
            Effect::Finished { call, outcome } => self.conclude(scene, call, &outcome),
            _ => {}
        }
    }

    fn start(&self, scene: &mut Scene, index: usize, task: Task) {
        let record = &mut scene.records[index];
        record.runs.push(self.host.index);
        let plan = record.plan;
        if !plan.kind.is_lasting() {
            assert!(
                record.runs.len() == 1,
                "4.10 a request starts twice: {record:?}"
            );
            let until = &mut scene.clients[plan.client].busy_until;
            *until = (scene.env.at + plan.duration).max(*until);
            scene.schedule(plan.duration, self.host.index, Action::Return(task));
        }
    }

    pub(super) fn finish(&mut self, scene: &Scene, task: Task) {
        let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
        let answer = Answer::ok(Payload::null());
        match task {
            Task::Call(running) => {
                self.requests.served_calls -= 1;
                endpoint.node_mut().respond(now, &running, answer, None);
            }
            Task::Job(run) => {
                self.requests.runs.remove(&run);
                endpoint.handle_returned(now, run, answer);
            }
        }
    }

    fn conclude(&mut self, scene: &mut Scene, call: CallId, outcome: &Outcome) {
        let Some(index) = self.requests.calls.remove(&call) else {
            return;
        };
        let (now, plan) = (scene.env.now(), scene.records[index].plan);
        self.host.endpoint.release(now, call);
        if plan.kind != Kind::Watch {
            let is_ok = matches!(outcome, Outcome::Response { outcome, .. } if outcome.is_ok());
            oracle::check_end(scene, index, is_ok, outcome);
        } else if !plan.is_from_server() {
            let watcher = self.requests.watchers.get_mut(&index).unwrap();
            let Some(next) = watcher.handle_finished(now, outcome) else {
                panic!("17.9.5 a watch ends without cause: {outcome:?} {plan:?}");
            };
            let delay = (next - now).as_nanos().div_ceil(1_000_000) as u64;
            scene.schedule(delay, self.host.index, Action::Send(index));
        }
    }

    pub(super) fn close_lasting(&mut self, scene: &Scene) {
        let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
        for call in std::mem::take(&mut self.requests.calls).into_keys() {
            endpoint.release(now, call);
        }
        for stream in self.requests.subscriptions.drain(..) {
            endpoint.unsubscribe(now, stream, None);
        }
    }
}
