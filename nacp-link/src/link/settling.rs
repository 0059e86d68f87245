//! Completion of records and their waiters (specification, section 5).

use nacp_proto::{Body, MessageId, MessageType};
use nacp_queue::{Part, Place};

use crate::link::Link;
use crate::link::calls::Called;
use crate::out::{self, Out};
use crate::record::Record;
use crate::report::{MessageReport, Reason};
use crate::{Event, StreamEnd, Token, Undelivered};

/// Why a record is taken out that could have gone out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Taken {
    TooLarge,
    SendFailed,
    Poisoned,
}

impl Link {
    fn place_of(&self, id: &MessageId) -> Option<Place> {
        let place = Place::from_bits(id.sequence()?);
        let record = self.outbox.get(place)?;
        (record.id == *id).then_some(place)
    }

    pub(super) fn remove(&mut self, id: &MessageId) -> Option<Record> {
        self.outbox.remove(self.place_of(id)?)
    }

    /// Whether a record with this id waits to go out, or for its ACK.
    pub(super) fn holds(&self, id: &MessageId) -> bool {
        self.place_of(id).is_some()
    }

    /// Returns whether this is the id of our unregister.
    pub(crate) fn is_farewell(&self, id: &MessageId) -> bool {
        self.calls.is_unregister(id)
    }

    /// Whether no sign has come yet that the app has read a message.
    pub(crate) fn is_unacknowledged(&self, id: &MessageId) -> bool {
        out::is_aside(id) || self.holds(id)
    }

    /// An ACK, or the answer that it precedes. `false` if nothing waits for it.
    pub(crate) fn acknowledged(&mut self, id: &MessageId, out: &mut Out) -> bool {
        let Some(record) = self.remove(id) else {
            return false;
        };
        self.suspicion.acked();
        if let Some(sent) = record.went_out
            && !self.awaits_patiently(&record, out)
        {
            out.acknowledged(sent);
        }
        out.delivered(record.token);
        out.touch(self.key);
        true
    }

    /// An ACK has come. `false` if nothing waited for it.
    pub(crate) fn handle_ack(&mut self, id: &MessageId, out: &mut Out) -> bool {
        if out::is_aside(id) {
            self.heartbeat.acked(id);
            self.probe_acked(id);
            return true;
        }
        self.acknowledged(id, out) || self.marker_arrived(id)
    }

    /// The oldest record has not been acknowledged in time.
    pub(crate) fn report_ack_timeout(&self, out: &mut Out) {
        if let Some((_, record)) = self.outbox.iter().next() {
            out.report_encoded(MessageReport::AckWarning, &record.encoded, Reason::Timeout);
        }
    }

    /// Abandons a message. Returns `true` if it was removed before it was ever transmitted.
    pub(super) fn give_up(&mut self, id: &MessageId) -> bool {
        let Some(place) = self.place_of(id) else {
            return false;
        };
        let is_queued = self.outbox.part(place) == Some(Part::Backlog);
        if is_queued {
            return self
                .outbox
                .remove(place)
                .is_some_and(|record| record.went_out.is_none());
        }
        if let Some(record) = self.outbox.get_mut(place) {
            (record.is_given_up, record.token) = (true, None);
        }
        false
    }

    /// Takes back a request that has never gone out, and its caller with it. `false` if it has, or is not known.
    pub(crate) fn withdraw(&mut self, id: &MessageId, out: &mut Out) -> bool {
        let place = self.place_of(id);
        let is_here = |place: &Place| {
            self.outbox
                .get(*place)
                .is_some_and(|record| record.went_out.is_none())
        };
        let Some(place) = place.filter(is_here) else {
            return false;
        };
        self.calls.remove(id);
        self.outbox.remove(place);
        out.touch(self.key);
        true
    }

    pub(crate) fn set_at_most_once(&mut self, id: &MessageId) {
        if let Some(record) = self
            .place_of(id)
            .and_then(|place| self.outbox.get_mut(place))
        {
            record.is_at_most_once = true;
        }
    }

    /// Stops waiting for a request's response or a signal's ACK.
    pub(crate) fn abandon(&mut self, id: &MessageId, out: &mut Out) {
        self.calls.remove(id);
        self.give_up(id);
        out.touch(self.key);
    }

