//! Handling of messages that have passed the source check (specification, section 8).

use nacp_proto::{
    Body, Envelope, Malformed, Message, MessageId, MessageType, Outcome, Payload, RequestKind,
    Response, Signal, Text,
};
use serde::{Deserialize, Serialize};

use crate::exposure;

use crate::link::abandoning::ABANDON;
use crate::link::calls::Called;
use crate::link::sending::process_name;
use crate::link::served::{Running, Subscription};
use crate::link::weight::cost_of_headers;
use crate::link::{Link, RECEIVED};
use crate::out::Out;
use crate::report::{MessageReport, Reason, Subject};
use crate::{
    Answer, Answered, Event, PeerId, Requested, Settlement, StreamEnd, StreamId, Tell, Wish,
};

/// The limit on unconfirmed unsubscribes. Beyond it, events for unknown subscriptions trigger no
/// unsubscribe.
const MAX_ENDED: usize = 1024;

impl Link {
    /// Takes note of a message; `false` if it has been handled before.
    pub(crate) fn is_new(&mut self, id: &MessageId) -> bool {
        self.longest_id = self.longest_id.max(id.heap_len() as u32);
        self.received.insert(id.clone())
    }

    pub(crate) const fn count_in(&mut self) {
        self.messages_in += 1;
    }

    pub(crate) const fn count_other_input(&mut self) {
        self.other_input += 1;
    }

    pub(crate) const fn activity(&self) -> u64 {
        self.messages_in + self.other_input
    }

    /// Whether the app asks and does not take the answers: what it asks now is not even acknowledged, so
    /// that it comes again.
    pub(crate) fn is_flooded(&self) -> bool {
        // Refusals that are on their way count, too: as many as the app may have sent before it read one.
        let refused = self.config.max_requests.max(RECEIVED);
        self.outbox.exempt() >= self.config.max_requests.saturating_add(refused)
    }

    /// Handles a message that is new. `true` if the app has heard that we leave.
    pub(crate) fn handle(&mut self, peer: PeerId, message: Message, out: &mut Out) -> bool {
        if let Body::Request {
            kind,
            target,
            payload,
            options,
        } = message.body
        {
            let requested = Requested {
                running: self.running_id(message.id.clone()),
                from: message.from,
                id: message.id,
                kind,
                target,
                payload,
                options,
            };
            self.handle_request(requested, out);
            return false;
        }
        match &message.body {
            Body::Response(_) => return self.handle_response(peer, message, out),
            Body::Notify { .. } => self.handle_notify(peer, &message, out),
            Body::Signal { parent_id, signal } => {
                self.handle_signal((parent_id, signal), peer, &message, out);
            }
            Body::Subscribe { target_sub_name } => {
                self.handle_subscribe(target_sub_name, peer, &message, out);
            }
            Body::Unsubscribe { target_sub_id } => {
                self.handle_unsubscribe(target_sub_id, peer, &message, out);
            }
            // They were dealt with on the way here.
            Body::Request { .. } | Body::Register(_) | Body::Unregister | Body::Ack { .. } => {}
        }
        false
    }

    // ---- what the app asks of us

    pub(super) fn may(&self, wish: Wish<'_>) -> bool {
        self.config.may(&self.app, wish)
    }

    fn handle_request(&mut self, requested: Requested, out: &mut Out) {
        let (id, kind) = (&requested.id, requested.kind);
        let target = requested.target.as_deref().unwrap_or_default();
        // It is what frees a caller that is at its limit.
        if kind == RequestKind::Ability && target == ABANDON {
            return self.handle_abandon(requested, out);
        }
        if let Some(error) = self.unavailability(kind, target, out) {
            out.totals.count(Reason::ProcessorRejected);
            let (outcome, payload) = Answer::unavailable(error).into_parts();
            let response = Response {
                outcome,
                kind: Some(kind),
                ..Response::ok(id.clone(), payload)
            };
            return self.reply(response, out);
        }
        if self.served.running.contains_key(id) {
            // A repeat that is no longer among the ids remembered.
            return;
        }
        let wish = Wish::of(kind, target);
        if !wish.is_none_or(|wish| self.may(wish)) {
            out.totals.count(Reason::Forbidden);
            return self.refuse(id.clone(), Some(kind), Reason::Forbidden, out);
        }
        // What a gateway brings is charged to the gateway, and counts for the app here.
        let is_behind = self.own_peer().is_none();
        let running = Running {
            kind,
            items: 0,
            latest: None,
            is_listed: false,
            is_exempt: false,
            kept: cost_of_headers(requested.options.as_deref())
                + if is_behind {
                    requested.payload.len() as u64
                } else {
                    0
                },
            epoch: self.epoch,
        };
        if running.kept > 0 {
            out.touch(self.key);
        }
        self.served.begin(id.clone(), running);
        match Tell::of(requested.target.as_deref()) {
            Some(what) => self.handle_told(what, requested, out),
            None => out.tell(Event::Request(requested)),
        }
    }

