//! The callers. Each polls only when the endpoint wakes it.

use std::task::Poll;
use std::time::Duration;

use nacp_jobs::StreamOwner::Call;
use nacp_jobs::{CallId, Effect, JobState, Outcome, Placement, StreamFailure, Submission};
use nacp_link::{Cause, LinkChange, LinkState, Refused, Request};
use nacp_proto::{Headers, Payload, RequestKind};

use super::follower::Follower;
use super::plan::{CANCELLABLE, Kind, Leave, Plan, Timer};
use super::process::Process;
use super::reader::Reader;
use super::world::{Attempt, Scene};
use crate::streams::host::{app_id, index_of};

/// What the program holds of a watch or a job.
#[derive(Debug, Default)]
pub(super) struct Handle {
    pub(super) attempt: usize,
    pub(super) follower: Option<Follower>,
    /// For a resumed download.
    pub(super) reader: Option<Reader>,
    pub(super) awaits_start: bool,
    /// `None` between the attempts of a watch or a download.
    pub(super) call: Option<CallId>,
}

fn submission(plan: Plan, attempt: usize) -> Submission {
    let mut submission = Submission::new(Request {
        to: app_id(plan.server.unwrap_or(plan.client)),
        kind: RequestKind::Event,
        target: plan.kind.name().into(),
        payload: Payload::new(&attempt).unwrap(),
        limit: match plan.kind {
            Kind::Stream { limit, .. } => limit.map(Duration::from_millis),
            _ => None,
        },
        key: plan.kind.has_key().then(|| attempt.to_string().into()),
        headers: Headers::default(),
    });
    submission.awaits_start = plan.awaits_start;
    submission.aborts_on_drop = plan.kind.name() == CANCELLABLE && attempt.is_multiple_of(3);
    if plan.kind.has_streams() {
        submission.open_streams().unwrap();
    }
    submission
}

impl Process {
    pub(super) fn open(&mut self, scene: &mut Scene, index: usize) {
        let plan = scene.plans[index];
        let is_followed = matches!(plan.kind, Kind::Watch(_) | Kind::Resumed(_));
        let handle = Handle {
            follower: is_followed.then(|| Follower::new(&mut scene.env)),
            reader: Reader::of(plan.kind),
            awaits_start: plan.awaits_start,
            ..Handle::default()
        };
        self.handles.insert(index, handle);
        self.submit(scene, index);
    }

    pub(super) fn submit(&mut self, scene: &mut Scene, index: usize) {
        let Some(handle) = self.handles.get_mut(&index) else {
            return;
        };
        let (now, plan, endpoint) = (scene.env.now(), scene.plans[index], &mut self.host.endpoint);
        handle.attempt = scene.attempts.len();
        scene.attempts.push(Attempt::new(plan));
        let mut submission = submission(plan, handle.attempt);
        if let Some((reader, follower)) = handle.reader.as_ref().zip(handle.follower.as_ref()) {
            reader.begin_attempt(scene, handle.attempt);
            submission.avoided = follower.watcher.avoided().to_vec();
        }
        let call = if plan.server.is_some() {
            endpoint.submit(now, &submission)
        } else {
            submission.max_away = handle.follower.as_ref().map(|_| endpoint.failover_delay());
            Ok(endpoint.dispatch(now, submission, Placement::default()))
        };
        scene.env.trace(
            plan.client,
            format_args!("attempt {}: {call:?} {plan:?}", handle.attempt),
        );
        if let Err(Refused::Undelivered(reason)) = call {
            return self.conclude(scene, index, Some(&Outcome::Unanswered(reason)));
        }
        handle.call = Some(call.unwrap());
        handle.set_state(scene, JobState::Runs);
        self.wake_reader(scene, index);
    }

    pub(super) fn leave(&mut self, scene: &mut Scene, index: usize, how: Leave) {
        let Some(handle) = self.handles.remove(&index) else {
            return;
        };
        scene.attempts[handle.attempt].left = Some(how);
        scene.note("dropped download", handle.reader.is_some());
        let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
        match (handle.call, how) {
            (None, _) => {}
            (Some(call), Leave::Release) => endpoint.release(now, call),
            (Some(call), Leave::Cancel) => endpoint.cancel(now, call),
            (Some(call), Leave::Stop) => {
                endpoint.drop_reader(now, Call(call));
                self.handles.insert(index, handle);
            }
        }
    }

    /// Returns `None` if the effect concerns no handle.
    pub(super) fn observe(&mut self, scene: &mut Scene, effect: &Effect) -> Option<()> {
        let (Effect::Sent { call, .. }
        | Effect::Status { call, .. }
        | Effect::Finished { call, .. }
        | Effect::Readable(Call(call))) = effect
        else {
            return None;
        };
        let (&index, handle) = self
            .handles
            .iter_mut()
            .find(|(_, it)| it.call == Some(*call))?;
        let attempt = &mut scene.attempts[handle.attempt];
        match effect {
            Effect::Sent { worker, .. } => attempt.server = Some(index_of(worker)),
            Effect::Status { state, .. } => handle.set_state(scene, *state),
            Effect::Finished { .. } => {
                attempt.is_finished = true;
                handle.set_state(scene, JobState::Ended);
            }
            _ => self.wake_reader(scene, index),
        }
        Some(())
    }

