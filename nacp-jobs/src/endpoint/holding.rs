//! The driver's operations on the holder, and the sends that pass through it (specification, section 18).

use std::time::{Duration, Instant};

use nacp_link::{Refused, Request, StreamId, Token};
use nacp_proto::{AppId, MessageId, RequestKind, Text};

use super::Endpoint;
use crate::holder::Holder;
use crate::ids::{CallId, HoldId};
use crate::io::Io;
use crate::submission::Submission;

/// Holds. While a driver dials a peer without end, requests wait for it, and for the apps behind it if it is a gateway.
///
/// `since` is when the application made a request, which is before `now` if that has waited for room. After [`Refused::Full`], try
/// again on [`Effect::RoutesChanged`](crate::Effect::RoutesChanged) as well as on the node's event.
impl Endpoint {
    /// Begins to wait for a peer. Call it again once an unknown `app` is known. Until the peer has been online, it may be a
    /// gateway, so requests to any app wait.
    pub fn hold(&mut self, now: Instant, hold: HoldId, app: Option<&AppId>) {
        self.touch(now);
        if !self.has_terminated {
            self.holder
                .get_or_insert_default()
                .begin(&mut self.io, hold, app);
        }
    }

    /// Reports why the last attempt to connect to a hold's peer has failed.
    pub fn handle_hold_error(&mut self, hold: HoldId, error: &str) {
        self.with_holder(|holder, _| holder.set_error(hold, Text::new(error)));
    }

    /// Stops waiting for a peer. What no other hold covers fails with `no-route`.
    pub fn end_hold(&mut self, now: Instant, hold: HoldId) {
        self.touch(now);
        self.with_holder(|holder, io| holder.end(io, hold));
    }

    /// Returns whether requests to an app are held. A job's request can then change, so use [`signal`](Self::signal).
    pub fn holds_for(&self, app: &AppId) -> bool {
        let holder = self.holder.as_ref();
        holder.is_some_and(|holder| holder.covers(&self.io, app))
    }

    /// Returns how long a request without a timeout or a key may wait for an app that [is absent](Self::is_absent).
    pub fn hold_limit(&self, app: &AppId) -> Option<Duration> {
        self.holds_for(app).then(|| self.io.node.reconnect_grace())
    }

    /// Returns whether an app is waited for, so that a request whose time ends while it waits for room is `unreachable`.
    pub fn is_absent(&self, app: &AppId) -> bool {
        self.holds_for(app) && !self.io.is_online(app)
    }

    /// Describes why a request has failed as [unreachable](nacp_link::Undelivered::Unreachable).
    pub fn why_unreachable(&self, app: &AppId) -> Text {
        let holder = self.holder.as_ref();
        holder.map(|holder| holder.explain(app)).unwrap_or_default()
    }

    /// As [`Node::disconnect`](nacp_link::Node::disconnect), and fails what is held for the app with `peer-gone`.
    pub fn disconnect(&mut self, now: Instant, app: &AppId, token: Option<Token>) {
        self.touch(now);
        self.with_holder(|holder, io| holder.disconnect(io, app));
        self.io.node.disconnect(now, app, token);
    }

    /// Calls an ability. Returns `None` if the call may be held, since it then has no lasting id.
    ///
    /// # Errors
    ///
    /// As [`Node::request`](nacp_link::Node::request).
    #[inline]
    pub fn request(
        &mut self,
        now: Instant,
        since: Instant,
        request: &Request,
        token: Token,
    ) -> Result<Option<MessageId>, Refused> {
        if let Some(holder) = &mut self.holder
            && request.kind == RequestKind::Ability
            && holder.covers(&self.io, &request.to)
        {
            self.io.now = self.io.now.max(now);
            self.is_dirty |= holder.call(&mut self.io, request, token, since)?;
            return Ok(None);
        }
        self.io.node.request(now, request, token).map(Some)
    }

    /// As [`Node::abandon_call`](nacp_link::Node::abandon_call), with what [`request`](Self::request) has returned.
    pub fn abandon_call(&mut self, now: Instant, to: &AppId, id: Option<&MessageId>, token: Token) {
        if let Some(id) = id {
            return self.io.node.abandon_call(now, to, id);
        }
        self.touch(now);
        self.with_holder(|holder, io| holder.cancel_call(io, token));
    }

    /// Subscribes to an app's bus. Under a hold, the subscription is renewed on each later link.
    ///
    /// # Errors
    ///
    /// As [`Node::subscribe`](nacp_link::Node::subscribe).
    pub fn subscribe(
        &mut self,
        now: Instant,
        since: Instant,
        to: &AppId,
        pattern: &Text,
        token: Token,
    ) -> Result<StreamId, Refused> {
        self.touch(now);
        match self.holder.as_mut().filter(|it| it.covers(&self.io, to)) {
            Some(holder) => holder.subscribe(&mut self.io, to, pattern, token, since),
            None => self.io.node.subscribe(now, to, pattern, token),
        }
    }

    /// As [`Node::unsubscribe`](nacp_link::Node::unsubscribe), for an id from [`subscribe`](Self::subscribe).
    pub fn unsubscribe(&mut self, now: Instant, stream: StreamId, token: Option<Token>) {
        self.touch(now);
        let holder = self.holder.as_mut();
        let linked = holder.and_then(|holder| holder.unsubscribe(&mut self.io, stream));
        self.io
            .node
            .unsubscribe(now, linked.unwrap_or(stream), token);
    }
}

impl Endpoint {
    pub(super) fn with_holder(&mut self, input: impl FnOnce(&mut Holder, &mut Io)) {
        if let Some(holder) = &mut self.holder {
            input(holder, &mut self.io);
        }
    }

    pub(super) fn submit_or_hold(
        &mut self,
        since: Instant,
        submission: &Submission,
    ) -> Result<CallId, Refused> {
        let (io, caller) = (&mut self.io, self.caller.get());
        match self
            .holder
            .as_mut()
            .filter(|it| it.covers(io, &submission.request.to))
        {
            Some(holder) => holder.submit(io, caller, submission, since),
            None => caller.submit(io, submission),
        }
    }
}
