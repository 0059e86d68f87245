//! What callers, operators and workers ask of a hub.

mod abilities;
mod admission;
mod batches;
mod control;
mod deferring;
mod empty;
mod options;
mod queries;
mod reports;
mod selections;
mod ticks;

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::owner::keyed::Keyed;
use nacp_jobs::wire::Locate;
use nacp_jobs::wire::relay::RELAY;
use nacp_jobs::{failure, service};
use nacp_link::{JobAction, Requested};
use nacp_proto::AppId;

use crate::deferred::Task;
use crate::hub::Hub;
pub(crate) use abilities::AbilityCall;
pub(crate) use control::Command;

impl Hub {
    /// Handles an event request. Returns `false`, without responding, if it is not for one of the hub's names.
    pub(crate) fn handle_job_request(&mut self, io: &mut Io, request: &Requested) -> bool {
        let name = Keyed::name_of(request);
        if request.target.as_deref() == Some(RELAY) {
            let prefix = name.as_deref().and_then(service::split);
            if !prefix.is_some_and(|(prefix, _)| service::is_replica(io, &request.from, prefix)) {
                io.respond(&request.running, failure::forbidden());
                return true;
            }
        } else if !name.is_some_and(|name| self.ledger.catalog().has_name(&name)) {
            return false;
        }
        if !self.ledger.is_closed() {
            let task = || Task::Job(Box::new(request.clone()));
            let serve = |hub: &mut Self, io: &mut Io| hub.serve_job_request(io, request);
            self.serve_or_defer(io, &request.from, serve, task);
        }
        true
    }

    pub(crate) fn handle_call(&mut self, io: &mut Io, call: AbilityCall<'_>, operator: Operator) {
        let serve = |hub: &mut Self, io: &mut Io| hub.serve_call(io, call, operator.clone());
        self.serve_or_defer(io, call.app, serve, || Task::Ability {
            app: call.app.clone(),
            name: call.ability.into(),
            argument: call.argument.0.clone(),
            headers: call.argument.1.cloned(),
            operator: operator.clone(),
        });
    }

    /// Responds to `NApp.locate`.
    pub(crate) fn handle_locate(&mut self, io: &mut Io, request: &Requested, locate: Locate) {
        let (app, running) = (&request.from, &request.running);
        let task = || Task::Locate(app.clone(), locate.clone(), running.clone());
        let serve = |hub: &mut Self, io: &mut Io| hub.serve_locate(io, app, &locate, running);
        self.serve_or_defer(io, app, serve, task);
    }

    fn allows(&self, io: &Io, app: &AppId, action: JobAction, id: JobId) -> bool {
        self.callers.allows(io, &self.ledger, app, action, id)
    }

    fn allows_with_key(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        id: JobId,
        key: Option<&str>,
    ) -> bool {
        self.callers
            .allows_with_key(io, &self.ledger, app, action, id, key)
    }
}
