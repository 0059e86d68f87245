//! The application's send commands.

mod calling;
mod jobs;

use std::time::Instant;

use nacp_proto::{AppId, Body, MessageId, Payload, Signal, Text};

use super::Node;
use crate::ids::LinkKey;
use crate::link::{Link, signal_body};
use crate::out::Out;
use crate::record::Repeat;
use crate::report::Reason;
use crate::{
    Answer, Login, Refused, Request, RunningId, StreamId, SubscriptionId, Token, Undelivered,
};
pub use calling::Calling;
pub use jobs::Jobs;

/// # Requests, responses and events
impl Node {
    /// The link to an app that something is sent to.
    #[inline]
    fn route(&mut self, to: &AppId, body: impl FnOnce() -> Body) -> Result<LinkKey, Undelivered> {
        if !self.is_running() {
            return Err(Undelivered::Terminated);
        }
        self.find_or_open_link(to).inspect_err(|reason| {
            let reason = if *reason == Undelivered::SelfAddressed {
                Reason::SelfAddressed
            } else {
                Reason::NoRoute
            };
            let id = self.out.id();
            let message = self.out.message(id, to, body());
            self.out.route_error(&message, reason);
        })
    }

    /// As [`route`](Self::route), for what is bound to a user (specification, 20.3).
    #[inline]
    fn route_as(
        &mut self,
        login: Login,
        to: &AppId,
        body: impl FnOnce() -> Body,
    ) -> Result<LinkKey, Refused> {
        if login.is_of_user() {
            let link = self.route(to, body)?;
            return Ok(self.check_user(login, to).map(|()| link)?);
        }
        self.users().check_login(login, to)?;
        let link = self.route(to, body)?;
        self.bind_login(link, login)?;
        Ok(link)
    }

    /// Fails if another user than the one that is meant may have taken the link's app id (specification, 20.1.7).
    #[inline]
    fn check_addressable(&self, link: LinkKey) -> Result<(), Undelivered> {
        let is_addressable = self.links.get(link).is_none_or(Link::is_addressable);
        is_addressable
            .then_some(())
            .ok_or(Undelivered::UnverifiedId)
    }

    /// Lets a link send something, which goes out at once or at the next `poll_transmit`.
    #[inline]
    fn send<T, E: From<Undelivered>>(
        &mut self,
        link: LinkKey,
        send: impl FnOnce(&mut Link, &mut Out) -> Result<T, E>,
    ) -> Result<T, E> {
        let link = self.links.get_mut(link).ok_or(Undelivered::PeerGone)?;
        let sent = send(link, &mut self.out);
        let is_small = link.outbound().may_defer_update(&self.config);
        self.update_or_defer(is_small);
        sent
    }

    /// The same for a request that a handler runs: with its link it is gone.
    fn send_for<E: From<Undelivered>>(
        &mut self,
        now: Instant,
        running: &RunningId,
        send: impl FnOnce(&mut Link, &MessageId, &mut Out) -> Result<(), E>,
    ) -> Result<(), E> {
        self.out.set_now(now);
        let link = self.links.get(running.link);
        if !link.is_some_and(|link| link.session().is_current(running)) {
            return Err(Undelivered::Discarded.into());
        }
        self.send(running.link, |link, out| send(link, &running.request, out))
    }

    /// Calls an ability or starts a job at another app.
    ///
    /// Returns the request's id. The token settles exactly once, with the response or a delivery
    /// failure. A job's progress updates arrive before that, as [`Event::Process`](crate::Event::Process).
    ///
    /// When its timeout expires, a request is neither sent nor replayed any more. If it was already sent it may still
    /// be handled, and its response is discarded.
    ///
    /// Once transmitted, it is replayed only to the session that may have received it (specification, 11.3). At any other it settles as
    /// [`Undelivered::SessionLost`], with its queued signals, and may have run. The exceptions are a request with a key to a native app, one that is
    /// [idempotent](Self::set_idempotent), and every request under [`Strict`](crate::OverflowPolicy::Strict).
    ///
    /// # Errors
    /// [`Refused`] if it was not queued. Its token then never settles.
    #[inline]
    pub fn request(
        &mut self,
        now: Instant,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        let login = self.logins.current();
        self.calling().request_as(now, login, request, token)
    }

