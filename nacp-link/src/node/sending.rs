//! What the application wants sent.

use nacp_proto::{Body, Payload, Signal, Text};

use super::*;
use crate::link::{signal_body, subscribe_body};
use crate::report::Reason;
use crate::{Answer, Refused, Request, RunningId, StreamId, SubscriptionId, Tell, Undelivered};

impl Node {
    /// The link to an app that something is sent to.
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

    /// Lets a link send something, and lets it go out.
    fn send<T, E: From<Undelivered>>(
        &mut self,
        link: LinkKey,
        send: impl FnOnce(&mut Link, &mut Out) -> Result<T, E>,
    ) -> Result<T, E> {
        let link = self.links.get_mut(link).ok_or(Undelivered::PeerGone)?;
        let sent = send(link, &mut self.out);
        self.update_touched();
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
        if !link.is_some_and(|link| link.is_current(running)) {
            return Err(Undelivered::Discarded.into());
        }
        self.send(running.link, |link, out| send(link, &running.request, out))
    }

    /// Calls an ability or starts a job at another app.
    ///
    /// The token settles as [`Settlement::Answered`](crate::Settlement::Answered) or
    /// [`Settlement::Undelivered`](crate::Settlement::Undelivered), exactly once. Process items of an
    /// event come as [`Event::Process`] before that. Returns the request's id.
    ///
    /// At its limit a request is given up: one that waits is not sent, one that has gone out does not go
    /// out again; that may still be handled, and its answer then finds nobody.
    ///
    /// # Errors
    /// [`Refused`], if it was not taken; its token does not settle then.
    pub fn request(
        &mut self,
        now: Instant,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.out.set_now(now);
        let link = self.route(&request.to, || request.to_body())?;
        self.send(link, |link, out| link.request(request, token, out))
    }

    /// Gives up a request or a signal as at its limit: nobody waits for it any more, and its token does
    /// not settle. Unknown ids are ignored.
    pub fn abandon(&mut self, now: Instant, to: &AppId, id: &MessageId) {
        self.out.set_now(now);
        if let Some(key) = self.by_app.get(to).copied()
            && let Some(link) = self.links.get_mut(key)
        {
            link.abandon(id, &mut self.out);
            self.update_touched();
        }
    }

    /// Keeps a request from being replayed to a restarted app, whose previous process may have handled it without sending an
    /// ACK. If it has been transmitted by then, it ends `session-lost` instead. Unknown ids are ignored.
    pub fn set_at_most_once(&mut self, to: &AppId, id: &MessageId) {
        if let Some(link) = self.by_app.get(to).and_then(|key| self.links.get_mut(*key)) {
            link.set_at_most_once(id);
        }
    }

    /// Takes back a request that has never gone out: its token does not settle. `false` if it has gone out, and is not changed.
    pub fn withdraw(&mut self, now: Instant, to: &AppId, id: &MessageId) -> bool {
        self.out.set_now(now);
        let link = self.by_app.get(to).and_then(|key| self.links.get_mut(*key));
        let is_withdrawn = link.is_some_and(|link| link.withdraw(id, &mut self.out));
        self.update_touched();
        is_withdrawn
    }

    /// Tells a job that another app does something. The token settles as delivered when it is ACKed,
    /// whether or not something still runs there. Returns the signal's id.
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

    /// Listens on another app's bus. The token settles with the answer; hits come as
    /// [`Event::Notified`].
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
        self.out.set_now(now);
        let link = self.route(to, || subscribe_body(pattern))?;
        let subscribe = |link: &mut Link, out: &mut Out| link.subscribe(pattern, token, out);
        let number = self.send(link, subscribe)?;
        Ok(StreamId { link, number })
    }

    /// Ends a subscription of ours: no hit is told after this. The token settles with the answer, and as
    /// delivered if there is nothing left to end.
    pub fn unsubscribe(&mut self, now: Instant, stream: StreamId, token: Option<Token>) {
        self.out.set_now(now);
        match self.links.get_mut(stream.link) {
            Some(link) => link.unsubscribe(stream.number, token, &mut self.out),
            None => self.out.delivered(token),
        }
        self.update_touched();
    }

    /// Answers a request. It always finds room. The token settles as delivered when the answer is ACKed,
    /// and as `discarded` if the request was answered or cancelled before.
    ///
    /// An answer that is too large for the other side is replaced by `processor-rejected`, and settles
    /// `too-large`.
    pub fn respond(
        &mut self,
        now: Instant,
        running: &RunningId,
        answer: Answer,
        token: Option<Token>,
    ) {
        self.out.set_now(now);
        let link = self.links.get_mut(running.link);
        match link.filter(|link| link.is_current(running)) {
            Some(link) => link.respond(&running.request, answer, token, &mut self.out),
            None => self.out.undelivered(token, Undelivered::Discarded),
        }
        self.update_touched();
    }

    /// Sends one process item of a job to whoever asked for it. The token settles as delivered
    /// when the item is taken; while the link is offline, when a transport has accepted it.
    ///
    /// # Errors
    /// As [`request`](Self::request); `discarded` if nothing runs any more, or an ability does.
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
    /// `discarded` if nothing runs any more, or an ability does.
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

    /// Tells whoever asked for a job something that must arrive, in its place among the job's process items. The
    /// token settles as [`Settlement::Answered`](crate::Settlement::Answered) when the app's user has taken it. A
    /// foreign app gets a part as a process item.
    ///
    /// # Errors
    /// As [`process`](Self::process); `refused` if a foreign app cannot be told a state.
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

    /// An event of our bus has hit a remote app's subscription. The token settles as that of
    /// [`process`](Self::process).
    ///
    /// It goes out when [`poll_transmit`](Self::poll_transmit) is asked next, to a native app in one message
    /// with the others of the subscription until then.
    ///
    /// # Errors
    /// As [`request`](Self::request); `discarded` if the event must not leave the node, or the subscription
    /// has ended. One that finds no room and does not wait for it is [missed](Self::miss).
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
        if self.config.is_strict() {
            // Waiting for `poll_transmit` would let a burst overflow the backlog of a healthy link.
            self.update_touched();
        }
        sent
    }

    /// Measures the round trips to apps that are online, to at most so many and to none that was measured just now.
    /// [`LinkInfo::round_trip`](crate::LinkInfo::round_trip) has them when they have come.
    pub fn measure(&mut self, now: Instant, most: usize) {
        self.out.set_now(now);
        let links = self.links.iter();
        let due = links.filter(|(_, link)| link.may_be_measured(&self.out));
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
