//! The driver's calls and subscriptions. They go to the node, unless the holder follows their app.

use std::time::Instant;

use nacp_link::{Login, Refused, Request, StreamId, Token};
use nacp_proto::{AppId, MessageId, Text};

use super::Endpoint;
use super::holding::following;
use crate::calling::submission::Made;

/// Calls and subscriptions.
///
/// `since` is when the application made a request, which is before `now` if that has waited for room. After [`Refused::Full`], try
/// again on [`Effect::RoutesChanged`](crate::Effect::RoutesChanged) as well as on the node's event.
impl Endpoint {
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
        self.request_as(
            now,
            since,
            self.io.node.users().login().into(),
            request,
            token,
        )
    }

    /// As [`request`](Self::request), for a call that may be idempotent, or made during an earlier [login](nacp_link::internal::Users::login).
    ///
    /// # Errors
    ///
    /// Also [`UserChanged`](nacp_link::Undelivered::UserChanged).
    #[doc(hidden)]
    #[inline]
    pub fn request_as(
        &mut self,
        now: Instant,
        since: Instant,
        made: Made,
        request: &Request,
        token: Token,
    ) -> Result<Option<MessageId>, Refused> {
        if self.holder.is_some()
            && let Some(held) = self.request_under_hold(now, since, made, request, token)
        {
            return held.map(|()| None);
        }
        self.io.send_call(now, made, request, token).map(Some)
    }

    /// As [`Calling::abandon_call`](nacp_link::internal::Calling::abandon_call), with what [`request`](Self::request) has returned.
    #[doc(hidden)]
    pub fn abandon_call(&mut self, now: Instant, to: &AppId, id: Option<&MessageId>, token: Token) {
        if let Some(id) = id {
            return self.io.node.calling().abandon_call(now, to, id);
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
        self.subscribe_as(now, since, self.io.node.users().login(), to, pattern, token)
    }

    /// As [`subscribe`](Self::subscribe), for a subscription that the application has made during this [login](nacp_link::internal::Users::login).
    ///
    /// # Errors
    ///
    /// Also [`UserChanged`](nacp_link::Undelivered::UserChanged).
    #[doc(hidden)]
    pub fn subscribe_as(
        &mut self,
        now: Instant,
        since: Instant,
        login: Login,
        to: &AppId,
        pattern: &Text,
        token: Token,
    ) -> Result<StreamId, Refused> {
        self.touch(now);
        match following(&mut self.holder, &self.io, to) {
            Some(holder) => holder.subscribe(&mut self.io, to, pattern, token, since, login),
            None => self
                .io
                .node
                .calling()
                .subscribe_as(now, login, to, pattern, token),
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
