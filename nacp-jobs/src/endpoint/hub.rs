//! What the endpoint passes to its hub, and what it answers without one.

use std::any::Any;
use std::time::{Duration, Instant};

use nacp_link::{Answer, Requested, Token};
use nacp_proto::{AppId, Headers, Payload};

use super::Endpoint;
use crate::failure;
use crate::hub::HubInputs;
use crate::io::Io;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::owner::keyed::Keyed;
use crate::wire::status::JobInfo;
use crate::wire::{self, Control};
use crate::worker::Deletion;

/// The hub.
impl Endpoint {
    /// Makes this app a hub. `create` may already send, and set timers.
    #[doc(hidden)]
    pub fn set_hub(&mut self, now: Instant, create: impl FnOnce(&mut Io) -> Box<dyn HubInputs>) {
        self.track_members(now);
        self.hub = Some(create(&mut self.io));
    }

    #[doc(hidden)]
    pub fn hub<H: HubInputs>(&self) -> Option<&H> {
        (self.hub.as_deref()? as &dyn Any).downcast_ref()
    }

    /// Returns the hub, for an input that has no effects.
    #[doc(hidden)]
    pub fn hub_mut<H: HubInputs>(&mut self) -> Option<&mut H> {
        (self.hub.as_deref_mut()? as &mut dyn Any).downcast_mut()
    }

    /// Returns the hub and the queue of its effects, for an input at `now`.
    #[doc(hidden)]
    pub fn hub_at<H: HubInputs>(&mut self, now: Instant) -> Option<(&mut H, &mut Io)> {
        self.touch(now);
        let hub = (self.hub.as_deref_mut()? as &mut dyn Any).downcast_mut()?;
        Some((hub, &mut self.io))
    }

    /// Returns whether this app's worker takes jobs of this name.
    #[doc(hidden)]
    pub fn has_handler(&self, name: &str) -> bool {
        self.worker.has_handler(name)
    }

    /// Has the hub and the dispatcher look at every worker again.
    #[doc(hidden)]
    pub fn revisit_members(&mut self) {
        self.directory.revisit();
    }

    /// Reports the wall clock that a hub takes its dates from. It has no effects, so it can precede every input.
    pub fn set_hub_clock(&mut self, now: Instant, unix: Duration) {
        if let Some(hub) = &mut self.hub {
            hub.set_wall_clock(now, unix);
        }
    }

    /// Calls one of this hub's own abilities, such as [`HISTORY`](crate::wire::HISTORY).
    /// [`Effect::Controlled`](crate::Effect::Controlled) follows.
    #[doc(hidden)]
    pub fn call_hub(&mut self, now: Instant, ability: &str, argument: &Payload, token: Token) {
        self.touch(now);
        self.serve_hub(
            &self.io.node.app_id().clone(),
            ability,
            (argument, None),
            Operator::Local(token),
        );
    }

    pub(super) fn with_hub(&mut self, input: impl FnOnce(&mut dyn HubInputs, &mut Io)) {
        if let Some(hub) = &mut self.hub {
            input(hub.as_mut(), &mut self.io);
        }
    }

    pub(super) fn serve_hub(
        &mut self,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) {
        if ability == wire::SELECT
            && let Some(deletion) = Deletion::parse(argument.0)
            && (self.hub.is_none()
                || deletion
                    .name()
                    .is_some_and(|it| self.worker.has_handler(it)))
        {
            if let Some(relay) = self.relay.as_ref().filter(|_| !self.worker.has_store()) {
                let error = format!(
                    "this app's keys are at the hub `{}`: delete them there",
                    relay.hub()
                );
                return operator.respond(&mut self.io, failure::mismatch(error));
            }
            return self.worker.delete(&mut self.io, app, &deletion, operator);
        }
        match &mut self.hub {
            Some(hub) => hub.serve(&mut self.io, app, ability, argument, operator),
            None if wire::BATCH_ABILITIES.contains(&ability) => {
                operator.respond(&mut self.io, failure::understood(not_a_hub()))
            }
            None => operator.respond(&mut self.io, not_a_hub()),
        }
    }

    /// Refuses a job with options that no hub of this app has taken. Returns `false` for any other request.
    pub(super) fn refuse_options(&mut self, request: &Requested) -> bool {
        if request.target.as_deref() != Some(wire::SUBMIT) {
            return false;
        }
        let refusal = match Keyed::name_of(request) {
            _ if self.hub.is_none() => failure::unsupported(),
            Some(name) if access::may_run(&self.io, &request.from, &name) => {
                failure::unknown_job(&name)
            }
            Some(_) => failure::forbidden(),
            None => failure::bad_argument(&"expected the job's name and options, and its argument"),
        };
        self.io
            .respond(&request.running, failure::understood(refusal));
        true
    }

    pub(super) fn serve_report(&mut self, request: &Requested) -> Result<(), Answer> {
        self.hub
            .as_mut()
            .ok_or_else(not_a_hub)?
            .handle_report(&mut self.io, request)
    }

    pub(super) fn list(&self, app: &AppId) -> Vec<JobInfo> {
        let mut jobs = self.worker.list(&self.io, app);
        // HTTP does not serve a hub's jobs.
        if let Some(hub) = self
            .hub
            .as_ref()
            .filter(|_| !self.io.node.apps().is_visit(app))
        {
            hub.list(&self.io, app, &mut jobs);
        }
        jobs
    }

    pub(super) fn control_as(&mut self, app: &AppId, control: &Control, operator: Operator) {
        let io = &mut self.io;
        let Some(signal) = control.signal() else {
            let refusal = Answer::rejected(&format!("no such signal: {}", control.kind));
            return operator.respond(io, refusal);
        };
        let is_local = |io: &Io| self.worker.find_controlled(io, app, control).is_some();
        if let Some(hub) = &mut self.hub
            && hub.control(io, app, (control, &signal), &operator, &is_local)
        {
            return;
        }
        self.worker.control(io, app, control, signal, operator);
    }
}

fn not_a_hub() -> Answer {
    failure::not_found("this app is not a hub")
}
