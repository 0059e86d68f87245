//! The handlers. Each returns as soon as it is interrupted, and polls only when the endpoint or a change wakes it.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;
use std::time::{Duration, Instant};

use nacp_jobs::StreamOwner::Run;
use nacp_jobs::{Effect, Failure, Interrupted, RunId, Start};
use nacp_link::{Answer, Cause, Event, LinkChange, LinkState, Node, Undelivered};
use nacp_proto::{Native, Payload};

use super::acks::Acks;
use super::plan::{End, Kind, Leave, Timer, is_reopenable};
use super::process::Process;
use super::world::Scene;
use super::writer::Writer;
use crate::streams::host::{app_id, index_of};
use crate::streams::scenario::GATEWAY;

pub(super) const OWN_ERROR: &str = "the method has failed";
const DEADLINE_SLACK: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Server {
    pub(super) handlers: BTreeMap<RunId, Handler>,
    pub(super) acks: Acks,
    is_value_large: bool,
    is_finishing: bool,
    /// The clients whose jobs were cancelled, and those whose sessions ended, in the present batch of effects.
    cancelled: BTreeSet<usize>,
    lost: BTreeSet<usize>,
    /// What was known of each client after the last batch.
    clients: BTreeMap<usize, Native>,
}

#[derive(Default)]
pub(super) struct Handler {
    pub(super) attempt: usize,
    pub(super) was_offline: bool,
    /// For a resumable download that has begun.
    pub(super) writer: Option<Writer>,
    expiry: Option<Instant>,
    /// Whether a watch has sent the newest value.
    awaits_change: bool,
    /// Whether a watch ends once it has.
    is_closed: bool,
    bytes: u64,
}

impl Server {
    pub(super) fn check_cancellations(&mut self, node: &Node) {
        // A link stays online if the response to an introduction shows a new session, so no event reports that.
        for client in 0..GATEWAY {
            if let Some(&new) = node.apps().native_of(&app_id(client))
                && let Some(old) = self.clients.insert(client, new)
                && (old.instance, old.link) != (new.instance, new.link)
            {
                self.lost.insert(client);
            }
        }
        assert!(
            self.cancelled.is_subset(&self.lost),
            "8.5.1 a job is cancelled while its link lives"
        );
        self.cancelled.clear();
        self.lost.clear();
    }
}

pub(super) fn item(value: u64, size: usize) -> Payload {
    Payload::byte_string(value.to_be_bytes().repeat(size / 8))
}

impl Process {
    pub(super) fn serve(&mut self, scene: &mut Scene, effect: Effect) {
        match effect {
            Effect::Start(start) => self.start(scene, &start),
            Effect::Writable(Run(run)) if self.has_writer(run) => self.write_items(scene, run),
            Effect::Writable(Run(run)) => self.send_value(scene, run),
            Effect::Interrupt { run, reason } => {
                self.check_interrupt(scene, run, reason);
                self.finish(
                    scene,
                    run,
                    Failure::new("the handler was cancelled").failed(),
                );
            }
            Effect::Node(Event::Link(change)) => self.note_link(scene, &change),
            Effect::Node(Event::Settled { token, .. }) => self.advance_drain(scene, token),
            Effect::Node(Event::Terminated) => self.shutdown.as_mut().unwrap().has_exited = true,
            _ => {}
        }
    }

    fn note_link(&mut self, scene: &mut Scene, change: &LinkChange) {
        let client = index_of(&change.app);
        scene.note("end of the grace period", change.cause == Cause::GraceEnded);
        if change.state == LinkState::Dropped || change.resumed == Some(false) {
            self.server.lost.insert(client);
        }
        for handler in self.server.handlers.values_mut() {
            handler.was_offline |= change.state == LinkState::Offline
                && scene.attempts[handler.attempt].plan.client == client;
        }
    }

    fn start(&mut self, scene: &mut Scene, start: &Start) {
        let (now, attempt) = (scene.env.now(), start.argument.decode::<usize>().unwrap());
        scene.attempts[attempt].request = Some(start.request.clone());
        let expiry = start.deadline.map(|at| at + DEADLINE_SLACK);
        if let Some(expiry) = expiry {
            let delay = expiry.saturating_duration_since(now).as_millis() as u64 + 1;
            scene.set_timer(delay, self.host.index, Timer::Expired(attempt));
        }
        let handler = Handler {
            attempt,
            expiry,
            ..Handler::default()
        };
        self.server.handlers.insert(start.run, handler);
        let delay = scene.attempts[attempt].plan.middleware;
        scene.set_timer(delay, self.host.index, Timer::Begin(start.run));
    }

    pub(super) fn begin(&mut self, scene: &mut Scene, run: RunId) {
        let Some(handler) = self.server.handlers.get(&run) else {
            return;
        };
        let attempt = &mut scene.attempts[handler.attempt];
        attempt.has_begun = true;
        let (kind, endpoint) = (attempt.plan.kind, &mut self.host.endpoint);
        if kind.has_streams() {
            endpoint.open_output(scene.env.now(), run);
            endpoint.handle_started(scene.env.now(), run);
        }
        match kind {
            Kind::Watch(End::Fails(0)) => self.end_watch(scene, run),
            Kind::Watch(End::Fails(time) | End::Completes(time)) => {
                scene.set_timer(time, self.host.index, Timer::End(run));
                self.send_value(scene, run);
            }
            Kind::Watch(_) | Kind::Download(_) => self.send_value(scene, run),
            Kind::Resumed(download) => self.begin_writing(scene, run, download),
            Kind::Stream {
                is_quiet: false, ..
            } => {
                // It fails if the caller has already left.
                drop(endpoint.write_item(Run(run), &item(0, scene.large_size())));
                self.succeed(scene, run);
            }
            Kind::Job { .. } if self.server.is_finishing => self.succeed(scene, run),
            Kind::Job { .. } | Kind::Stream { .. } => {}
        }
    }

