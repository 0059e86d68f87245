//! What our handlers and our bus send to the app: responses, progress and events (specification, sections 8 and 15).

use std::time::Instant;

use nacp_proto::{Body, MessageId, Outcome, Payload, RequestKind, RequestOptions, Response, Text};
use nacp_queue::{Part, Rank};

use super::Link;
use super::calls::{CallKind, Waiter};
use super::inbound::{self, Progress};
use crate::out::Out;
use crate::record::Record;
use crate::report::Reason;
use crate::request::opens_streams;
use crate::{Answer, Refused, Requested, Tell, Token, Undelivered};

impl Link {
    // ---- responses

    #[inline]
    pub(crate) fn respond(
        &mut self,
        request: &MessageId,
        answer: Answer,
        token: Option<Token>,
        out: &mut Out,
    ) {
        let Some(running) = self.inbound.finish(request) else {
            return out.undelivered(token, Undelivered::Discarded);
        };
        if let Some(progress) = running.progress() {
            self.send_last_progress(request, progress, out);
        }
        if answer.is_no_processor() {
            inbound::report_no_processor(&self.cx, request, out);
        } else if answer.why() == Some(Reason::Forbidden.as_str()) {
            // Only a higher layer knows which job a stream or a join is for.
            out.totals.count(Reason::Forbidden);
        }
        let is_joined = answer.is_joined();
        let (outcome, payload) = answer.into_parts();
        let response = |outcome, payload| Response {
            parent_id: request.clone(),
            outcome,
            kind: Some(running.kind()),
            payload,
            seq: running.items(),
            is_joined,
        };
        let bytes = payload.len();
        let body = Body::Response(response(outcome, payload));
        let sent = match running.has_streams() {
            true => self.enqueue_sparing(body, Rank::Exempt, token, out),
            false => self.enqueue(body, Rank::Exempt, token, out),
        };
        if let Err(Refused::Undelivered(reason)) = sent {
            out.undelivered(token, reason);
            let text = self.describe_too_large(bytes);
            self.replace_response(response(Outcome::Ok, Payload::empty()), &text, out);
        }
    }

    pub(super) fn describe_too_large(&self, bytes: usize) -> String {
        let limit = self.max_message_bytes();
        format!(
            "the answer was not delivered: too-large ({bytes} bytes plus its envelope, but the caller or its gateway accepts {limit})"
        )
    }

    /// Sends `processor-rejected` instead of an undeliverable response.
    pub(super) fn replace_response(&mut self, mut response: Response, text: &str, out: &mut Out) {
        (response.outcome, response.payload) = Answer::lost(text).into_parts();
        self.reply(response, out);
    }

    /// Sends a response from the node itself. It fits any size limit and has no waiter.
    pub(super) fn reply(&mut self, response: Response, out: &mut Out) {
        let _ = self.enqueue(Body::Response(response), Rank::Exempt, None, out);
    }

    /// As [`reply`](Self::reply). No policy evicts the response to a request that opens streams (specification, 17.4.5).
    pub(super) fn reply_to(&mut self, request: &Requested, response: Response, out: &mut Out) {
        if opens_streams(request.kind, request.target.as_deref().unwrap_or_default()) {
            let _ = self.enqueue_sparing(Body::Response(response), Rank::Exempt, None, out);
        } else {
            self.reply(response, out);
        }
    }

