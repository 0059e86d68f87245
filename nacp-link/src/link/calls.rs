//! What waits for the app: calls with their response timeouts, and our subscriptions (specification, sections 4.6 and 8).

mod abandoned;
mod deadlines;
mod items;
mod streams;
mod unstarted;

pub(super) use abandoned::{ABANDON, read_notice};
pub(super) use items::Items;

use std::time::Instant;

use hashbrown::HashMap;
use nacp_proto::{Body, Message, MessageId, MessageType, Response};

use super::context::Context;
use super::unregister_deadline::Flush;
use crate::ids::sorted_ids;
use crate::out::Out;
use crate::record::Record;
use crate::{Answered, Event, Evidence, Settlement, StreamEnd, Token, Undelivered};
use abandoned::Abandoned;
use deadlines::Deadlines;
use streams::Streams;

#[derive(Debug, Default)]
pub(crate) struct Calls {
    waiting: HashMap<MessageId, Waiter>,
    deadlines: Option<Box<Deadlines>>,
    streams: Streams,
    /// `Some` while a notice of abandoned calls is unanswered.
    abandoned: Option<Box<Abandoned>>,
    ending: Option<Box<Ending>>,
}

/// What is known once either side has unregistered.
#[derive(Debug, Default)]
struct Ending {
    /// The waiters for the link to be dropped.
    disconnects: Vec<Token>,
    /// Whether the app's unregister has listed the requests that it has started.
    has_listed_started: bool,
    /// When our unregister is repeated.
    next_unregister: Option<Instant>,
    /// Set once we leave.
    flush: Option<Flush>,
}

/// The waiter for a response.
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) kind: CallKind,
    pub(super) token: Option<Token>,
    pub(super) deadline: Option<Instant>,
    /// Whether it is the application's request, and only the app's present session can have started it.
    pub(super) is_movable: bool,
}

#[derive(Debug)]
pub(super) enum CallKind {
    Ability,
    /// It counts its progress updates, to which it is subscribed automatically.
    Job(Items),
    Subscribe,
    /// It ends this subscription.
    Unsubscribe(MessageId),
    Unregister,
    /// A notice of abandoned calls.
    Abandon,
    /// A status of a job.
    Status,
    /// A part of the job with this request.
    Part(MessageId),
}

impl Waiter {
    /// Creates a call of the link's own, without a token or a timeout.
    pub(super) const fn internal(kind: CallKind) -> Self {
        Self {
            kind,
            token: None,
            deadline: None,
            is_movable: false,
        }
    }
}

impl Calls {
    #[inline]
    pub(super) fn insert(&mut self, id: MessageId, call: Waiter) {
        if let Some(at) = call.deadline {
            let deadlines = self.deadlines.get_or_insert_default();
            deadlines.insert(at, id.clone());
        }
        self.waiting.insert(id, call);
    }

    #[inline]
    pub(super) fn remove(&mut self, id: &MessageId) -> Option<Waiter> {
        let call = self.waiting.remove(id)?;
        if let Some(at) = call.deadline
            && let Some(deadlines) = &mut self.deadlines
        {
            deadlines.remove(at, id);
        }
        Some(call)
    }

    /// Settles a removed call with its response.
    #[inline]
    pub(super) fn complete(
        &mut self,
        cx: &Context,
        call: Waiter,
        response: Response,
        out: &mut Out,
    ) {
        let evidence = call.evidence_of(&response);
        let mut missed = None;
        match call.kind {
            CallKind::Job(items) => missed = items.finish(response.seq),
            CallKind::Subscribe => self.streams.handle_response(cx, &response, out),
            CallKind::Unsubscribe(of) => self.streams.closed(&of),
            CallKind::Ability
            | CallKind::Unregister
            | CallKind::Abandon
            | CallKind::Status
            | CallKind::Part(_) => {}
        }
        out.settle_with(
            call.token,
            Settlement::Answered(Answered { response, missed }),
            evidence,
        );
    }

    /// Passes the items of a notify to their subscription or job. Returns `false` if there is neither.
    pub(super) fn handle_notify(&mut self, cx: &Context, message: &Message, out: &mut Out) -> bool {
        let Body::Notify {
            parent_id,
            hit_sub_name,
            payload,
            seq,
            joined,
            ..
        } = &message.body
        else {
            return false;
        };
        let numbered = items::numbered(payload, *seq, joined.is_some());
        if let Some(stream) = self.streams.get_mut(parent_id) {
            stream.deliver(cx, hit_sub_name, numbered, out);
            return true;
        }
        if self.streams.is_closing(parent_id) {
            return true;
        }
        let Some(Waiter {
            kind: CallKind::Job(items),
            token,
            ..
        }) = self.waiting.get_mut(parent_id)
        else {
            return false;
        };
        for (seq, payload) in numbered {
            if let Some((item, token)) = items.take(seq).zip(*token) {
                out.tell(Event::Process {
                    request: parent_id.clone(),
                    token,
                    payload,
                    missed: item.missed,
                });
            }
        }
        true
    }

