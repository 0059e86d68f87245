//! Drives a [`Watcher`], and checks its decisions.

use std::time::{Duration, Instant};

use nacp_jobs::{Failure, JobState, Outcome, Watcher};
use nacp_link::Undelivered::{NoRoute, PeerGone, SessionLost};

use super::plan::{End, Kind, Plan};
use super::server::OWN_ERROR;
use super::world::{Attempt, Scene};
use crate::streams::host::app_id;
use crate::streams::world::Env;

const FIRST_DELAY: Duration = Duration::from_millis(100);
const LONGEST_DELAY: Duration = Duration::from_secs(5);
const FAILOVER_DELAY: u64 = 3000;

#[derive(Debug)]
pub(super) struct Follower {
    pub(super) watcher: Watcher,
    began: Instant,
    /// The upper limit of the next delay.
    backoff: Duration,
    /// When the server of a stream that had a value went offline.
    away_since: Option<u64>,
}

impl Follower {
    pub(super) fn new(env: &mut Env) -> Self {
        Self {
            watcher: Watcher::new(env.now(), env.rng.range(1..=u64::MAX)),
            began: env.now(),
            backoff: FIRST_DELAY,
            away_since: None,
        }
    }

    pub(super) fn set_state(&mut self, scene: &mut Scene, attempt: usize, state: JobState) {
        self.watcher.handle_state(scene.env.now(), state);
        let attempt = &scene.attempts[attempt];
        if state == JobState::Away {
            self.away_since = self
                .away_since
                .or_else(|| attempt.read.and(Some(scene.env.at)));
        } else if let Some(since) = self.away_since.take() {
            let (time, is_dispatched) = (scene.env.at - since, attempt.plan.server.is_none());
            assert!(
                !is_dispatched || time <= FAILOVER_DELAY,
                "17.9.7 a watch stays with an offline worker: {attempt:?}"
            );
            scene.note("failover", is_dispatched && time == FAILOVER_DELAY);
            scene.note("resumed stream", state == JobState::Runs);
        }
    }

    /// Returns the delay before the next attempt, or `None` if the watch has ended.
    pub(super) fn finish(
        &mut self,
        scene: &mut Scene,
        attempt: usize,
        failure: Option<&Outcome>,
    ) -> Option<u64> {
        if let Attempt {
            plan:
                Plan {
                    kind: Kind::Resumed(_),
                    server: None,
                    ..
                },
            server: Some(server),
            ..
        } = scene.attempts[attempt]
        {
            self.watcher.handle_server(app_id(server));
        }
        let next = failure.and_then(|it| self.watcher.handle_finished(scene.env.now(), it));
        let attempt = &scene.attempts[attempt];
        if let Some(end) = planned_end(attempt, failure) {
            assert!(next.is_none(), "17.9.5 a watch outlives its end: {end}");
            scene.note(end, true);
            return None;
        }
        assert!(
            next.is_some(),
            "17.9.5 a watch ends without cause: {failure:?} {attempt:?}"
        );
        scene.note(reopening(failure?), true);
        let delay = self.check_delay(scene, next?);
        Some(delay.as_nanos().div_ceil(1_000_000) as u64)
    }

    fn check_delay(&mut self, scene: &mut Scene, next: Instant) -> Duration {
        let now = scene.env.now();
        if now - self.began >= LONGEST_DELAY {
            scene.note("reset backoff", self.backoff > FIRST_DELAY);
            self.backoff = FIRST_DELAY;
        }
        let delay = next - now;
        assert!(
            (self.backoff / 2..=self.backoff).contains(&delay),
            "17.9.6 a delay is outside the backoff: {delay:?} {self:?}"
        );
        scene.note("longest delay", self.backoff == LONGEST_DELAY);
        (self.began, self.backoff) = (next, LONGEST_DELAY.min(self.backoff * 2));
        delay
    }
}

/// Names the end of an attempt if its server has meant to end the watch in that way.
fn planned_end(attempt: &Attempt, failure: Option<&Outcome>) -> Option<&'static str> {
    match (attempt.plan.kind, failure) {
        (Kind::Watch(End::Completes(_)), None) => {
            (attempt.has_ended && attempt.read == attempt.written).then_some("last value")
        }
        // The reader has checked its items.
        (Kind::Resumed(_), None) => Some("complete download"),
        (Kind::Resumed(_), Some(failure)) => {
            is_own_error(failure).then_some("download with its own error")
        }
        (Kind::Watch(End::Fails(_)), Some(failure)) => is_own_error(failure).then_some("own error"),
        (Kind::Watch(End::Forbidden), Some(Outcome::Response { outcome, .. })) => {
            let why = Some("forbidden".into());
            (*outcome == nacp_proto::Outcome::NotOk { why }).then_some("refused permission")
        }
        _ => None,
    }
}

pub(super) fn is_own_error(failure: &Outcome) -> bool {
    matches!(failure, Outcome::Response { payload, .. } if payload.decode().is_ok_and(|it: Failure| it.error == OWN_ERROR))
}

const fn reopening(failure: &Outcome) -> &'static str {
    match failure {
        Outcome::Response { .. } => "reopened after a drain",
        Outcome::Unanswered(NoRoute) => "reopened after no-route",
        Outcome::Unanswered(PeerGone) => "reopened after peer-gone",
        Outcome::Unanswered(SessionLost) => "reopened after session-lost",
        _ => "reopened after another outage",
    }
}
