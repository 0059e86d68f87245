//! Encoding and queueing of outgoing messages (specification, sections 5 and 6).

use nacp_proto::{
    Body, Envelope, MessageId, MessageType, Outcome, Payload, RequestKind, Response, Signal, Text,
};
use nacp_queue::Rank;

use crate::exposure;
use crate::link::calls::{Call, Called};
use crate::link::items::Items;
use crate::link::{LOOK_AGAIN, Link};
use crate::out::Out;
use crate::record::Record;
use crate::report::{MessageReport, Reason, Subject};
use crate::sharing::MIN_SHARED;
use crate::{Answer, Event, LinkState, Refused, Request, StreamEnd, Token, Undelivered, Wish};

impl Link {
    /// Encodes a message and puts it at the end of the outbox.
    pub(super) fn send(
        &mut self,
        body: Body,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.send_joined(out);
        let rank = self.effective_rank(rank);
        let evicts = rank != Rank::Exempt && self.evicts();
        let least = body.payload().map_or(0, Payload::len) as u64;
        if rank != Rank::Exempt && !evicts && !self.has_room_for(least) {
            return Err(self.has_no_room(least, out));
        }
        if rank == Rank::Usual && evicts && !self.has_memory() {
            // It comes in the place of others, as far as there are any.
            self.make_way(least, out);
        }
        let record = self.encode(body, rank, token, out)?;
        let (id, bytes) = (record.id.clone(), record.encoded.len() as u64);
        if evicts {
            self.push_evicting(record, out)?;
        } else if self.outbox.push(record).is_err() {
            return Err(self.has_no_room(bytes, out));
        }
        out.touch(self.key);
        Ok(id)
    }

    /// Builds the record for the next position of the outbox.
    #[inline]
    pub(super) fn encode(
        &mut self,
        body: Body,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<Record, Undelivered> {
        let id = out.id_at(self.outbox.next_place());
        let message = out.message(id.clone(), &self.app, body);
        let encoded = self.encode_message(&message, token.is_some(), out);
        let len = encoded.len();
        if len as u64 > self.max_message_bytes() {
            out.route_error(&message, Reason::TooLarge);
            return Err(Undelivered::TooLarge);
        }
        let share =
            (len >= MIN_SHARED).then(|| out.sharing.share(self.key, &encoded, &mut self.discounts));
        Ok(Record {
            _share: share.flatten(),
            id,
            message_type: message.message_type(),
            rank,
            encoded,
            token,
            epoch: self.epoch,
            went_out: None,
            is_given_up: false,
            is_at_most_once: false,
        })
    }

    fn has_no_room(&mut self, bytes: u64, out: &mut Out) -> Refused {
        out.touch(self.key);
        self.is_congested = true;
        let least = self.wants_room.unwrap_or(bytes);
        self.wants_room = Some(least.min(bytes));
        Refused::Full
    }

    /// Whether the backlog takes so many bytes more. What waits already makes room again when it goes out.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        self.outbox.has_room_for(bytes) && (self.outbox.is_empty() || self.has_memory())
    }

    /// Returns whether anything is held back until the backlog has room.
    pub(super) fn waits_for_room(&self) -> bool {
        self.is_congested || self.wants_room.is_some() || !self.served.reports.is_empty()
    }

    /// Emits `Event::Room` if a refused send now fits.
    pub(crate) fn tell_room(&mut self, out: &mut Out) {
        self.ask_for_room = None;
        self.is_congested = self.is_congested && !self.has_spare_room(0);
        let Some(bytes) = self.wants_room else {
            return;
        };
        if self.has_room_for(bytes) {
            self.wants_room = None;
            out.tell(Event::Room(self.app.clone()));
        } else if !self.has_memory() {
            // Others hold it, and nobody tells when they give it back.
            self.ask_for_room = out.after(LOOK_AGAIN);
        }
    }

    // ---- what the user sends

    pub(super) const fn accepts_sends(&self) -> Result<(), Refused> {
        if self.leaving.is_some() {
            return Err(Refused::Undelivered(Undelivered::PeerGone));
        }
        Ok(())
    }

    /// Sends a call and waits for its answer.
    pub(super) fn call(
        &mut self,
        body: Body,
        rank: Rank,
        call: Call,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        let id = self.send(body, rank, None, out)?;
        self.calls.insert(id.clone(), call);
        Ok(id)
    }

