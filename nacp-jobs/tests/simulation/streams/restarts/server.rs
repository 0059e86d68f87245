//! A program that serves requests until it is stopped. It drains as the runtime's `drain_all` does.

use std::collections::BTreeMap;

use nacp_jobs::{Effect, RunId, StreamOwner};
use nacp_link::Undelivered::Timeout;
use nacp_link::{Answer, Cause, Event, RunningId, SubscriptionId};
use nacp_proto::{MessageId, Payload, Signal};

use super::plan::{Action, Kind, Stop};
use super::process::Process;
use super::record::{End, Record, Run, index_in};
use super::world::Scene;
use crate::streams::host::index_of;

/// How long a handler waits for the signals that its caller believes to be delivered.
const SIGNAL_PATIENCE: u64 = 45_000;

#[derive(Debug, Default)]
pub(super) struct Server {
    phase: Phase,
    downtime: u64,
    started: u64,
    handlers: BTreeMap<u64, Handler>,
    subscriptions: Vec<SubscriptionId>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Serving,
    FinishingJobs,
    FinishingCalls,
    Delivering,
    Terminating,
    Ended,
}

#[derive(Debug)]
struct Handler {
    task: Task,
    index: usize,
    /// Its position among the request's runs.
    run: usize,
    since: u64,
    items: Vec<u32>,
    is_interrupted: bool,
}

#[derive(Debug, PartialEq)]
enum Task {
    Call(RunningId),
    Job(RunId),
}

impl Server {
    pub(super) fn is_terminating(&self) -> bool {
        self.phase >= Phase::Terminating
    }

    pub(super) fn is_idle(&self) -> bool {
        self.phase == Phase::Serving && self.handlers.is_empty()
    }

    /// Returns the downtime once the process has ended.
    pub(super) fn exit(&self) -> Option<u64> {
        (self.phase == Phase::Ended).then_some(self.downtime)
    }

    fn handler(&mut self, run: RunId) -> Option<&mut Handler> {
        self.handlers
            .values_mut()
            .find(|it| it.task == Task::Job(run))
    }
}

impl Process {
    pub(super) fn serve(&mut self, scene: &mut Scene, effect: Effect) {
        match effect {
            Effect::Node(Event::Request(it)) => {
                self.start(scene, Task::Call(it.running), it.id, &it.payload)
            }
            Effect::Start(mut it) => {
                if it.name == Kind::Stream.name() {
                    self.host.endpoint.open_output(scene.env.now(), it.run);
                }
                self.start(scene, Task::Job(it.run), it.request.clone(), &it.argument);
                while let Some(signal) = it.mailbox.pop() {
                    self.receive(scene, it.run, &signal);
                }
            }
            Effect::Signal {
                run: Some(run),
                signal,
                ..
            } => self.receive(scene, run, &signal),
            Effect::Signal {
                request,
                run: None,
                signal: Signal::Abort,
                ..
            } => {
                let attempts = scene
                    .records
                    .iter_mut()
                    .flat_map(|it| &mut it.seen.attempts);
                for attempt in attempts.filter(|it| it.id == request) {
                    attempt.is_skipped = true;
                }
            }
            Effect::Interrupt { run, .. } => {
                if let Some(handler) = self.server.handler(run) {
                    handler.is_interrupted = true;
                }
            }
            Effect::Node(Event::Subscribed { subscription, .. }) => {
                self.server.subscriptions.push(subscription)
            }
            Effect::Node(Event::Unsubscribed { subscription }) => {
                self.server.subscriptions.retain(|it| *it != subscription)
            }
            Effect::Node(Event::Link(change)) if change.cause == Cause::GraceEnded => {
                scene.cut_off(index_of(&change.app), self.host.index)
            }
            Effect::Node(Event::Settled { .. }) if self.server.phase == Phase::FinishingJobs => {
                self.host.endpoint.node_mut().draining().refuse_calls();
                self.server.phase = Phase::FinishingCalls;
                self.deliver_if_drained(scene);
            }
            Effect::Node(Event::Settled { .. }) if self.server.phase == Phase::Delivering => {
                self.terminate(scene)
            }
            Effect::Node(Event::Terminated) => self.server.phase = Phase::Ended,
            _ => {}
        }
    }

    fn start(&mut self, scene: &mut Scene, task: Task, request: MessageId, argument: &Payload) {
        assert!(
            !self.server.is_terminating(),
            "4.9.2 a request starts after the unregister"
        );
        self.server.started += 1;
        let (index, number) = (index_in(argument).unwrap(), self.server.started);
        let Record { plan, seen } = &mut scene.records[index];
        let handler = Handler {
            task,
            index,
            run: seen.runs.len(),
            since: scene.env.at,
            items: Vec::new(),
            is_interrupted: false,
        };
        self.server.handlers.insert(number, handler);
        seen.runs.push(Run {
            request,
            process: (self.host.index, self.boot),
            number,
            signals: Vec::new(),
            is_cut_off: false,
        });
        let duration = plan.duration;
        scene.schedule(duration, self.host.index, Action::Return(number));
    }