    /// Responds to a call of one of the protocol's own abilities.
    pub(crate) fn reply_ok(&mut self, id: MessageId, payload: Payload, out: &mut Out) {
        let (kind, response) = (Some(RequestKind::Ability), Response::ok(id, payload));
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

    pub(crate) fn set_exempt(&mut self, request: &MessageId, is_exempt: bool) {
        self.inbound.set_exempt(request, is_exempt);
    }

    // ---- events

    /// Sends an event to one of the app's subscriptions, if possible in a batch with those that follow.
    pub(crate) fn notify(
        &mut self,
        subscription: &MessageId,
        name: &Text,
        payload: &Payload,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        if inbound::may_batch(&self.cx, payload) && self.has_spare_room(payload.len()) {
            // A link that falls behind needs full batches, or it would soon drop events.
            let may_overtake = || self.outbound.is_behind();
            self.inbound
                .batch_event(&self.cx, subscription, name, payload, may_overtake)?;
            out.touch(self.cx.key);
            out.delivered(token);
            return Ok(());
        }
        let body = self
            .inbound
            .next_event(&self.cx, subscription, name, payload)?;
        let sent = self.send_notify(body, token, out);
        // A sender that waits for capacity retries with the same number.
        if sent != Err(Refused::Full) {
            self.inbound.count_event(subscription);
        }
        sent
    }

    /// Returns whether the waiting events should be submitted now, before they take much of the backlog.
    pub(crate) fn has_many_events(&self) -> bool {
        // A foreign app gets no batches.
        let unbatched = match self.cx.session.is_foreign() {
            true => self.outbound.load(Part::Backlog).count,
            false => 0,
        };
        self.inbound.batched().count + unbatched > (self.cx.config.queue_max_count / 16).max(1)
    }

    /// Drops an event that does not fit, leaving a gap that the subscriber can detect.
    pub(crate) fn miss(&mut self, subscription: &MessageId, out: &mut Out) {
        self.inbound.count_event(subscription);
        self.outbound.report_dropped_notify(&self.cx, out);
    }

    /// Queues the batched events, which must precede whatever is sent next.
    #[inline]
    pub(super) fn flush_events(&mut self, out: &mut Out) {
        if self.inbound.batched().count > 0 {
            self.enqueue_batches(out);
        }
    }

    fn enqueue_batches(&mut self, out: &mut Out) {
        for batch in self.inbound.take_batches() {
            let events = batch.len();
            // There was room when its first event came. If it is lost anyway, the next one's number shows the gap.
            if self.enqueue(batch.into_body(), Rank::Droppable, None, out) == Err(Refused::Full) {
                (0..events).for_each(|_| self.outbound.report_dropped_notify(&self.cx, out));
            }
        }
    }

    fn has_spare_room(&self, bytes: usize) -> bool {
        let mut coming = self.inbound.batched();
        coming.bytes += bytes as u64;
        self.outbound.has_spare_room(&self.cx, coming)
    }

    /// Online, a notify settles when it is queued; offline or under the strict policy, when a transport accepts it.
    fn send_notify(
        &mut self,
        body: Body,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        self.cx.accepts_sends()?;
        let settles_now = self.cx.state.is_online() && !self.cx.config.is_strict();
        self.enqueue(body, Rank::Droppable, token.filter(|_| !settles_now), out)?;
        out.delivered(token.filter(|_| settles_now));
        Ok(())
    }

    // ---- a job's messages

    /// Sends a partial result or status to a job's caller, reliably if the caller supports that.
    pub(crate) fn tell(
        &mut self,
        request: &MessageId,
        (what, payload): (Tell, &Payload),
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        if !self.cx.session.is_native() {
            return match what {
                Tell::Part => self.process(request, payload, token, out),
                Tell::State => Err(Undelivered::Refused.into()),
            };
        }
        self.inbound.job(request)?;
        self.cx.accepts_sends()?;
        let options = RequestOptions {
            parent_id: Some(request.clone()),
            ..RequestOptions::default()
        };
        let body = Body::Request {
            kind: RequestKind::Ability,
            target: Some(Text::from_static(what.as_str())),
            payload: payload.clone(),
            options: Some(Box::new(options)),
        };
        let kind = match what {
            Tell::Part => CallKind::Part(request.clone()),
            Tell::State => CallKind::Status,
        };
        let call = Waiter {
            token,
            deadline: self.tell_deadline(out),
            ..Waiter::internal(kind)
        };
        self.call(body, Rank::Usual, call, out).map(drop)
    }

    /// An overflow policy can lose a status, a part or their response, and the call would then stay open as long as the link. This
    /// deadline outlasts a disconnect, after which a response may still be replayed.
    pub(super) fn tell_deadline(&self, out: &Out) -> Option<Instant> {
        let config = &self.cx.config;
        out.after(
            config
                .reconnect_grace
                .saturating_add(config.response_timeout),
        )
    }

    /// Returns whether a call is a status or a part that may just be slow. A job's reader may take any time for a part.
    pub(super) fn is_tell_pending(&self, id: &MessageId) -> bool {
        match self.calls.kind_of(id) {
            Some(CallKind::Status) => self.outbound.holds(id),
            Some(CallKind::Part(job)) => self.outbound.holds(id) || self.inbound.is_running(job),
            _ => false,
        }
    }

    /// Sends a progress update with backpressure.
    pub(crate) fn process(
        &mut self,
        request: &MessageId,
        payload: &Payload,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        let body = self.inbound.next_item(request, payload)?;
        let sent = self.send_notify(body, token, out);
        // A sender that waits for capacity retries with the same number.
        if sent != Err(Refused::Full) {
            self.inbound.count_item(request);
        }
        if sent.is_ok() {
            self.supersede_progress(request, out);
        }
        sent
    }

    /// Sends a progress update without backpressure. At capacity it is held, and replaces the one held before.
    pub(crate) fn progress(
        &mut self,
        request: &MessageId,
        payload: &Payload,
        out: &mut Out,
    ) -> Result<(), Undelivered> {
        if self.cx.config.is_strict() {
            self.inbound.job(request)?;
            // Other failures have been reported, and have used up their number.
            if self.process(request, payload, None, out) == Err(Refused::Full) {
                self.inbound.count_item(request);
                self.outbound.report_dropped_notify(&self.cx, out);
            }
            return Ok(());
        }
        self.supersede_progress(request, out);
        self.inbound.hold_progress(request, payload)?;
        self.flush_progress(out);
        Ok(())
    }

    fn supersede_progress(&mut self, request: &MessageId, out: &mut Out) {
        if self.inbound.supersede_progress(request) {
            self.outbound.report_dropped_notify(&self.cx, out);
        }
    }

    /// Queues the held updates while there is room.
    pub(super) fn flush_progress(&mut self, out: &mut Out) {
        while let Some(request) = self.inbound.next_progress().cloned()
            && self.enqueue_progress(&request, out)
        {
            self.inbound.pop_progress();
        }
    }

    /// Returns `false` if the job's update must wait for room.
    fn enqueue_progress(&mut self, request: &MessageId, out: &mut Out) -> bool {
        let Some(progress) = self.inbound.progress(request) else {
            return true;
        };
        if !self.has_room_for_progress(progress.bytes()) {
            return false;
        }
        let Some(record) = self.encode_progress(progress.to_body(request), out) else {
            self.inbound.forget_progress(request);
            return true;
        };
        let id = record.id.clone();
        let is_queued = self.outbound.try_push(record);
        if is_queued {
            self.inbound.progress_queued(request, id);
            out.touch(self.cx.key);
        }
        is_queued
    }

    fn has_room_for_progress(&self, bytes: usize) -> bool {
        if self.outbound.is_congested() && self.cx.state.is_online() {
            // A fast job would otherwise take every slot before a waiting sender wakes up.
            return self.has_spare_room(bytes);
        }
        !self.is_leaving() && self.outbound.has_room_for(&self.cx, bytes as u64)
    }

    /// Returns `None`, after a route error, if the update is too large for the app.
    fn encode_progress(&mut self, body: Body, out: &mut Out) -> Option<Record> {
        self.flush_events(out);
        let encoded = self
            .outbound
            .encode(&self.cx, body, Rank::Droppable, None, out);
        encoded.ok()
    }

    /// Queues the last update of a finished job ahead of its response. Like the response, it may exceed the caps.
    fn send_last_progress(&mut self, request: &MessageId, progress: &Progress, out: &mut Out) {
        let may_be_lost =
            |id| !self.cx.state.is_online() && self.outbound.needs_repeat(&self.cx, id);
        if progress.queued_as().is_none_or(may_be_lost)
            && let Some(record) = self.encode_progress(progress.to_body(request), out)
            && !self.outbound.force_push(record)
        {
            self.outbound.report_dropped_notify(&self.cx, out);
        }
    }

    /// After a reconnect, schedules the updates that may have been lost in transit.
    pub(super) fn repeat_progress(&mut self) {
        self.inbound
            .repeat_progress(|id| self.outbound.needs_repeat(&self.cx, id));
    }
}