    // ---- failure

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.as_ref()?.first()
    }

    /// Removes the first deadline, and returns the call to cancel. An unsubscribe only loses its waiter, since nothing else
    /// would end the subscription.
    pub(super) fn expire_first(&mut self, out: &mut Out) -> Option<MessageId> {
        let id = self.deadlines.as_mut()?.pop_first()?;
        let call = self.waiting.get_mut(&id)?;
        call.deadline = None;
        if let CallKind::Unsubscribe(_) = call.kind {
            out.undelivered(call.token.take(), Undelivered::Timeout);
            return None;
        }
        Some(id)
    }

    /// Gives a call that has just expired another deadline.
    pub(super) fn extend(&mut self, id: MessageId, deadline: Option<Instant>) {
        if let Some(call) = self.waiting.remove(&id) {
            self.insert(id, Waiter { deadline, ..call });
        }
    }

    /// Removes a call that gets no response, with what depends on it. Returns its token.
    pub(super) fn end(
        &mut self,
        cx: &Context,
        id: &MessageId,
        reason: Undelivered,
        out: &mut Out,
    ) -> Option<Token> {
        let call = self.remove(id)?;
        match &call.kind {
            CallKind::Subscribe => self
                .streams
                .end(cx, id, StreamEnd::Undelivered(reason), out),
            // If the subscription survives, its next event triggers another unsubscribe.
            CallKind::Unsubscribe(of) => self.streams.closed(of),
            CallKind::Abandon => self.abandoned = None,
            CallKind::Ability
            | CallKind::Job(_)
            | CallKind::Unregister
            | CallKind::Status
            | CallKind::Part(_) => {}
        }
        call.token
    }

    /// Settles an undelivered record, and its call.
    pub(super) fn fail(
        &mut self,
        cx: &Context,
        record: Record,
        reason: Undelivered,
        out: &mut Out,
    ) {
        let can_start = matches!(
            record.message_type,
            MessageType::Request | MessageType::Signal
        );
        let evidence = match can_start && record.submitted_at.is_none() {
            true => Evidence::Unsent,
            false => Evidence::None,
        };
        self.fail_with(cx, record, reason, evidence, out);
    }

    pub(super) fn fail_with(
        &mut self,
        cx: &Context,
        record: Record,
        reason: Undelivered,
        evidence: Evidence,
        out: &mut Out,
    ) {
        let call = self.end(cx, &record.id, reason, out);
        for token in [record.token, call] {
            out.undelivered_with(token, reason, evidence);
        }
    }

    pub(super) fn fail_all(
        &mut self,
        cx: &Context,
        records: Vec<Record>,
        reason: Undelivered,
        out: &mut Out,
    ) {
        for record in records {
            self.fail(cx, record, reason, out);
        }
    }

    /// Settles a call that was acknowledged but gets no response.
    pub(super) fn reject(
        &mut self,
        cx: &Context,
        id: &MessageId,
        reason: Undelivered,
        out: &mut Out,
    ) {
        let token = self.end(cx, id, reason, out);
        out.unanswered(token, reason);
    }

    /// Rejects every call, and ends every subscription.
    pub(super) fn reject_all(&mut self, cx: &Context, reason: Undelivered, out: &mut Out) {
        for id in self.ids(|_| true) {
            self.reject(cx, &id, reason, out);
        }
        for id in self.streams.confirmed() {
            self.streams
                .end(cx, &id, StreamEnd::Undelivered(reason), out);
        }
    }

    /// Prepares for an app that has lost its state: the remaining jobs start again, and it serves no subscription.
    pub(super) fn begin_session(&mut self) {
        for call in self.waiting.values_mut() {
            if let CallKind::Job(items) = &mut call.kind {
                *items = Items::default();
            }
        }
        self.streams.forget_closing();
        if let Some(ending) = &mut self.ending {
            ending.has_listed_started = false;
        }
    }

    // ---- disconnecting

    pub(super) fn await_disconnect(&mut self, token: Option<Token>, flush: Flush) {
        let ending = self.ending.get_or_insert_default();
        ending.disconnects.extend(token);
        ending.flush.get_or_insert(flush);
    }

    pub(super) fn flush(&mut self) -> Option<&mut Flush> {
        self.ending.as_mut()?.flush.as_mut()
    }

    pub(super) fn next_unregister(&self) -> Option<Instant> {
        self.ending.as_ref()?.next_unregister
    }

    pub(super) fn set_next_unregister(&mut self, at: Option<Instant>) {
        self.ending.get_or_insert_default().next_unregister = at;
    }

    pub(super) fn complete_disconnects(&mut self, has_missed_events: bool, out: &mut Out) {
        for token in self.ending.take().into_iter().flat_map(|it| it.disconnects) {
            match has_missed_events {
                true => out.undelivered(Some(token), Undelivered::PeerGone),
                false => out.delivered(Some(token)),
            }
        }
    }

    // ---- getters

    pub(super) fn kind_of(&self, id: &MessageId) -> Option<&CallKind> {
        self.waiting.get(id).map(|call| &call.kind)
    }

    pub(super) fn is_ability(&self, id: &MessageId) -> bool {
        matches!(self.kind_of(id), Some(CallKind::Ability))
    }

    pub(super) fn is_unregister(&self, id: &MessageId) -> bool {
        matches!(self.kind_of(id), Some(CallKind::Unregister))
    }

    pub(super) fn job_token(&self, id: &MessageId) -> Option<Token> {
        let call = self.waiting.get(id)?;
        call.token.filter(|_| matches!(call.kind, CallKind::Job(_)))
    }

    /// Returns the matching calls in a reproducible order.
    pub(super) fn ids(&self, matches: impl Fn(&MessageId) -> bool) -> Vec<MessageId> {
        sorted_ids(&self.waiting, |id, _| matches(id))
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn awaits_response(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() + self.streams.len() == 0
    }

    pub(super) const fn streams(&self) -> &Streams {
        &self.streams
    }

    pub(super) const fn streams_mut(&mut self) -> &mut Streams {
        &mut self.streams
    }
}