    pub(crate) fn request(
        &mut self,
        request: &Request,
        token: Token,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.accepts_sends()?;
        let call = Call {
            what: match request.kind {
                RequestKind::Ability => Called::Ability,
                RequestKind::Event => Called::Event(Items::default()),
            },
            token: Some(token),
            limit: request.limit.and_then(|limit| out.after(limit)),
        };
        let mut body = request.to_body();
        if let Body::Request { options, .. } = &mut body
            && self.is_foreign()
        {
            *options = None;
        }
        self.call(body, Rank::Usual, call, out)
    }

    pub(crate) fn signal(
        &mut self,
        request: &MessageId,
        signal: &Signal,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.accepts_sends()?;
        let body = signal_body(request, signal);
        self.send(body, Rank::Usual, token, out)
    }

    /// Subscribes at the app; the subscription's number.
    pub(crate) fn subscribe(
        &mut self,
        pattern: &Text,
        token: Token,
        out: &mut Out,
    ) -> Result<u64, Refused> {
        self.accepts_sends()?;
        let call = Call {
            what: Called::Subscribe,
            token: Some(token),
            limit: out.after(self.config.response_timeout),
        };
        let id = self.call(subscribe_body(pattern), Rank::Usual, call, out)?;
        Ok(self.streams.open(id, pattern.clone()))
    }

    /// Ends a subscription of the user's. One that never went out just goes.
    pub(crate) fn unsubscribe(&mut self, number: u64, token: Option<Token>, out: &mut Out) {
        let Some(id) = self.streams.current(number) else {
            return out.delivered(token);
        };
        if let Some(call) = self.calls.remove(&id) {
            out.undelivered(call.token, Undelivered::Discarded);
        }
        if self.give_up(&id) {
            drop(self.streams.remove(&id));
            out.touch(self.key);
            return out.delivered(token);
        }
        self.send_unsubscribe(id, token, out);
    }

    /// Ends a subscription at the app, whatever is known of it here.
    pub(crate) fn send_unsubscribe(&mut self, id: MessageId, token: Option<Token>, out: &mut Out) {
        self.streams.end(id.clone());
        let call = Call {
            what: Called::Unsubscribe(id.clone()),
            token,
            limit: out
                .after(self.config.response_timeout)
                .filter(|_| token.is_some()),
        };
        let body = Body::Unsubscribe { target_sub_id: id };
        if let Err(Refused::Undelivered(reason)) = self.call(body, Rank::Exempt, call, out) {
            out.undelivered(token, reason);
        }
    }

    /// Makes a subscription again that the app has forgotten. Its user keeps the stream.
    pub(super) fn subscribe_again(&mut self, old: &MessageId, out: &mut Out) {
        let Some(mut stream) = self.streams.remove(old) else {
            return;
        };
        stream.items = Items::after_gap();
        let call = Call {
            what: Called::Subscribe,
            token: None,
            limit: None,
        };
        let body = subscribe_body(&stream.pattern);
        match self.call(body, Rank::Exempt, call, out) {
            Ok(id) => self.streams.insert(id, stream),
            Err(_) => self.tell_end(
                stream.number,
                StreamEnd::Undelivered(Undelivered::TooLarge),
                out,
            ),
        }
    }

    /// Queues an unregister behind all earlier messages.
    pub(crate) fn unregister(&mut self, out: &mut Out) {
        let call = Call {
            what: Called::Unregister,
            token: None,
            limit: None,
        };
        // Small, and outside the caps: it is never refused.
        let _ = self.call(Body::Unregister, Rank::Exempt, call, out);
    }

    // ---- what handlers and our bus send

    /// Answers a request that runs here.
    pub(crate) fn respond(
        &mut self,
        request: &MessageId,
        answer: Answer,
        token: Option<Token>,
        out: &mut Out,
    ) {
        let Some(running) = self.served.end(request) else {
            return out.undelivered(token, Undelivered::Discarded);
        };
        if let Some(latest) = &running.latest {
            self.flush_progress(request, latest, out);
        }
        if answer.is_no_processor() {
            let (kind, reason) = (MessageReport::RequestError, Reason::NoProcessor);
            out.report_message(kind, None, reason, self.request_of(request));
        }
        let is_joined = answer.is_joined();
        let (outcome, payload) = answer.into_parts();
        let response = |outcome, payload| Response {
            parent_id: request.clone(),
            outcome,
            kind: Some(running.kind),
            payload,
            seq: (running.kind == RequestKind::Event).then_some(running.items),
            is_joined,
        };
        if let Err(reason) = self.answer(response(outcome, payload), token, out) {
            out.undelivered(token, reason);
            let text = "the answer is larger than the asking side takes";
            self.reply_rejected(response(Outcome::Ok, Payload::empty()), text, out);
        }
    }

