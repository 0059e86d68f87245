//! What comes back from a link: unstarted requests, and subscriptions that have ended with it (specification, 18.2 and 18.4).

use std::time::Duration;

use nacp_link::{Event, Evidence, Settlement, StreamEnd, Token};

use super::entry::{Entry, Kind};
use super::queues::RETRY;
use super::terms::Limit;
use super::{Holder, stream_of};
use crate::calling::caller::HoldNote;
use crate::decision;
use crate::decision::{Decision, Delay, Ending, Intent, Repeat, Routing, decide};
use crate::effect::Effect;
use crate::ids::CallId;
use crate::io::{Io, backoff, result_of};

/// The first and the longest delay before a subscribe is repeated that may have crashed its app.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

const CALL: Intent = Intent::new(decision::Kind::Call, Routing::Held, Repeat::Unsafe);
const SUBSCRIPTION: Intent = Intent::new(
    decision::Kind::Subscription,
    Routing::Held,
    Repeat::Idempotent,
);

impl Holder {
    /// Looks at an event of the node, and gives subscriptions the driver's ids. Returns `true` if the event is the holder's alone.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others end no request")]
    pub(crate) fn takes(&mut self, io: &mut Io, event: &mut Event, evidence: Evidence) -> bool {
        match event {
            Event::Settled { token, settlement } if Io::is_internal(*token) => {
                self.handle_subscribed(io, *token, settlement)
            }
            Event::Settled { token, settlement } => {
                if evidence != Evidence::None
                    && let Decision::Hold(delay) = decide(CALL, Ending::of(settlement, evidence))
                {
                    return self.take_back(io, *token, settlement.clone(), delay);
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
                    && let Decision::Hold(delay) = decide(SUBSCRIPTION, Ending::of_loss(reason))
                {
                    return self.take_back(io, token, Settlement::Undelivered(reason), delay);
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
        let settlement = settlement.clone();
        if result_of(&settlement).is_some() {
            (terms.limit, subscription.failures) = (Limit::Unlimited, 0);
            if let Some(token) = subscription.waiter.take() {
                io.emit(Effect::Node(Event::Settled { token, settlement }));
            }
        } else if let Decision::Hold(delay) =
            decide(SUBSCRIPTION, Ending::of(&settlement, Evidence::None))
        {
            self.take_back(io, token, settlement, delay);
        } else {
            self.fail(io, token, settlement);
        }
        true
    }

    pub(super) fn handle_note(&mut self, io: &mut Io, call: CallId, note: HoldNote) {
        let token = Io::internal(call.0);
        let HoldNote::Returned {
            settlement,
            delay,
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
        self.take_back(io, token, *settlement, delay);
    }

    /// Holds a request again, even beyond the caps, or fails it if its app is no longer expected. Returns `false` if it is unknown.
    fn take_back(
        &mut self,
        io: &mut Io,
        token: Token,
        settlement: Settlement,
        delay: Delay,
    ) -> bool {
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
        if let (Delay::Backoff, Kind::Subscription(it)) = (delay, &mut entry.kind) {
            entry.not_before = Some(io.after(backoff(&mut it.failures, BACKOFF)));
        }
        entry.refusal = (delay == Delay::Refusal).then(|| Box::new(settlement));
        let age = io.now.saturating_duration_since(entry.terms.since);
        let is_delayed = delay != Delay::None && io.is_online(&entry.to);
        let delay = is_delayed.then(|| age.clamp(RETRY.0, RETRY.1));
        entry.enter(io, &mut self.queues, token, delay);
        if entry.terms.has_expired(io) {
            self.handle_expired(io, token);
        }
        true
    }
}