    /// Offers every link for a departure, although the node must ignore that if it has a gateway.
    pub(super) fn follow_link(&mut self, scene: &mut Scene, change: &LinkChange) {
        let (leaves, server) = (scene.cluster.leaves[self.host.index], index_of(&change.app));
        if change.state == LinkState::Online && leaves {
            self.host
                .endpoint
                .node_mut()
                .draining()
                .leave_on_drain(&change.app);
        } else if change.state == LinkState::Dropped {
            self.paces.remove(&server);
        } else if change.cause == Cause::PeerDraining {
            assert!(
                leaves && !scene.env.setup.has_gateway,
                "4.10.5 a link departs that must stay: {change:?}"
            );
            scene.note("departure", true);
            scene.note("second departure", self.paces.contains_key(&server));
            self.paces.entry(server).or_default().depart(scene.env.at);
        }
    }

    fn wake_reader(&mut self, scene: &mut Scene, index: usize) {
        let handle = self.handles.get_mut(&index).unwrap();
        let attempt = &scene.attempts[handle.attempt];
        if handle.awaits_start && attempt.left.is_none() {
            let Poll::Ready(start) = self
                .host
                .endpoint
                .poll_started(scene.env.now(), Call(handle.call.unwrap()))
            else {
                return;
            };
            let is_true = if start.is_ok() {
                attempt.has_begun
            } else {
                attempt.is_finished
            };
            assert!(
                is_true,
                "17.2.6 a start is reported too early: {start:?} {attempt:?}"
            );
            scene.note("awaited start", start.is_ok());
            handle.awaits_start = false;
        }
        match scene.plans[index].kind {
            Kind::Watch(_) => self.read(scene, index),
            Kind::Resumed(_) => self.take_items(scene, index),
            Kind::Download(Some(delay)) => {
                scene.set_timer(delay, self.host.index, Timer::Read(index))
            }
            _ => {}
        }
    }

    pub(super) fn read(&mut self, scene: &mut Scene, index: usize) {
        let Some(handle) = self
            .handles
            .get_mut(&index)
            .filter(|it| scene.attempts[it.attempt].left.is_none())
        else {
            return;
        };
        let owner = Call(handle.call.unwrap());
        while let Poll::Ready(items) = self.host.endpoint.poll_items(scene.env.now(), owner) {
            match items {
                Ok(Some(items)) => items.for_each(|item| handle.receive(scene, &item.unwrap())),
                Ok(None) => return self.conclude(scene, index, None),
                Err(StreamFailure::Job(outcome)) => {
                    return self.conclude(scene, index, Some(&outcome));
                }
                Err(failure) => panic!("17.9.5 a stream ends without an outcome: {failure:?}"),
            }
        }
    }

    /// Ends an attempt, which has succeeded if there is no `failure`.
    pub(super) fn conclude(&mut self, scene: &mut Scene, index: usize, failure: Option<&Outcome>) {
        let mut handle = self.handles.remove(&index).unwrap();
        if let Some(call) = handle.call.take() {
            self.host.endpoint.release(scene.env.now(), call);
        }
        if let Some(reader) = &mut handle.reader {
            reader.end_attempt(scene, handle.attempt, failure);
        }
        if let Some(follower) = &mut handle.follower
            && let Some(delay) = follower.finish(scene, handle.attempt, failure)
        {
            scene.set_timer(delay, self.host.index, Timer::Reopen(index));
            self.handles.insert(index, handle);
        }
    }

    pub(super) fn check_connected(&self, scene: &Scene) {
        for handle in self.handles.values().filter(|it| it.is_connected()) {
            let attempt = &scene.attempts[handle.attempt];
            assert!(
                attempt.read.is_some() && self.is_online(attempt.server.unwrap()),
                "17.9.4 a watch only seems connected: {attempt:?}"
            );
        }
    }
}

impl Handle {
    pub(super) fn is_connected(&self) -> bool {
        self.follower
            .as_ref()
            .is_some_and(|it| it.watcher.is_connected())
    }

    fn set_state(&mut self, scene: &mut Scene, state: JobState) {
        scene.note("queued job", matches!(state, JobState::Waits { .. }));
        if let Some(follower) = &mut self.follower {
            follower.set_state(scene, self.attempt, state);
        }
    }

    fn receive(&mut self, scene: &mut Scene, item: &Payload) {
        let (bytes, attempt) = (
            item.as_byte_string().unwrap(),
            &mut scene.attempts[self.attempt],
        );
        assert!(
            bytes[8..] == bytes[..bytes.len() - 8],
            "17 a value is damaged"
        );
        let value = Some(u64::from_be_bytes(*bytes.first_chunk().unwrap()));
        assert!(
            value > attempt.read,
            "17.9.1 a value goes back: {value:?} {attempt:?}"
        );
        attempt.read = value;
        scene.note("value beyond the first window", bytes.len() > 8);
        if let Some(follower) = &mut self.follower {
            follower.watcher.handle_value();
        }
    }
}