    /// Says `processor-rejected` in the place of an answer that cannot get there.
    pub(super) fn reply_rejected(&mut self, instead_of: Response, text: &str, out: &mut Out) {
        let (outcome, payload) = Answer::lost(text).into_parts();
        let response = Response {
            outcome,
            payload,
            ..instead_of
        };
        self.reply(response, out);
    }

    /// Sends a response from the node itself. It fits any size limit and has no waiter.
    pub(super) fn reply(&mut self, response: Response, out: &mut Out) {
        let _ = self.answer(response, None, out);
    }

    /// A request of the app, as far as it is still known.
    fn request_of(&self, id: &MessageId) -> Subject {
        let envelope = Envelope {
            id: id.clone(),
            from: self.app.clone(),
            to: self.config.app_id.clone(),
            time: None,
        };
        let type_name = Text::from_static(MessageType::Request.as_str());
        Subject {
            envelope,
            type_name,
            body: None,
        }
    }

    /// Queues a response, which never has to wait for room.
    fn answer(
        &mut self,
        response: Response,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Undelivered> {
        match self.send(Body::Response(response), Rank::Exempt, token, out) {
            Ok(_) | Err(Refused::Full) => Ok(()),
            Err(Refused::Undelivered(reason)) => Err(reason),
        }
    }

    /// Sends one process item of a job.
    pub(crate) fn process(
        &mut self,
        request: &MessageId,
        payload: &Payload,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        let seq = self.served.job(request)?.items;
        let name = process_name(request);
        let sent = self.notify_of(request, (&name, &name), (payload, seq), token, out);
        // One whose caller waits has not happened yet.
        if sent != Err(Refused::Full)
            && let Some(running) = self.served.running.get_mut(request)
        {
            running.items += 1;
        }
        if sent.is_ok() {
            self.discard_held_progress(request, out);
        }
        sent
    }

    /// Sends a hit of a subscription that the app holds here, with others that come before the next
    /// [`send_joined`](Self::send_joined).
    pub(crate) fn notify(
        &mut self,
        subscription: &MessageId,
        name: &Text,
        payload: &Payload,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        if !self.may(Wish::Hear(name)) {
            return Err(Undelivered::Discarded.into());
        }
        let may_join = self.may_join(payload);
        let held = self.served.subscriptions.get_mut(subscription);
        let is_opted_in = exposure::is_opted_in(&self.config, name);
        let held = held.filter(|held| is_opted_in || exposure::may_forward(&held.pattern, name));
        let held = held.ok_or(Undelivered::Discarded)?;
        if may_join {
            self.joining.add((subscription, held), name, payload);
            out.touch(self.key);
            out.delivered(token);
            return Ok(());
        }
        let (seq, pattern) = (held.items, held.pattern.clone());
        let sent = self.notify_of(subscription, (&pattern, name), (payload, seq), token, out);
        // One whose caller waits has not happened yet.
        if sent != Err(Refused::Full) {
            self.count_hit(subscription);
        }
        sent
    }

    /// A hit of a subscription happens, and its place in the stream is taken.
    fn count_hit(&mut self, subscription: &MessageId) {
        if let Some(held) = self.served.subscriptions.get_mut(subscription) {
            held.items += 1;
        }
    }

    /// Drops an event that does not fit, leaving a gap that the subscriber can detect.
    pub(crate) fn miss(&mut self, subscription: &MessageId, out: &mut Out) {
        self.count_hit(subscription);
        self.report_dropped_notify(out);
    }

    /// Online it is done when the outbox has taken it, offline or under the strict policy when a transport has.
    pub(super) fn notify_of(
        &mut self,
        parent: &MessageId,
        (target, hit): (&Text, &Text),
        (payload, seq): (&Payload, u64),
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        self.accepts_sends()?;
        let body = Body::Notify {
            parent_id: parent.clone(),
            target_sub_name: target.clone(),
            hit_sub_name: hit.clone(),
            payload: payload.clone(),
            seq: Some(seq),
            joined: None,
        };
        let settles_now = self.state == LinkState::Online && !self.config.is_strict();
        let waiting = token.filter(|_| !settles_now);
        self.send(body, Rank::Droppable, waiting, out)?;
        out.delivered(token.filter(|_| settles_now));
        Ok(())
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

/// The name that process items of a request carry on the wire, where nothing is escaped.
pub(super) fn process_name(request: &MessageId) -> Text {
    Text::format(format_args!("nacp:event:{}:process", request.to_text()))
}