    /// Cancels a request or signal like a timeout, but without settling its token. Unknown ids are ignored.
    pub fn abandon(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.abandon(id, out));
    }

    fn with_link(&mut self, now: Instant, to: &AppId, change: impl FnOnce(&mut Link, &mut Out)) {
        self.out.set_now(now);
        if let Some((_, link)) = self.links.find_mut(to) {
            change(link, &mut self.out);
            self.update_touched();
        }
    }

    /// Lets a request be replayed to a restarted app or another replica, where it may run a second time. Unknown ids are ignored.
    pub fn set_idempotent(&mut self, to: &AppId, id: &MessageId) {
        if let Some((key, link)) = self.links.find_mut(to) {
            link.set_repeat(id, Repeat::Always);
            if link.session().is_foreign() {
                // It may have been held back as one that must not run twice.
                self.out.touch(key);
            }
        }
    }

    /// Sends a signal to a job at another app, and returns the signal's id. The token settles as delivered on its ACK,
    /// whether or not the job is still running.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub fn signal(
        &mut self,
        now: Instant,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
        token: Option<Token>,
    ) -> Result<MessageId, Refused> {
        self.out.set_now(now);
        let link = self.route(to, || signal_body(request, signal))?;
        self.send(link, |link, out| link.signal(request, signal, token, out))
    }

    /// Subscribes to another app's bus. The token settles with the response; events arrive as [`Event::Notified`](crate::Event::Notified).
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub fn subscribe(
        &mut self,
        now: Instant,
        to: &AppId,
        pattern: &Text,
        token: Token,
    ) -> Result<StreamId, Refused> {
        let login = self.logins.current();
        self.calling().subscribe_as(now, login, to, pattern, token)
    }

    /// Ends one of our subscriptions; no further event is delivered. The token settles with the response, or as
    /// delivered if there is nothing to end.
    pub fn unsubscribe(&mut self, now: Instant, stream: StreamId, token: Option<Token>) {
        self.out.set_now(now);
        match self.links.get_mut(stream.link) {
            Some(link) => link.unsubscribe(stream.number, token, &mut self.out),
            None => self.out.delivered(token),
        }
        self.update_touched();
    }

    /// Responds to a request, without backpressure. The token settles as delivered on the ACK, or as `discarded` if the
    /// request was already answered or cancelled.
    ///
    /// A response that exceeds the peer's size limit is replaced by `processor-rejected`, and
    /// settles as `too-large`.
    #[inline]
    pub fn respond(
        &mut self,
        now: Instant,
        running: &RunningId,
        answer: Answer,
        token: Option<Token>,
    ) {
        self.out.set_now(now);
        let link = self.links.get_mut(running.link);
        let Some(link) = link.filter(|link| link.session().is_current(running)) else {
            return self.out.undelivered(token, Undelivered::Discarded);
        };
        link.respond(&running.request, answer, token, &mut self.out);
        let is_small = link.outbound().may_defer_update(&self.config);
        self.update_or_defer(is_small);
    }

    /// Sends a progress update with backpressure. The token settles as delivered when the update is queued; if the link
    /// is offline or the policy is strict, when a transport accepts it.
    ///
    /// # Errors
    /// As [`request`](Self::request); `discarded` if the request has ended or is not a job.
    pub fn process(
        &mut self,
        now: Instant,
        running: &RunningId,
        payload: &Payload,
        token: Option<Token>,
    ) -> Result<(), Refused> {
        self.send_for(now, running, |link, request, out| {
            link.process(request, payload, token, out)
        })
    }

    /// Queues a progress update of a job, also while the caller is offline. At capacity, updates are dropped and reported.
    /// Unless the policy is [`Strict`](crate::OverflowPolicy::Strict), the newest is retained until there is room or the job
    /// ends, and a native app receives it again after each reconnect.
    ///
    /// # Errors
    /// `discarded` if the request has ended or is not a job.
    pub fn progress(
        &mut self,
        now: Instant,
        running: &RunningId,
        payload: &Payload,
    ) -> Result<(), Undelivered> {
        self.send_for(now, running, |link, request, out| {
            link.progress(request, payload, out)
        })
    }

    /// Forwards an event to a remote subscription. The token settles as for [`process`](Self::process).
    ///
    /// The event is sent at the next [`poll_transmit`](Self::poll_transmit). For a native app it is batched with the
    /// subscription's other events.
    ///
    /// # Errors
    /// As [`request`](Self::request); `discarded` if the event may not be forwarded or the subscription has ended.
    /// After [`Refused::Full`], either retry or call [`miss`](Self::miss).
    pub fn notify(
        &mut self,
        now: Instant,
        subscription: &SubscriptionId,
        hit_sub_name: &Text,
        payload: &Payload,
        token: Option<Token>,
    ) -> Result<(), Refused> {
        self.out.set_now(now);
        let link = self.links.get_mut(subscription.link);
        let link = link.ok_or(Undelivered::Discarded)?;
        let subscribe = &subscription.subscribe;
        let sent = link.notify(subscribe, hit_sub_name, payload, token, &mut self.out);
        if self.config.is_strict() || link.has_many_events() {
            // Waiting for `poll_transmit` would let a burst overflow the backlog of a healthy link.
            self.update_touched();
        }
        sent
    }

    /// Drops an event that found no room: reports `nacp:internal:backlog:warning`, and the next event shows the gap.
    pub fn miss(&mut self, subscription: &SubscriptionId) {
        if let Some(link) = self.links.get_mut(subscription.link) {
            link.miss(&subscription.subscribe, &mut self.out);
        }
    }
}
