//! A server's drain, as in the runtime's `drain_all`. Other clients prolong it, and so do the server's own requests.

use nacp_link::Token;

use super::oracle;
use super::plan::{Action, Deploy, PERIOD};
use super::process::Process;
use super::world::Scene;

#[derive(Debug)]
pub(super) struct Drain {
    deploy: Deploy,
    phase: Phase,
    awaits_others: bool,
    /// What the endpoint has yet to settle in this phase.
    token: Option<Token>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Jobs,
    Calls,
    Delivery,
    Termination,
}

impl Drain {
    pub(super) fn takes_work(&self) -> bool {
        matches!(self.phase, Phase::Jobs | Phase::Calls)
    }

    pub(super) const fn handle_others_done(&mut self) {
        self.awaits_others = false;
    }

    pub(super) fn handle_settled(&mut self, token: Token) {
        self.token.take_if(|it| *it == token);
    }

    /// Returns the time until the host's next process, once this one has exited. After a switch, that is ready for the next deploy.
    pub(super) fn downtime(&self, scene: &Scene) -> Option<u64> {
        let has_exited = self.phase == Phase::Termination && self.token.is_none();
        has_exited.then(|| match self.deploy.switch {
            Some(_) => self.deploy.at + PERIOD - 5000 - scene.env.at,
            None => 400,
        })
    }
}

impl Process {
    pub(super) fn begin_drain(&mut self, scene: &mut Scene, deploy: Deploy) {
        let (now, token) = (scene.env.now(), self.host.token());
        self.host.endpoint.drain(now);
        self.host.endpoint.wait_idle(now, token);
        scene.schedule(deploy.others[0], self.host.index, Action::OthersDone);
        self.drain = Some(Drain {
            deploy,
            phase: Phase::Jobs,
            awaits_others: true,
            token: Some(token),
        });
    }

    /// Returns whether the next phase has begun.
    pub(super) fn advance_drain(&mut self, scene: &mut Scene) -> bool {
        let is_due = |it: &&mut Drain| !it.awaits_others && it.token.is_none();
        let Some(drain) = self.drain.as_mut().filter(is_due) else {
            return false;
        };
        let (now, token, index) = (scene.env.now(), self.host.token(), self.host.index);
        let endpoint = &mut self.host.endpoint;
        match drain.phase {
            Phase::Jobs => {
                endpoint.node_mut().draining().refuse_calls();
                scene.schedule(drain.deploy.others[1], index, Action::OthersDone);
                (drain.phase, drain.awaits_others) = (Phase::Calls, true);
            }
            Phase::Calls if self.requests.is_idle(scene) => {
                endpoint.wait_delivered(now, token);
                (drain.phase, drain.token) = (Phase::Delivery, Some(token));
            }
            Phase::Delivery => {
                oracle::check_moved(scene, index, drain.deploy);
                endpoint.terminate(now, Some(token));
                (drain.phase, drain.token) = (Phase::Termination, Some(token));
            }
            Phase::Calls | Phase::Termination => return false,
        }
        true
    }
}
