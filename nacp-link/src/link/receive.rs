//! Routes the app's messages, once they have passed the source check (specification, section 8).

use nacp_proto::{
    Body, Envelope, Excess, Malformed, Message, MessageId, MessageType, Payload, RequestKind,
    Response, Signal, Text,
};

use super::Link;
use super::calls::{self, ABANDON, CallKind};
use super::inbound::{self, Granted};
use super::segments::SEGMENT;
use crate::answer::lost_response;
use crate::out::Out;
use crate::peer::QUEUE_PROBE;
use crate::report::{MessageReport, Reason, Subject};
use crate::{Event, PeerId, Requested, Tell};

/// So many of a foreign app's unacknowledged responses count as one request. Its ACKs wait behind all the requests of a burst.
const FOREIGN_UNREAD: usize = 4;

impl Link {
    /// Records a reliable message's id. Returns `false` for a duplicate.
    pub(crate) fn is_new(&mut self, id: &MessageId) -> bool {
        self.inbound.is_new(id)
    }

    /// Returns whether the app keeps asking without reading its responses. Its messages then stay unacknowledged.
    pub(crate) fn is_flooded(&self) -> bool {
        self.unread_responses() >= inbound::max_unread_responses(&self.cx)
    }

    /// Returns how much the responses that the app has not acknowledged count against its limits.
    #[inline]
    fn unread_responses(&self) -> usize {
        match self.cx.session.is_foreign() {
            true => self.outbound.exempt() / FOREIGN_UNREAD,
            false => self.outbound.exempt(),
        }
    }

    /// Handles a new message. Returns `true` if it is the response to our unregister.
    #[inline]
    pub(crate) fn handle(&mut self, peer: PeerId, message: Message, out: &mut Out) -> bool {
        if let Body::Request {
            kind,
            target,
            payload,
            options,
        } = message.body
        {
            let requested = Requested {
                running: self.cx.running_id(message.id.clone()),
                from: message.from,
                id: message.id,
                kind,
                target,
                payload,
                options,
                charge: None,
            };
            self.handle_request(requested, out);
            return false;
        }
        if let Body::Response(_) = message.body {
            return self.handle_response(peer, message, out);
        }
        self.handle_other(peer, &message, out);
        false
    }

    fn handle_other(&mut self, peer: PeerId, message: &Message, out: &mut Out) {
        let (cx, id) = (&self.cx, &message.id);
        match &message.body {
            Body::Notify {
                parent_id,
                target_sub_name,
                ..
            } => {
                if !self.calls.handle_notify(cx, message, out) {
                    let reason = Reason::HasNoConsumer;
                    out.report_message(MessageReport::NotifyError, Some(peer), reason, message);
                    if *target_sub_name != inbound::process_name(parent_id) {
                        self.unsubscribe_orphan(parent_id, out);
                    }
                }
            }
            Body::Signal {
                parent_id,
                signal: Signal::Normal(payload),
            } if *parent_id == SEGMENT => {
                out.tell(Event::Segment {
                    from: cx.app.clone(),
                    payload: payload.clone(),
                });
            }
            Body::Signal { parent_id, signal } => {
                if let Err(reason) = self.inbound.handle_signal(cx, parent_id, signal, out) {
                    out.report_message(MessageReport::SignalError, Some(peer), reason, message);
                }
            }
            Body::Subscribe { target_sub_name } => {
                let result = self.inbound.subscribe(cx, id, target_sub_name, out);
                self.reply_to_subscriber(result, peer, message, out);
            }
            Body::Unsubscribe { target_sub_id } => {
                let result = self.inbound.unsubscribe(cx, target_sub_id, out);
                self.reply_to_subscriber(result, peer, message, out);
            }
            // These are handled already.
            Body::Request { .. }
            | Body::Response(_)
            | Body::Register(_)
            | Body::Unregister
            | Body::Ack { .. } => {}
        }
    }

    #[inline]
    fn handle_request(&mut self, mut requested: Requested, out: &mut Out) {
        let target = requested.target.as_deref();
        // It bypasses the limits, because it is what frees a caller that has reached them.
        if requested.kind == RequestKind::Ability && target == Some(ABANDON) {
            return self.handle_abandon(requested, out);
        }
        let unread = self.unread_responses();
        let told = Tell::of(target);
        match self
            .inbound
            .admit(&mut self.cx, &mut requested, unread, out)
        {
            Ok(()) => match told {
                Some(what) => self.handle_told(what, requested, out),
                None => out.tell(Event::Request(requested)),
            },
            Err(rejection) => {
                if let Some(response) = rejection.respond(&requested, out) {
                    self.reply_to(&requested, response, out);
                }
            }
        }
    }

    fn handle_abandon(&mut self, notice: Requested, out: &mut Out) {
        let Some(ids) = calls::read_notice(&notice.payload) else {
            return self.refuse(notice.id, Some(notice.kind), Reason::Malformed, out);
        };
        for id in ids {
            self.inbound.handle_abandoned(&self.cx, id, out);
        }
        self.reply_ok(notice.id, Payload::empty(), out);
    }