    /// Expires a call. An unsubscribe stays queued, since nothing else would end the subscription.
    pub(crate) fn call_timed_out(&mut self, out: &mut Out) {
        let Some(id) = self.calls.first_limited() else {
            return;
        };
        if let Some(token) = self.calls.take_unsubscriber(&id) {
            return out.undelivered(token, Undelivered::Timeout);
        }
        let is_read = !self.holds(&id);
        self.give_up(&id);
        let token = self.end_call(&id, Undelivered::Timeout, out);
        if is_read {
            out.unanswered(token, Undelivered::Timeout);
        } else {
            out.undelivered(token, Undelivered::Timeout);
        }
        out.touch(self.key);
    }

    /// Takes a record out for a reason that is reported.
    pub(super) fn take_out(&mut self, place: Place, why: Taken, out: &mut Out) {
        let Some(record) = self.outbox.remove(place) else {
            return;
        };
        let (reason, kind, word) = match why {
            Taken::TooLarge => (
                Undelivered::TooLarge,
                MessageReport::RouteError,
                Reason::TooLarge,
            ),
            Taken::SendFailed => (
                Undelivered::SendFailed,
                MessageReport::RouteError,
                Reason::SendFailed,
            ),
            Taken::Poisoned => (
                Undelivered::Poisoned,
                MessageReport::BacklogWarning,
                Reason::Poisoned,
            ),
        };
        out.report_encoded(kind, &record.encoded, word);
        let answer = (record.message_type == MessageType::Response).then(|| record.encoded.clone());
        self.fail(record, reason, out);
        // Whoever asked gets another answer in its place.
        if let Some(Body::Response(response)) = answer
            .and_then(|answer| out::read(&answer))
            .map(|message| message.body)
        {
            let text = format!("the answer was not delivered: {reason}");
            self.reply_rejected(response, &text, out);
        }
    }

    /// Fails an undelivered record and its call.
    pub(super) fn fail(&mut self, record: Record, reason: Undelivered, out: &mut Out) {
        let token = self.end_call(&record.id, reason, out);
        if out.reports_unsent
            && record.went_out.is_none()
            && matches!(
                record.message_type,
                MessageType::Request | MessageType::Signal
            )
            && let Some(token) = token.or(record.token)
        {
            out.tell(Event::Unsent(token));
        }
        out.undelivered(record.token, reason);
        out.undelivered(token, reason);
    }

    /// Ends a call that was acknowledged, without an answer.
    pub(super) fn reject(&mut self, id: &MessageId, reason: Undelivered, out: &mut Out) {
        let token = self.end_call(id, reason, out);
        out.unanswered(token, reason);
    }

    /// Ends a call, and the subscription that it began. Returns who waits for it.
    fn end_call(&mut self, id: &MessageId, reason: Undelivered, out: &mut Out) -> Option<Token> {
        let call = self.calls.remove(id)?;
        if let Called::Subscribe = call.what {
            self.end_stream(id, StreamEnd::Undelivered(reason), out);
        }
        if let Called::Abandon = call.what {
            self.abandoned = None;
        }
        if let Called::Unsubscribe(of) = &call.what {
            // If the subscription survives, its next event triggers another unsubscribe.
            self.streams.end_confirmed(of);
        }
        call.token
    }

    /// Ends one of our subscriptions, and notifies its reader if it was confirmed.
    pub(super) fn end_stream(&mut self, id: &MessageId, reason: StreamEnd, out: &mut Out) {
        if let Some(stream) = self.streams.remove(id)
            && stream.is_live
        {
            self.tell_end(stream.number, reason, out);
        }
    }

    pub(super) fn tell_end(&self, number: u64, reason: StreamEnd, out: &mut Out) {
        let stream = self.stream_id(number);
        out.stream_ended(stream, reason);
    }

    /// What runs here for the app, and its subscriptions, end, but for what came in one epoch.
    pub(super) fn end_served(&mut self, but_of: Option<u32>, reason: Undelivered, out: &mut Out) {
        let (running, subscriptions) = self.served.take(but_of);
        for request in running {
            out.cancelled(self.running_id(request), reason);
        }
        for subscribe in subscriptions {
            let subscription = self.subscription_id(subscribe);
            out.tell(Event::Unsubscribed { subscription });
        }
    }
}
