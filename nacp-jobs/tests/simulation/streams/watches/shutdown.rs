//! Crashes, terminations, and drains as in the runtime's `drain_all`.

use nacp_jobs::{JobInfo, Submission};
use nacp_link::{Request, Token};
use nacp_proto::{Headers, Payload, RequestKind};

use super::plan::{ORDINARY, RESUMABLE, Timer, is_reopenable};
use super::process::Process;
use super::world::Scene;
use crate::streams::host::{app_id, index_of};

/// Settles when the responses from before the drain are delivered. A drain does wait for those.
const EARLIER: Token = Token(1);
const IDLE: Token = Token(2);
const DELIVERED: Token = Token(3);

#[derive(Debug, Default)]
pub(super) struct Shutdown {
    downtime: u64,
    has_other_jobs: bool,
    has_earlier_responses: bool,
    is_idle: bool,
    is_terminating: bool,
    pub(super) has_exited: bool,
}

impl Shutdown {
    /// Returns the downtime once the process has exited. Until then, checks that the drain has a reason to wait.
    pub(super) fn poll_exit(&self, scene: &mut Scene) -> Option<u64> {
        if self.has_exited {
            scene.disturb(self.downtime);
            return Some(self.downtime);
        }
        let may_wait = self.has_other_jobs || (self.is_idle && self.has_earlier_responses);
        assert!(
            self.is_terminating || may_wait,
            "17.9.3 a drain waits for a watch: {self:?}"
        );
        None
    }
}

impl Process {
    pub(super) fn is_terminating(&self) -> bool {
        self.shutdown.as_ref().is_some_and(|it| it.is_terminating)
    }

    pub(super) fn crash(&mut self, scene: &mut Scene, downtime: u64) {
        for attempt in &mut scene.attempts {
            attempt.is_finished |= attempt.plan.client == self.host.index;
        }
        self.shutdown = Some(Shutdown {
            downtime,
            has_exited: true,
            ..Shutdown::default()
        });
    }

    pub(super) fn drain(&mut self, scene: &mut Scene, downtime: u64) {
        if self.shutdown.is_some() {
            return;
        }
        let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
        let jobs = endpoint.jobs(now);
        endpoint.node_mut().draining().wait_delivered(now, EARLIER);
        endpoint.drain(now);
        endpoint.wait_idle(now, IDLE);
        let has_other_jobs = jobs.iter().any(|job| !is_reopenable(&job.name));
        let is_offline = jobs.iter().any(|job| !self.is_online(index_of(&job.from)));
        scene.note(
            "drain with an offline watcher",
            is_offline && !has_other_jobs,
        );
        let is_offline_reader =
            |job: &JobInfo| job.name == RESUMABLE && !self.is_online(index_of(&job.from));
        scene.note(
            "drain with an offline reader",
            jobs.iter().any(is_offline_reader) && !has_other_jobs,
        );
        scene.set_timer(
            scene.cluster.drain_limit,
            self.host.index,
            Timer::DrainLimit,
        );
        self.shutdown = Some(Shutdown {
            downtime,
            has_other_jobs,
            has_earlier_responses: true,
            ..Shutdown::default()
        });
        self.announce_shutdown(scene);
    }

    /// Terminates without a drain, or cuts one short.
    pub(super) fn stop(&mut self, scene: &mut Scene, downtime: u64, awaited: Option<usize>) {
        if let Some(client) = awaited.filter(|it| self.is_online(*it) && !self.is_terminating()) {
            let submission = Submission::new(Request {
                to: app_id(client),
                kind: RequestKind::Event,
                target: ORDINARY.into(),
                payload: Payload::null(),
                limit: None,
                key: Some("released".into()),
                headers: Headers::default(),
            });
            let (now, endpoint) = (scene.env.now(), &mut self.host.endpoint);
            let call = endpoint.submit(now, &submission).unwrap();
            endpoint.release(now, call);
        }
        self.shutdown.get_or_insert_default().downtime = downtime;
        self.terminate(scene);
    }

    pub(super) fn advance_drain(&mut self, scene: &mut Scene, settled: Token) {
        let shutdown = self.shutdown.as_mut().unwrap();
        match settled {
            EARLIER => shutdown.has_earlier_responses = false,
            IDLE => {
                shutdown.is_idle = true;
                self.host.endpoint.node_mut().draining().refuse_calls();
                self.host
                    .endpoint
                    .wait_delivered(scene.env.now(), DELIVERED);
            }
            _ => self.terminate(scene),
        }
    }

    pub(super) fn terminate(&mut self, scene: &mut Scene) {
        if !std::mem::replace(&mut self.shutdown.as_mut().unwrap().is_terminating, true) {
            self.host.endpoint.terminate(scene.env.now(), None);
            self.announce_shutdown(scene);
        }
    }
}