    /// Returns why a request cannot be served now.
    fn unavailability(&self, kind: RequestKind, target: &str, out: &Out) -> Option<&'static str> {
        if self.open_requests(out) >= self.config.max_requests {
            Some("too many open requests from this caller: retry later or raise max_requests")
        } else if self.is_over() {
            Some("too much memory is held for this caller: retry later or raise memory_max")
        } else if out.refuses_calls && kind == RequestKind::Ability && !target.starts_with("NApp.")
        {
            Some("the app is shutting down and accepts no more calls")
        } else {
            None
        }
    }

    fn handle_signal(
        &self,
        (request, signal): (&MessageId, &Signal),
        peer: PeerId,
        message: &Message,
        out: &mut Out,
    ) {
        let reason = match self.served.running.get(request).map(|running| running.kind) {
            Some(RequestKind::Event) => {
                return out.tell(Event::Signal {
                    running: self.running_id(request.clone()),
                    from: self.app.clone(),
                    signal: signal.clone(),
                });
            }
            Some(RequestKind::Ability) => Reason::ProcessorRejected,
            None => Reason::NoEventProcessor,
        };
        out.report_message(MessageReport::SignalError, Some(peer), reason, message);
    }

    fn handle_subscribe(&mut self, pattern: &Text, peer: PeerId, message: &Message, out: &mut Out) {
        let id = message.id.clone();
        if let Some(reason) = self.subscribe_refusal(pattern) {
            out.report_message(MessageReport::SubscribeError, Some(peer), reason, message);
            return self.refuse(id, None, reason, out);
        }
        // A repeat that is no longer among the ids remembered changes nothing, whatever it says.
        if !self.served.subscriptions.contains_key(&id) {
            let held = Subscription {
                pattern: pattern.clone(),
                items: 0,
                joining: None,
                epoch: self.epoch,
            };
            self.served.subscriptions.insert(id.clone(), held);
            out.tell(Event::Subscribed {
                subscription: self.subscription_id(id.clone()),
                app: self.app.clone(),
                pattern: pattern.clone(),
            });
        }
        let granted = Granted {
            target_sub_id: id.to_text(),
        };
        let payload = Payload::new(&granted).unwrap_or_default();
        self.reply(Response::ok(id, payload), out);
    }

    fn subscribe_refusal(&self, pattern: &str) -> Option<Reason> {
        if pattern.is_empty() {
            Some(Reason::BadTargetSubName)
        } else if pattern.len() > self.config.max_pattern_bytes
            || self.served.subscriptions.len() >= self.config.max_subscriptions
        {
            Some(Reason::LimitReached)
        } else if !exposure::is_exposed(pattern) && !exposure::is_opted_in(&self.config, pattern) {
            Some(Reason::NotExposed)
        } else {
            (!self.may(Wish::Hear(pattern))).then_some(Reason::Forbidden)
        }
    }

    fn handle_unsubscribe(
        &mut self,
        target: &MessageId,
        peer: PeerId,
        message: &Message,
        out: &mut Out,
    ) {
        let id = message.id.clone();
        if self.served.subscriptions.remove(target).is_none() {
            let reason = Reason::UnknownSubscription;
            out.report_message(MessageReport::SubscribeError, Some(peer), reason, message);
            return self.refuse(id, None, reason, out);
        }
        let subscription = self.subscription_id(target.clone());
        out.tell(Event::Unsubscribed { subscription });
        self.reply(Response::ok(id, Payload::empty()), out);
    }

    /// A known type with a bad meta or payload.
    pub(crate) fn handle_malformed(&mut self, peer: PeerId, malformed: Malformed, out: &mut Out) {
        let Malformed {
            envelope,
            message_type,
            bad_target_sub_name,
        } = malformed;
        let (kind, reason) = if bad_target_sub_name {
            (MessageReport::SubscribeError, Reason::BadTargetSubName)
        } else {
            (MessageReport::MessageError, Reason::Malformed)
        };
        let Envelope { id, .. } = envelope.clone();
        let type_name = Text::from_static(message_type.as_str());
        let subject = Subject {
            envelope,
            type_name,
            body: None,
        };
        out.report_message(kind, Some(peer), reason, subject);
        match message_type {
            MessageType::Request | MessageType::Subscribe | MessageType::Unsubscribe => {
                self.refuse(id, None, reason, out);
            }
            MessageType::Register
            | MessageType::Unregister
            | MessageType::Response
            | MessageType::Signal
            | MessageType::Notify
            | MessageType::Ack => {}
        }
    }

    /// Answers a question for what we declare.
    pub(crate) fn answer_decl(&mut self, id: MessageId, decl: Payload, out: &mut Out) {
        let kind = Some(RequestKind::Ability);
        let response = Response::ok(id, decl);
        self.reply(Response { kind, ..response }, out);
    }

    pub(super) fn refuse(
        &mut self,
        id: MessageId,
        kind: Option<RequestKind>,
        reason: Reason,
        out: &mut Out,
    ) {
        let response = Response::not_ok(id, reason.as_str());
        self.reply(Response { kind, ..response }, out);
    }

    // ---- what the app answers us

    fn handle_response(&mut self, peer: PeerId, message: Message, out: &mut Out) -> bool {
        let Body::Response(response) = message.body else {
            return false;
        };
        let (parent, is_ok) = (&response.parent_id, response.outcome.is_ok());
        if self.sentinel_answered(parent, is_ok, out) {
            return false;
        }
        self.acknowledged(parent, out);
        let Some(call) = self.calls.remove(parent) else {
            let body = Body::Response(response.clone());
            self.handle_late_response(peer, &response, &Message { body, ..message }, out);
            return false;
        };
        let mut missed = None;
        match call.what {
            Called::Ability => {}
            Called::Event(items) => missed = items.finish(response.seq),
            Called::Subscribe => self.subscribe_answered(&response, out),
            Called::Unsubscribe(of) => self.streams.end_confirmed(&of),
            Called::Unregister => return true,
            Called::Abandon => self.send_abandoned(out),
        }
        out.settle(
            call.token,
            Settlement::Answered(Answered { response, missed }),
        );
        false
    }

    fn subscribe_answered(&mut self, response: &Response, out: &mut Out) {
        let id = &response.parent_id;
        match &response.outcome {
            Outcome::Ok => {
                if let Some(stream) = self.streams.get_mut(id) {
                    stream.is_live = true;
                }
            }
            Outcome::NotOk { why } => {
                self.end_stream(id, StreamEnd::Refused { why: why.clone() }, out);
            }
        }
    }

    /// Handles a response that has no waiter. If it confirms a subscription, unsubscribes.
    fn handle_late_response(
        &mut self,
        peer: PeerId,
        response: &Response,
        message: &Message,
        out: &mut Out,
    ) {
        if self.probe_answered(&response.parent_id) || self.marker_arrived(&response.parent_id) {
            return;
        }
        let is_granted = response.outcome.is_ok()
            && response.kind.is_none()
            && response.payload.decode::<Granted>().is_ok();
        if is_granted && self.end_late(&response.parent_id, out) {
            return;
        }
        let reason = Reason::HasNoConsumer;
        out.report_message(MessageReport::ResponseError, Some(peer), reason, message);
    }

    /// Ends a remote subscription that has no local reader. Returns `false` at the limit.
    fn end_late(&mut self, id: &MessageId, out: &mut Out) -> bool {
        if self.streams.get_mut(id).is_some() || self.streams.ended().contains(id) {
            return true;
        }
        let is_sane = self.streams.ended().len() < MAX_ENDED && self.leaving.is_none();
        if is_sane {
            self.send_unsubscribe(id.clone(), None, out);
        }
        is_sane
    }

    fn handle_notify(&mut self, peer: PeerId, message: &Message, out: &mut Out) {
        let Body::Notify {
            parent_id,
            target_sub_name,
            hit_sub_name,
            payload,
            seq,
            joined,
        } = &message.body
        else {
            return;
        };
        let link = self.key;
        if let Some(stream) = self.streams.get_mut(parent_id) {
            let id = StreamId {
                link,
                number: stream.number,
            };
            for (seq, payload) in events(payload, *seq, joined.is_some()) {
                if let Some(item) = stream.items.take(seq) {
                    out.tell(Event::Notified {
                        stream: id,
                        from: message.from.clone(),
                        hit_sub_name: hit_sub_name.clone(),
                        payload,
                        missed: item.missed,
                    });
                }
            }
            return;
        }
        if self.streams.ended().contains(parent_id) {
            return;
        }
        if let Some(call) = self.calls.get_mut(parent_id)
            && let Called::Event(items) = &mut call.what
        {
            for (seq, payload) in events(payload, *seq, joined.is_some()) {
                if let Some((item, token)) = items.take(seq).zip(call.token) {
                    out.tell(Event::Process {
                        request: parent_id.clone(),
                        token,
                        payload,
                        missed: item.missed,
                    });
                }
            }
            return;
        }
        let reason = Reason::HasNoConsumer;
        out.report_message(MessageReport::NotifyError, Some(peer), reason, message);
        if *target_sub_name != process_name(parent_id) {
            self.end_late(parent_id, out);
        }
    }
}

/// The events of one notify, each with its place in the stream.
fn events(
    payload: &Payload,
    first: Option<u64>,
    are_joined: bool,
) -> impl Iterator<Item = (Option<u64>, Payload)> {
    let one = (!are_joined).then(|| payload.clone());
    let joined = are_joined.then(|| payload.items()).into_iter().flatten();
    let seqs = (0..).map(move |n| first.map(|first| first.saturating_add(n)));
    seqs.zip(one.into_iter().chain(joined))
}

/// The payload of a good answer to a subscribe.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Granted {
    target_sub_id: Text,
}
