//! The driver's operations on the holder (specification, section 18).

use std::sync::Arc;
use std::time::Instant;

use nacp_link::{Refused, Request, Token, Undelivered};
use nacp_proto::{AppId, RequestKind, Text};

use super::Endpoint;
use crate::calling::holder::{HoldError, Holder, Holds, Terms};
use crate::calling::refusal;
use crate::calling::submission::Made;
use crate::calling::submission::Submission;
use crate::decision::Routing;
use crate::effect::Outcome;
use crate::ids::{CallId, HoldId};
use crate::io::Io;

/// Holds. While a driver dials a peer without end, requests wait for it, and for the apps behind it if it is a gateway.
impl Endpoint {
    /// Begins to wait for a peer. Until it has been online, it may be a gateway, so requests to any app wait.
    #[doc(hidden)]
    pub fn hold(&mut self, now: Instant, hold: HoldId, app: Option<&AppId>) {
        self.touch(now);
        if !self.has_terminated {
            let holder = self.holder.get_or_insert_default();
            holder.begin(&mut self.io, hold, app);
        }
    }

    /// Reports the name of a peer whose hold has begun without one.
    #[doc(hidden)]
    pub fn name_hold(&mut self, now: Instant, hold: HoldId, app: &AppId) {
        self.touch(now);
        self.with_holder(|holder, io| holder.name(io, hold, app));
    }

    /// Reports why the last attempt to connect to a hold's peer has failed. The error is kept until that peer is online.
    #[doc(hidden)]
    pub fn handle_hold_error(&mut self, hold: HoldId, error: Arc<dyn HoldError>) {
        self.with_holder(|holder, io| holder.holds_mut().set_error(&io.node, hold, error));
    }

    /// Returns why an app is not online: the error of its own hold, or else of the latest one that may be its gateway.
    #[doc(hidden)]
    pub fn hold_error(&self, app: &AppId) -> Option<&Arc<dyn HoldError>> {
        self.holds()?.error(app).filter(|_| !self.io.is_online(app))
    }

    /// Stops waiting for a peer. What no other hold covers fails with `no-route`.
    #[doc(hidden)]
    pub fn end_hold(&mut self, now: Instant, hold: HoldId) {
        self.touch(now);
        self.with_holder(|holder, io| holder.end(io, hold));
    }

    /// Returns whether requests to an app are held. A job's request can then change, so use [`signal`](Self::signal).
    #[doc(hidden)]
    pub fn holds_for(&self, app: &AppId) -> bool {
        self.holds()
            .is_some_and(|it| it.follows(&self.io.node, app))
    }

    /// Returns when to ask again about a request that waits for room, or `None` if it may wait without limit. `deadline` is that of
    /// its timeout.
    ///
    /// # Errors
    ///
    /// Returns why it has waited too long. For an app that is waited for, the limits are those of a held request.
    #[doc(hidden)]
    pub fn check_waiting(
        &mut self,
        now: Instant,
        since: Instant,
        to: &AppId,
        deadline: Option<Instant>,
        has_key: bool,
    ) -> Result<Option<Instant>, Undelivered> {
        if !self.holds_for(to) {
            return match deadline {
                Some(at) if at <= now => Err(Undelivered::Timeout),
                _ => Ok(deadline),
            };
        }
        self.io.now = self.io.now.max(now);
        let mut terms = Terms::new(since, deadline, has_key);
        if terms.has_expired(&self.io) {
            terms.expire(&self.io, to)?;
        }
        Ok(terms.expiry(&self.io))
    }

    /// Describes why a request has failed as [unreachable](Undelivered::Unreachable).
    #[doc(hidden)]
    pub fn why_unreachable(&self, app: &AppId) -> Text {
        let text = self.holds().map(|it| it.explain(&self.io.node, app));
        text.unwrap_or_default()
    }

    /// Returns the outcome of a request to an app that has got no response, with what is known of the cause.
    #[doc(hidden)]
    pub fn explain_loss(&self, app: &AppId, reason: Undelivered) -> Outcome {
        if reason == Undelivered::Unreachable {
            return Outcome::Unreachable(self.why_unreachable(app));
        }
        refusal::outcome(&self.io.node, app, reason)
    }

    /// Describes the outage for which requests to an app, or with `None` to any app, are held. Returns `None` if there is none.
    #[doc(hidden)]
    pub fn outage(&self, app: Option<&AppId>) -> Option<Text> {
        match app {
            Some(app) => {
                (self.holds_for(app) && !self.io.is_online(app)).then(|| self.why_unreachable(app))
            }
            None => self.holds()?.outage(&self.io.node),
        }
    }

    /// As [`Node::disconnect`](nacp_link::Node::disconnect), and fails what is held for the app with `peer-gone`.
    pub fn disconnect(&mut self, now: Instant, app: &AppId, token: Option<Token>) {
        self.touch(now);
        self.with_holder(|holder, io| holder.disconnect(io, app));
        self.io.node.disconnect(now, app, token);
    }
}

impl Endpoint {
    pub(super) fn with_holder(&mut self, input: impl FnOnce(&mut Holder, &mut Io)) {
        if let Some(holder) = &mut self.holder {
            input(holder.as_mut(), &mut self.io);
        }
    }

    fn holds(&self) -> Option<&Holds> {
        Some(self.holder.as_ref()?.holds())
    }

    /// Returns `None` if the holder does not follow the call.
    pub(super) fn request_under_hold(
        &mut self,
        now: Instant,
        since: Instant,
        made: Made,
        request: &Request,
        token: Token,
    ) -> Option<Result<(), Refused>> {
        let holder = following(&mut self.holder, &self.io, &request.to)
            .filter(|_| request.kind == RequestKind::Ability)?;
        self.io.now = self.io.now.max(now);
        let called = holder.call(&mut self.io, request, token, since, made);
        Some(called.map(|is_held| self.is_dirty |= is_held))
    }

    pub(super) fn submit_or_hold(
        &mut self,
        since: Instant,
        submission: &Submission,
    ) -> Result<CallId, Refused> {
        let (io, caller) = (&mut self.io, self.caller.get_or_insert_default());
        match following(&mut self.holder, io, &submission.request.to) {
            Some(holder) => holder.submit(io, caller, submission, since),
            None => caller.submit(io, submission, Routing::Named),
        }
    }
}

/// Returns the holder if it follows the requests to an app.
pub(super) fn following<'a>(
    holder: &'a mut Option<Box<Holder>>,
    io: &Io,
    app: &AppId,
) -> Option<&'a mut Box<Holder>> {
    holder
        .as_mut()
        .filter(|it| it.holds().follows(&io.node, app))
}