    pub(super) fn change(&mut self, scene: &mut Scene, is_large: bool) {
        scene.values[self.host.index] = scene.values.iter().max().unwrap() + 1;
        self.server.is_value_large = is_large;
        for run in self.runs() {
            let handler = self.server.handlers.get_mut(&run).unwrap();
            if std::mem::take(&mut handler.awaits_change) {
                self.send_value(scene, run);
            } else {
                scene.note("skipped value", handler.bytes > 0);
            }
        }
    }

    fn send_value(&mut self, scene: &mut Scene, run: RunId) {
        let Some(handler) = self
            .server
            .handlers
            .get_mut(&run)
            .filter(|it| !it.awaits_change)
        else {
            return;
        };
        match self.host.endpoint.poll_writable(scene.env.now(), Run(run)) {
            Poll::Pending => return,
            Poll::Ready(Err(_)) => {
                return self.finish(scene, run, Failure::new("the stream has ended").failed());
            }
            Poll::Ready(Ok(())) => {}
        }
        assert!(
            self.server.acks.offset(handler.attempt) >= handler.bytes,
            "17.9.1 a watch has two unacknowledged values"
        );
        let size = if self.server.is_value_large {
            scene.large_size()
        } else {
            8
        };
        let value = scene.values[self.host.index];
        let item = item(value, size);
        let written = self.host.endpoint.write_item(Run(run), &item).unwrap();
        assert!(
            !written.is_writable,
            "17.9.1 a watch has room for a second value"
        );
        scene.attempts[handler.attempt].written = Some(value);
        handler.bytes += 4 + item.len() as u64;
        handler.awaits_change = true;
        if handler.is_closed {
            self.succeed(scene, run);
        }
    }

    pub(super) fn end_watch(&mut self, scene: &mut Scene, run: RunId) {
        let Some(handler) = self.server.handlers.get_mut(&run) else {
            return;
        };
        let attempt = &mut scene.attempts[handler.attempt];
        (attempt.has_ended, handler.is_closed) = (true, true);
        if matches!(attempt.plan.kind, Kind::Watch(End::Fails(_))) {
            self.finish(scene, run, Failure::new(OWN_ERROR).failed());
        } else if handler.awaits_change {
            self.succeed(scene, run);
        }
    }

    pub(super) fn finish_jobs(&mut self, scene: &Scene) {
        self.server.is_finishing = true;
        for run in self.runs() {
            self.succeed(scene, run);
        }
    }

    pub(super) fn runs(&self) -> Vec<RunId> {
        self.server.handlers.keys().copied().collect()
    }

    pub(super) fn succeed(&mut self, scene: &Scene, run: RunId) {
        self.finish(scene, run, Answer::ok(Payload::null()));
    }

    pub(super) fn finish(&mut self, scene: &Scene, run: RunId, answer: Answer) {
        if self.server.handlers.remove(&run).is_some() {
            let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
            endpoint.drop_reader(now, Run(run));
            endpoint.drop_writer(now, Run(run));
            endpoint.handle_returned(now, run, answer);
        }
    }

    fn check_interrupt(&mut self, scene: &mut Scene, run: RunId, reason: Interrupted) {
        let Some(handler) = self.server.handlers.get(&run) else {
            return;
        };
        let attempt = &scene.attempts[handler.attempt];
        let (plan, left) = (attempt.plan, attempt.left);
        let is_drained = self.shutdown.is_some() && is_reopenable(plan.kind.name());
        match reason {
            Interrupted::Aborted if handler.expiry.is_some_and(|at| at <= scene.env.now()) => {
                scene.note(
                    "deadline of an offline caller",
                    !self.is_online(plan.client),
                );
            }
            Interrupted::Aborted => {
                assert!(
                    plan.kind.ends_with_caller() && !attempt.is_wanted(),
                    "8.5 a job is aborted without cause: {attempt:?}"
                );
                let is_job = !plan.kind.has_streams();
                scene.note(
                    "abort after a release",
                    is_job && left == Some(Leave::Release),
                );
                scene.note(
                    "abort after a cancel",
                    is_job && left == Some(Leave::Cancel),
                );
                scene.note("abort after a stop", left == Some(Leave::Stop));
            }
            _ if is_drained || self.is_terminating() => {}
            // A dispatcher has moved the job to another worker (15.7.2).
            Interrupted::Cancelled(Undelivered::Discarded)
                if plan.kind.has_key() && plan.server.is_none() => {}
            _ => {
                assert!(
                    !plan.kind.has_key(),
                    "8.5.1 a job with a key is cancelled: {attempt:?}"
                );
                self.server.cancelled.insert(plan.client);
            }
        }
    }

    pub(super) fn check_expired(&mut self, scene: &Scene, attempt: usize) {
        let (attempt, jobs) = (
            &scene.attempts[attempt],
            self.host.endpoint.jobs(scene.env.now()),
        );
        assert!(
            jobs.iter()
                .all(|job| attempt.request.as_ref() != Some(&job.id)),
            "17.5.7 a stream outlives its deadline: {attempt:?}"
        );
    }
}
