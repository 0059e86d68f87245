//! What comes back from a link: unstarted requests, and subscriptions that have ended with it (specification, 18.2 and 18.4).

use super::queues::RETRY;
use super::*;
use crate::caller::{HoldNote, is_holdable};
use crate::io::result_of;

impl Holder {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others end no request")]
    pub(super) fn handle_event(
        &mut self,
        io: &mut Io,
        event: &mut Event,
        unstarted: Option<Token>,
    ) -> bool {
        match event {
            Event::Settled { token, settlement } if Io::is_internal(*token) => {
                self.handle_subscribed(io, *token, settlement)
            }
            Event::Settled { token, settlement } => {
                if unstarted == Some(*token) && is_holdable(settlement) {
                    return self.take_back(io, *token, settlement.clone());
                }
                if let Some(entry) = self.entries.remove(token)
                    && let Some(oldest) = self.queues.first_delayed(&entry.to)
                    && self
                        .entries
                        .get(&oldest)
                        .is_some_and(|it| it.is_shed_call())
                {
                    self.queues.end_first_delay(&entry.to);
                }
                false
            }
            Event::Notified { stream, missed, .. } => {
                if let Some(token) = self.streams.get(stream)
                    && let Some(entry) = self.entries.get_mut(token)
                    && let Kind::Subscription(subscription) = &mut entry.kind
                {
                    *stream = stream_of(*token);
                    if std::mem::take(&mut subscription.has_gap) {
                        *missed = None;
                    }
                }
                false
            }
            Event::StreamEnded { stream, reason } => {
                let Some(&token) = self.streams.get(stream) else {
                    return false;
                };
                if let StreamEnd::Undelivered(reason) = *reason
                    && is_transient(reason)
                {
                    return self.take_back(io, token, Settlement::Undelivered(reason));
                }
                self.remove(io, token);
                *stream = stream_of(token);
                false
            }
            _ => false,
        }
    }

    /// Handles the end of a subscribe. Returns `false` if the token is not that of one.
    fn handle_subscribed(&mut self, io: &mut Io, token: Token, settlement: &Settlement) -> bool {
        let Some(Entry {
            kind: Kind::Subscription(subscription),
            terms,
            ..
        }) = self.entries.get_mut(&token).map(Box::as_mut)
        else {
            return false;
        };
        let (failure, settlement) = (settlement.undelivered(), settlement.clone());
        if result_of(&settlement).is_some() {
            terms.limit = Limit::Unlimited;
            if let Some(token) = subscription.waiter.take() {
                io.emit(Effect::Node(Event::Settled { token, settlement }));
            }
        } else if failure.is_some_and(|it| is_transient(it) || it == Undelivered::Timeout) {
            // Repeating a subscribe does no harm.
            self.take_back(io, token, settlement);
        } else {
            self.fail(io, token, settlement);
        }
        true
    }

    pub(super) fn handle_note(&mut self, io: &mut Io, call: CallId, note: HoldNote) {
        let token = Io::internal(call.0);
        let HoldNote::Returned {
            settlement,
            was_queued,
            retry,
        } = note
        else {
            return drop(self.remove(io, token));
        };
        // The time that a job has spent at its worker is no part of this wait.
        if let Some(entry) = self.entries.get_mut(&token)
            && let Kind::Job { retry: last, .. } = &mut entry.kind
            && (std::mem::replace(last, retry) != retry || was_queued)
        {
            entry.terms.since = io.now;
        }
        self.take_back(io, token, *settlement);
    }

    /// Holds a request again, even beyond the caps, or fails it if its app is no longer expected. Returns `false` if it is unknown.
    fn take_back(&mut self, io: &mut Io, token: Token, settlement: Settlement) -> bool {
        let Some(entry) = self.entries.get_mut(&token) else {
            return false;
        };
        if entry.is_final || !self.holds.covers(&entry.to) {
            self.fail(io, token, settlement);
            return true;
        }
        if let Some(linked) = entry.unlink() {
            self.streams.remove(&linked);
        }
        let is_refused = settlement.undelivered().is_none();
        // Resending an evicted subscribe at once would evict another message.
        let is_delayed = is_refused || settlement.undelivered() == Some(Undelivered::Evicted);
        let age = io.now.saturating_duration_since(entry.terms.since);
        let delay = (is_delayed && io.is_online(&entry.to)).then(|| age.clamp(RETRY.0, RETRY.1));
        entry.refusal = is_refused.then(|| Box::new(settlement));
        entry.enter(io, &mut self.queues, token, delay);
        if entry.terms.has_expired(io) {
            self.handle_expired(io, token);
        }
        true
    }
}