    fn receive(&mut self, scene: &mut Scene, run: RunId, signal: &Signal) {
        if let (Some(handler), Signal::Normal(number)) = (self.server.handler(run), signal) {
            scene.records[handler.index].seen.runs[handler.run]
                .signals
                .push(number.decode().unwrap());
        }
    }

    pub(super) fn finish_work(&mut self, scene: &mut Scene, number: u64) {
        let mut handler = self.server.handlers.remove(&number).unwrap();
        let (now, answer) = (scene.env.now(), Answer::ok(Payload::null()));
        match handler.task {
            Task::Call(running) => self
                .host
                .endpoint
                .node_mut()
                .respond(now, &running, answer, None),
            Task::Job(run) => {
                if self.has_all_input(scene, run, &mut handler) {
                    return self.host.endpoint.handle_returned(now, run, answer);
                }
                scene.schedule(
                    20 + (scene.env.at - handler.since) / 4,
                    self.host.index,
                    Action::Return(number),
                );
                self.server.handlers.insert(number, handler);
            }
        }
        self.deliver_if_drained(scene);
    }

    /// A stream is echoed as soon as it is complete.
    fn has_all_input(&mut self, scene: &Scene, run: RunId, handler: &mut Handler) -> bool {
        let (env, owner) = (&scene.env, StreamOwner::Run(run));
        let record @ Record { plan, seen } = &scene.records[handler.index];
        if plan.kind == Kind::Stream {
            let is_done = self.read_items(env, owner, &mut handler.items)
                && self.write_items(env, owner, &handler.items);
            if is_done {
                self.host.endpoint.drop_reader(env.now(), owner);
                self.host.endpoint.drop_writer(env.now(), owner);
            }
            return is_done;
        }
        let received = &seen.runs[handler.run].signals;
        let has_all = (0..seen.signals.len()).all(|it| !seen.signals[it] || received.contains(&it));
        assert!(
            env.at < handler.since + SIGNAL_PATIENCE,
            "18.2 a signal does not move with its job: {record:?}"
        );
        // Signals move only with a job that is known not to have started. Its timeout does not stop them.
        has_all
            || handler.is_interrupted
            || (seen.end.as_ref()).is_some_and(|(_, end)| !matches!(end, End::Unanswered(Timeout)))
            || seen.is_in_doubt()
            || handler.run > 0
    }

    pub(super) fn emit(&mut self, scene: &Scene) {
        let (node, name) = (
            self.host.endpoint.node_mut(),
            Kind::Subscription.name().into(),
        );
        for subscription in &self.server.subscriptions {
            node.notify(scene.env.now(), subscription, &name, &Payload::null(), None)
                .unwrap();
        }
    }

    pub(super) fn stop(&mut self, scene: &mut Scene, how: Stop, downtime: u64) {
        self.server.downtime = downtime;
        match how {
            Stop::Crash => {
                self.cut(scene, 0);
                self.cut_off_all(scene);
                self.server.phase = Phase::Ended;
            }
            _ if self.server.phase != Phase::Serving => {}
            Stop::Terminate => self.end_drain_early(scene),
            Stop::Drain(limit) => {
                let (now, token) = (scene.env.now(), self.host.token());
                self.host.endpoint.drain(now);
                self.host.endpoint.wait_idle(now, token);
                self.server.phase = Phase::FinishingJobs;
                scene.schedule(limit, self.host.index, Action::DrainLimit);
            }
        }
    }

    fn deliver_if_drained(&mut self, scene: &Scene) {
        if self.server.phase == Phase::FinishingCalls && self.server.handlers.is_empty() {
            let token = self.host.token();
            self.host.endpoint.wait_delivered(scene.env.now(), token);
            self.server.phase = Phase::Delivering;
        }
    }

    pub(super) fn end_drain_early(&mut self, scene: &mut Scene) {
        if !self.server.is_terminating() {
            self.cut_off_all(scene);
            self.terminate(scene);
        }
    }

    fn cut_off_all(&self, scene: &mut Scene) {
        for client in scene.cluster.clients.clone() {
            scene.cut_off(client, self.host.index);
        }
    }

    fn terminate(&mut self, scene: &Scene) {
        self.server.phase = Phase::Terminating;
        self.host.endpoint.terminate(scene.env.now(), None);
    }
}
