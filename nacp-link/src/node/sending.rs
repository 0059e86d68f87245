//! The application's send commands.

use std::time::Instant;

use nacp_proto::{AppId, Body, MessageId, Payload, RequestKind, Signal, Text};

use super::Node;
use crate::ids::LinkKey;
use crate::link::{Link, SegmentLimits, signal_body, subscribe_body};
use crate::out::Out;
use crate::record::Repeat;
use crate::report::Reason;
use crate::rights::BUILT_IN;
use crate::{
    Answer, LinkState, Login, Refused, Request, RunningId, StreamId, SubscriptionId, Tell, Token,
    Undelivered,
};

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
        self.check_login(login, to)?;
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

    /// Lets a link send something, and lets it go out.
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
        self.request_as(now, self.login(), request, token)
    }

    /// As [`request`](Self::request), for one that the application has made during this [login](Self::login).
    ///
    /// # Errors
    /// Also [`Undelivered::UserChanged`].
    #[doc(hidden)]
    #[inline]
    pub fn request_as(
        &mut self,
        now: Instant,
        login: Login,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.out.set_now(now);
        let link = self.route_as(login, &request.to, || request.to_body())?;
        if !(request.kind == RequestKind::Ability && request.target.starts_with(BUILT_IN)) {
            self.check_addressable(link)?;
        }
        self.send(link, |link, out| link.request(request, token, out))
    }

    /// Cancels a request or signal like a timeout, but without settling its token. Unknown ids are ignored.
    pub fn abandon(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.abandon(id, out));
    }

    /// As [`abandon`](Self::abandon). If it is an ability call that has been transmitted, a native app also gets
    /// [`Event::Abandoned`](crate::Event::Abandoned) (specification, section 8.4).
    #[doc(hidden)]
    pub fn abandon_call(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.abandon_call(id, out));
    }

    /// As [`abandon_call`](Self::abandon_call), for a job's request, also one that has timed out. The job itself continues.
    #[doc(hidden)]
    pub fn abandon_job(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.abandon_with_notice(id, out));
    }

    /// Asks a worker to refuse a job without a key that still waits for a slot (specification, 8.4.6). The request stays open,
    /// and only its response shows whether the job has run.
    #[doc(hidden)]
    pub fn recall_job(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.notify_abandoned(id, out));
    }

    fn with_link(&mut self, now: Instant, to: &AppId, change: impl FnOnce(&mut Link, &mut Out)) {
        self.out.set_now(now);
        if let Some((_, link)) = self.links.find_mut(to) {
            change(link, &mut self.out);
            self.update_touched();
        }
    }

    /// Keeps a request from being replayed to a restarted app, even if it has a key or the policy is
    /// [`Strict`](crate::OverflowPolicy::Strict). Unknown ids are ignored.
    pub fn set_at_most_once(&mut self, to: &AppId, id: &MessageId) {
        if let Some((_, link)) = self.links.find_mut(to) {
            link.set_repeat(id, Repeat::Never);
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

    /// Removes a request that was never submitted, without settling its token. Otherwise returns `false` and changes
    /// nothing.
    pub fn withdraw(&mut self, now: Instant, to: &AppId, id: &MessageId) -> bool {
        self.out.set_now(now);
        let link = self.links.find_mut(to);
        let is_withdrawn = link.is_some_and(|(_, link)| link.withdraw(id, &mut self.out));
        self.update_touched();
        is_withdrawn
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

    /// Returns how much of an app's link its streams may use, or `None` unless the link is online and accepts messages.
    #[doc(hidden)]
    pub fn segment_limits(&self, app: &AppId) -> Option<SegmentLimits> {
        self.links.of(app)?.segment_limits()
    }

    /// Sends a segment of a stream, which the app receives as [`Event::Segment`](crate::Event::Segment) (specification, 17.2). It evicts nothing, and
    /// the caller keeps to the [limits](Self::segment_limits). The token settles on the ACK, which may wait 1 ms unless `is_urgent`.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    #[doc(hidden)]
    pub fn send_segment(
        &mut self,
        now: Instant,
        to: &AppId,
        payload: Payload,
        is_urgent: bool,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.out.set_now(now);
        let link = self.links.select(to).ok_or(Undelivered::PeerGone)?;
        self.send(link, |link, out| {
            link.send_segment(payload, is_urgent, token, out)
        })
    }

    /// Gives up a segment that a gateway has lost (specification, 17.4.7). Unlike an [abandoned](Self::abandon) one, it no longer
    /// awaits its ACK, so the link stays online. Its token does not settle. Unknown ids are ignored.
    #[doc(hidden)]
    pub fn withdraw_segment(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.with_link(now, to, |link, out| link.withdraw_segment(id, out));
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
        self.subscribe_as(now, self.login(), to, pattern, token)
    }

    /// As [`subscribe`](Self::subscribe), for a subscription that the application has made during this [login](Self::login).
    ///
    /// # Errors
    /// As [`request_as`](Self::request_as).
    #[doc(hidden)]
    pub fn subscribe_as(
        &mut self,
        now: Instant,
        login: Login,
        to: &AppId,
        pattern: &Text,
        token: Token,
    ) -> Result<StreamId, Refused> {
        self.out.set_now(now);
        let link = self.route_as(login, to, || subscribe_body(pattern))?;
        self.check_addressable(link)?;
        let subscribe = |link: &mut Link, out: &mut Out| link.subscribe(pattern, token, out);
        let number = self.send(link, subscribe)?;
        Ok(StreamId { link, number })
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

    /// Exempts a running request from [`Config::max_requests`](crate::Config::max_requests) because another limit bounds it, or counts it again. Its
    /// memory stays accounted.
    #[doc(hidden)]
    pub fn set_exempt(&mut self, running: &RunningId, is_exempt: bool) {
        let link = self.links.get_mut(running.link);
        if let Some(link) = link.filter(|link| link.session().is_current(running)) {
            link.set_exempt(&running.request, is_exempt);
        }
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

    /// Sends a partial result or status reliably, in order with the job's progress. The token settles as
    /// [`Settlement::Answered`](crate::Settlement::Answered) when the caller has consumed it. A foreign app receives a
    /// partial result as a progress update.
    ///
    /// The message is checked after each grace period plus response timeout. If it has left the outbox by then, a status settles as
    /// `timeout`, and so does a partial result whose job has ended.
    ///
    /// # Errors
    /// As [`process`](Self::process); `refused` for a status to a foreign app.
    #[doc(hidden)]
    pub fn tell(
        &mut self,
        now: Instant,
        running: &RunningId,
        what: (Tell, &Payload),
        token: Option<Token>,
    ) -> Result<(), Refused> {
        self.send_for(now, running, |link, request, out| {
            link.tell(request, what, token, out)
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

    /// Sends heartbeats on up to `most` online links that were not measured in the last 500 ms. The results appear in
    /// [`LinkInfo::round_trip`](crate::LinkInfo::round_trip).
    pub fn measure(&mut self, now: Instant, most: usize) {
        self.out.set_now(now);
        let due = self.links.iter().filter(|(_, link)| {
            link.state() == LinkState::Online && link.liveness().is_round_trip_stale(self.out.now())
        });
        let due: Vec<_> = due.map(|(key, _)| key).take(most).collect();
        for key in due {
            self.beat(key, None);
        }
        self.update_touched();
    }

    /// Drops an event that found no room: reports `nacp:internal:backlog:warning`, and the next event shows the gap.
    pub fn miss(&mut self, subscription: &SubscriptionId) {
        if let Some(link) = self.links.get_mut(subscription.link) {
            link.miss(&subscription.subscribe, &mut self.out);
        }
    }
}
