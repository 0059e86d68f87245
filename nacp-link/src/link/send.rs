//! What we ask of the app: requests, signals and subscriptions, and their cancellation (specification, section 8).

use nacp_proto::{Body, MessageId, RequestKind, Response, Signal, Text};
use nacp_queue::Rank;

use super::Link;
use super::calls::{ABANDON, CallKind, Items, Waiter};
use super::outbound::Outgoing;
use crate::exposure::feeds_back;
use crate::out::Out;
use crate::record::Repeat;
use crate::report::Reason;
use crate::request::opens_streams;
use crate::{Evidence, Refused, Request, StreamEnd, Token, Undelivered};

impl Link {
    /// Queues a message, and registers the waiter for its response.
    #[inline]
    pub(super) fn call(
        &mut self,
        body: impl Outgoing,
        rank: Rank,
        call: Waiter,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        let id = self.enqueue(body, rank, None, out)?;
        self.calls.insert(id.clone(), call);
        Ok(id)
    }

    #[inline]
    pub(crate) fn request(
        &mut self,
        request: &Request,
        token: Token,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        let id = self.enqueue_request(request, token, out)?;
        if !self.cx.config.is_strict() {
            let repeat = request
                .key
                .as_ref()
                .map_or(Repeat::Never, |_| Repeat::UnderKey);
            self.set_repeat(&id, repeat);
        }
        Ok(id)
    }

    #[inline]
    fn enqueue_request(
        &mut self,
        request: &Request,
        token: Token,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.cx.accepts_sends()?;
        let call = Waiter {
            kind: match request.kind {
                RequestKind::Ability => CallKind::Ability,
                RequestKind::Event => CallKind::Job(Items::default()),
            },
            token: Some(token),
            deadline: request.limit.and_then(|timeout| out.after(timeout)),
            is_movable: true,
        };
        if opens_streams(request.kind, &request.target) && self.exempts_opening() {
            let id = self.enqueue_sparing(request.to_body(), Rank::Exempt, None, out)?;
            self.calls.insert(id.clone(), call);
            return Ok(id);
        }
        if !self.cx.session.is_foreign() {
            return self.call(request, Rank::Usual, call, out);
        }
        let mut body = request.to_body();
        if let Body::Request { options, .. } = &mut body {
            *options = None;
        }
        self.call(body, Rank::Usual, call, out)
    }

    pub(crate) fn set_repeat(&mut self, id: &MessageId, repeat: Repeat) {
        self.outbound.set_repeat(id, repeat);
    }

    pub(crate) fn signal(
        &mut self,
        request: &MessageId,
        signal: &Signal,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.cx.accepts_sends()?;
        self.enqueue(signal_body(request, signal), Rank::Usual, token, out)
    }

    // ---- subscriptions

    /// Returns the subscription's number.
    pub(crate) fn subscribe(
        &mut self,
        pattern: &Text,
        token: Token,
        out: &mut Out,
    ) -> Result<u64, Refused> {
        self.cx.accepts_sends()?;
        let call = Waiter {
            kind: CallKind::Subscribe,
            token: Some(token),
            deadline: out.after(self.cx.config.response_timeout),
            is_movable: false,
        };
        let id = self.call(subscribe_body(pattern), Rank::Usual, call, out)?;
        let number = self.calls.streams_mut().open(id.clone(), pattern.clone());
        if self.cx.session.is_foreign() && feeds_back(pattern) {
            self.refuse_subscription(id, out);
        }
        Ok(number)
    }

    /// Ends the subscriptions that would freeze a foreign app, as a native one would refuse them.
    pub(super) fn refuse_feedback(&mut self, out: &mut Out) {
        for id in self.calls.streams().with_pattern(feeds_back) {
            self.refuse_subscription(id, out);
        }
    }

    fn refuse_subscription(&mut self, id: MessageId, out: &mut Out) {
        self.outbound.remove(&id);
        let call = self.calls.remove(&id);
        let call = call.unwrap_or(Waiter::internal(CallKind::Subscribe));
        let refusal = Response::not_ok(id, Reason::NotExposed.as_str());
        self.calls.complete(&self.cx, call, refusal, out);
    }

    /// Renews a subscription that the app has lost. Its reader keeps the stream.
    pub(super) fn resubscribe(&mut self, old: &MessageId, out: &mut Out) {
        let Some(stream) = self.calls.streams_mut().remove(old) else {
            return;
        };
        let call = Waiter::internal(CallKind::Subscribe);
        match self.call(subscribe_body(stream.pattern()), Rank::Exempt, call, out) {
            Ok(id) => self.calls.streams_mut().renew(id, stream),
            Err(_) => stream.end(&self.cx, StreamEnd::Undelivered(Undelivered::TooLarge), out),
        }
    }

    /// Ends a subscription. If its subscribe was never transmitted, nothing is sent.
    pub(crate) fn unsubscribe(&mut self, number: u64, token: Option<Token>, out: &mut Out) {
        let Some(id) = self.calls.streams().id_of(number) else {
            return out.delivered(token);
        };
        if let Some(call) = self.calls.remove(&id) {
            out.undelivered(call.token, Undelivered::Discarded);
        }
        if self.outbound.cancel(&id) {
            self.calls.streams_mut().remove(&id);
            out.touch(self.cx.key);
            return out.delivered(token);
        }
        self.send_unsubscribe(id, token, out);
    }