    /// Handles a partial result or status of a job that we requested.
    fn handle_told(&mut self, what: Tell, requested: Requested, out: &mut Out) {
        let job = requested.options.and_then(|options| options.parent_id);
        if let Some(token) = job.and_then(|job| self.calls.job_token(&job)) {
            return out.tell(Event::Told {
                running: requested.running,
                token,
                what,
                payload: requested.payload,
            });
        }
        self.inbound.finish(&requested.id);
        let (kind, reason) = (Some(requested.kind), Reason::HasNoConsumer);
        self.refuse(requested.id, kind, reason, out);
    }

    fn reply_to_subscriber(
        &mut self,
        result: Result<Payload, Reason>,
        peer: PeerId,
        message: &Message,
        out: &mut Out,
    ) {
        match result {
            Ok(payload) => self.reply(Response::ok(message.id.clone(), payload), out),
            Err(reason) => {
                out.report_message(MessageReport::SubscribeError, Some(peer), reason, message);
                self.refuse(message.id.clone(), None, reason, out);
            }
        }
    }

    #[inline]
    fn handle_response(&mut self, peer: PeerId, message: Message, out: &mut Out) -> bool {
        let Body::Response(response) = message.body else {
            return false;
        };
        self.show_drain(&response, out);
        let parent = &response.parent_id;
        if self.cx.session.is_sentinel(parent) {
            self.handle_sentinel_response(response.outcome.is_ok(), out);
            return false;
        }
        if let Some(record) = self.outbound.acknowledge(&self.cx, parent, out) {
            // A gateway refuses in the name of an app that has received nothing.
            if response.outcome.is_ok() {
                self.outbound.confirm(&record);
            }
            self.liveness.handle_proof(parent, out.now());
        }
        let Some(call) = self.calls.remove(parent) else {
            if !self.handle_unawaited(&response, out) {
                let (body, reason) = (Body::Response(response), Reason::HasNoConsumer);
                let message = Message { body, ..message };
                out.report_message(MessageReport::ResponseError, Some(peer), reason, &message);
            }
            return false;
        };
        match call.kind {
            CallKind::Unregister => return true,
            CallKind::Abandon => self.send_abandoned(out),
            CallKind::Ability
            | CallKind::Job(_)
            | CallKind::Status
            | CallKind::Part(_)
            | CallKind::Subscribe
            | CallKind::Unsubscribe(_) => {
                self.calls.complete(&self.cx, call, response, out);
            }
        }
        false
    }

    fn handle_sentinel_response(&mut self, is_ok: bool, out: &mut Out) {
        if self.cx.session.is_checking() {
            self.sentinel_checked(is_ok, out);
        } else if self
            .cx
            .session
            .sentinel_subscribed(&self.cx.app, is_ok, out)
        {
            out.touch(self.cx.key);
        }
    }

    /// Handles a response that no call waits for. Returns `false` if it has no use.
    fn handle_unawaited(&mut self, response: &Response, out: &mut Out) -> bool {
        let parent = &response.parent_id;
        *parent == QUEUE_PROBE
            || self.liveness.probe_answered(parent)
            || self.liveness.marker_arrived(&self.cx, parent, out)
            || (Granted::is_in(response) && self.unsubscribe_orphan(parent, out))
    }

    /// Reports a message of a known type that cannot be accepted, and fails the call that it starts or answers.
    pub(crate) fn handle_malformed(&mut self, peer: PeerId, malformed: Malformed, out: &mut Out) {
        use MessageType::{Request, Subscribe, Unsubscribe};
        let (report, reason) = match malformed.excess {
            _ if malformed.bad_target_sub_name => {
                (MessageReport::SubscribeError, Reason::BadTargetSubName)
            }
            Some(Excess::Size) => (MessageReport::MessageError, Reason::TooLarge),
            Some(Excess::Depth) | None => (MessageReport::MessageError, Reason::Malformed),
        };
        let subject = Subject {
            envelope: malformed.envelope.clone(),
            type_name: Text::from_static(malformed.message_type.as_str()),
            body: None,
        };
        out.report_message(report, Some(peer), reason, subject);
        let Envelope { id, from, to, time } = malformed.envelope;
        if matches!(malformed.message_type, Request | Subscribe | Unsubscribe) {
            self.refuse(id, malformed.kind, reason, out);
        } else if malformed.message_type == MessageType::Response
            && let Some(parent) = malformed.parent_id
            // The link's own calls have timeouts.
            && matches!(self.calls.kind_of(&parent), Some(CallKind::Ability | CallKind::Job(_)))
        {
            let why = match malformed.excess {
                Some(Excess::Size) => "it exceeds the caller's max_message_bytes or memory_max",
                Some(Excess::Depth) => "it nests more than 128 levels deep",
                None => "it is malformed",
            };
            let body = Body::Response(lost_response(parent, malformed.kind, why));
            let message = Message {
                id,
                from,
                to,
                time,
                body,
            };
            self.handle_response(peer, message, out);
        }
    }
}