    /// Ends a subscription that the app serves although it has no reader here. Returns `false` if that is not possible now.
    pub(super) fn unsubscribe_orphan(&mut self, id: &MessageId, out: &mut Out) -> bool {
        if self.calls.streams().knows(id) {
            return true;
        }
        let may_send = self.calls.streams().may_close_orphan() && !self.is_leaving();
        if may_send {
            self.send_unsubscribe(id.clone(), None, out);
        }
        may_send
    }

    fn send_unsubscribe(&mut self, id: MessageId, token: Option<Token>, out: &mut Out) {
        self.calls.streams_mut().close(id.clone());
        let call = Waiter {
            kind: CallKind::Unsubscribe(id.clone()),
            token,
            deadline: token.and_then(|_| out.after(self.cx.config.response_timeout)),
            is_movable: false,
        };
        let body = Body::Unsubscribe { target_sub_id: id };
        if let Err(Refused::Undelivered(reason)) = self.call(body, Rank::Exempt, call, out) {
            out.undelivered(token, reason);
        }
    }

    // ---- timeouts and cancellation

    /// Fails the call whose deadline comes first.
    pub(crate) fn call_timed_out(&mut self, out: &mut Out) {
        let Some(id) = self.calls.expire_first(out) else {
            return;
        };
        if self.is_tell_pending(&id) {
            self.calls.extend(id, self.tell_deadline(out));
            return out.touch(self.cx.key);
        }
        let is_acknowledged = !self.outbound.holds(&id);
        let evidence = match self.outbound.cancel(&id) {
            true => self.calls.evidence_if_movable(&id),
            false => Evidence::None,
        };
        let token = self.calls.end(&self.cx, &id, Undelivered::Timeout, out);
        if is_acknowledged {
            out.unanswered(token, Undelivered::Timeout);
        } else {
            out.undelivered_with(token, Undelivered::Timeout, evidence);
        }
        out.touch(self.cx.key);
    }

    /// Removes a request and its waiter if it was never submitted. Returns whether it did.
    ///
    /// A signal that waits at a gateway's route stays, as if it had left: its job may run on after the caller's timeout.
    pub(crate) fn withdraw(&mut self, id: &MessageId, out: &mut Out) -> bool {
        let is_unsent = self.outbound.is_unsent(id) && self.outbound.is_in_backlog(id);
        if is_unsent {
            self.abandon(id, out);
        }
        is_unsent
    }

    /// Stops waiting for a request's response or a signal's ACK.
    pub(crate) fn abandon(&mut self, id: &MessageId, out: &mut Out) {
        self.calls.remove(id);
        self.outbound.cancel(id);
        out.touch(self.cx.key);
    }

    /// As [`abandon`](Self::abandon), and notifies the app if it may be handling an ability call.
    pub(crate) fn abandon_call(&mut self, id: &MessageId, out: &mut Out) {
        match self.calls.is_ability(id) {
            true => self.abandon_with_notice(id, out),
            false => self.abandon(id, out),
        }
    }

    /// As [`abandon`](Self::abandon), and notifies the app unless the request is still unsent.
    pub(crate) fn abandon_with_notice(&mut self, id: &MessageId, out: &mut Out) {
        let may_be_running = !self.outbound.is_unsent(id);
        self.abandon(id, out);
        if may_be_running {
            self.notify_abandoned(id, out);
        }
    }

    /// Names a request in the next notice.
    pub(crate) fn notify_abandoned(&mut self, id: &MessageId, out: &mut Out) {
        self.outbound.repeat_notice_at_ack(&self.cx, id);
        if self.cx.session.is_native() && self.calls.queue_abandoned(id) {
            out.touch(self.cx.key);
            self.send_abandoned(out);
        }
    }

    /// Sends the next notice. No other may be unanswered, so that notices take one place in the outbox at most.
    pub(super) fn send_abandoned(&mut self, out: &mut Out) {
        let Some((payload, rest)) = self.calls.take_notice() else {
            return;
        };
        // The strict policy exempts nothing from the caps, and a notice is not worth an eviction.
        let would_evict = self.cx.config.is_strict()
            && !self.outbound.has_room_for(&self.cx, payload.len() as u64);
        if would_evict || self.is_leaving() {
            return;
        }
        let body = Body::Request {
            kind: RequestKind::Ability,
            target: Some(Text::from_static(ABANDON)),
            payload,
            options: None,
        };
        let call = Waiter::internal(CallKind::Abandon);
        if self.call(body, Rank::Exempt, call, out).is_ok() {
            self.calls.notice_sent(rest);
        }
    }
}

pub(crate) fn signal_body(request: &MessageId, signal: &Signal) -> Body {
    Body::Signal {
        parent_id: request.clone(),
        signal: signal.clone(),
    }
}

pub(crate) fn subscribe_body(pattern: &Text) -> Body {
    Body::Subscribe {
        target_sub_name: pattern.clone(),
    }
}
