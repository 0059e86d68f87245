//! The unregister in both directions, with the requests that it gives back, and departures from a draining app (specification, 4.5,
//! 4.9, 4.10 and section 12).

use std::time::{Duration, Instant};

use nacp_proto::{Body, MessageId, Payload, Response};
use nacp_queue::{Place, Rank};

use super::Link;
use super::calls::{CallKind, Waiter};
use super::state::State;
use crate::answer::is_unavailable;
use crate::farewell::{ENVELOPE, Farewell};
use crate::out::{self, Out};
use crate::peer::{Peer, is_within};
use crate::report::Reason;
use crate::{Cause, Evidence, Leftovers, Undelivered};

/// A gateway may lose the unregister, and its ACK timeout ends the link without a replay.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

impl Link {
    pub(super) fn send_unregister(&mut self, out: &mut Out) {
        // It is small and never waits for capacity, so it cannot be refused.
        let call = Waiter::internal(CallKind::Unregister);
        if self.cx.session.is_foreign() {
            return drop(self.call(Body::Unregister, Rank::Exempt, call, out));
        }
        self.flush_events(out);
        let farewell = self.farewell(out);
        if let Some(id) = self.enqueue_unregister(&farewell, out) {
            self.calls.insert(id, call);
            let repeat = self.gateway().and_then(|_| self.next_repeat(out));
            self.calls.set_next_unregister(repeat);
        }
    }

    fn next_repeat(&self, out: &Out) -> Option<Instant> {
        out.after(REPEAT_INTERVAL.max(self.response_time()))
    }

    /// A lost refusal needs no repeat, because the list omits its request.
    pub(crate) fn repeat_unregister(&mut self, peer: Option<&mut Peer>, out: &mut Out) {
        self.calls.set_next_unregister(self.next_repeat(out));
        if let Some((peer, record)) = peer.zip(self.outbound.pending_unregister()) {
            peer.send_encoded(&self.cx.app, record.encoded.clone(), out);
        }
    }

    pub(crate) fn is_unregister(&self, id: &MessageId) -> bool {
        self.calls.is_unregister(id)
    }

    fn farewell(&self, out: &Out) -> Payload {
        let link = self.cx.session.id();
        let whole = Farewell::payload(link, self.started(out));
        if (whole.len() + ENVELOPE) as u64 > self.max_message_bytes() {
            return Farewell::payload(link, None);
        }
        whole
    }

    /// Returns the app's requests that may have started, and for which it may still be waiting. `None` if some are forgotten.
    fn started(&self, out: &Out) -> Option<Vec<MessageId>> {
        // No other policy evicts a response.
        let evictions = [
            Reason::FifoEvicted,
            Reason::PendingOverflow,
            Reason::MemoryMax,
        ];
        if self.cx.config.is_strict() && evictions.iter().any(|it| out.totals.count_of(*it) > 0) {
            return None;
        }
        let mut started = self.inbound.started();
        for record in self.outbound.responses() {
            if let Body::Response(response) = out::read(&record.encoded)?.body
                && !is_unavailable(&response)
            {
                started.push(response.parent_id);
            }
        }
        Some(started)
    }

    pub(crate) fn set_unstarted(&mut self, request: &MessageId) {
        self.inbound.set_unstarted(request);
    }

    /// Reads the app's unregister. Returns `false` if it is a late copy from an earlier link.
    pub(crate) fn handle_farewell(&mut self, farewell: &Farewell) -> bool {
        let Some(native) = self.cx.session.native() else {
            return true;
        };
        let is_current = farewell.ends(native.link);
        if is_current && let Some(started) = &farewell.started {
            self.calls.handle_started(started);
        }
        is_current
    }

    /// Settles the requests that the app's unregister has given back. They precede their signals, which can then move with them.
    pub(super) fn give_back(&mut self, reason: Undelivered, out: &mut Out) {
        for id in self.calls.given_back(out) {
            let Some(record) = self.outbound.remove(&id) else {
                let token = self.calls.end(&self.cx, &id, reason, out);
                out.unanswered_with(token, reason, Evidence::Unstarted);
                continue;
            };
            let evidence = match record.submitted_at {
                Some(_) => Evidence::Unstarted,
                None => Evidence::Unsent,
            };
            self.calls
                .fail_with(&self.cx, record, reason, evidence, out);
        }
    }

    /// Returns when an offline link lost its route.
    pub(crate) const fn offline_since(&self) -> Option<Instant> {
        let State::Offline { since, .. } = self.cx.state else {
            return None;
        };
        Some(since)
    }
}

/// Flushing the messages ahead of our unregister (specification, 12.5 and 12.6).
impl Link {
    /// At a gateway, notes a message that is passed on to the app.
    pub(crate) fn handle_relayed(&mut self, body: &Body) {
        self.outbound.handle_relayed(body);
    }

    pub(super) fn note_flushed(&mut self, place: Place, now: Instant) {
        if let Some(flush) = self.calls.flush()
            && !self.outbound.is_unregister(place)
        {
            flush.accepted = Some(now);
        }
    }

    /// Defers the expired timeout of our unregister if that waits behind messages which move. Returns whether it did.
    pub(crate) fn defer_leaving(&mut self, route: Option<&Peer>, out: &Out) -> bool {
        let (Some(flush), State::Leaving { deadline, .. }) =
            (self.calls.flush(), &mut self.cx.state)
        else {
            return false;
        };
        let (window, now) = (self.cx.config.response_timeout, out.now());
        let has_moved = is_within(flush.accepted, window, now)
            || self.liveness.has_heard(window, now)
            || self.liveness.has_moved(window, now)
            || route.is_some_and(|route| route.has_moved(window, now));
        *deadline = flush.deferred(out);
        has_moved && deadline.is_some() && !self.outbound.is_flushed()
    }

    /// Returns whether this node's own end of the link may lose events, and reports that.
    pub(super) fn report_missed_events(&mut self, cause: Cause, out: &mut Out) -> bool {
        let is_own_end = out.is_terminating() || self.calls.flush().is_some();
        if !is_own_end || cause == Cause::Unregistered {
            return false;
        }
        self.flush_events(out);
        let Some(queued) = self.outbound.missed_events() else {
            return false;
        };
        if out.is_terminating() {
            out.leftovers.add_subscriber(&self.cx.app, queued);
        } else {
            let mut left = Leftovers::default();
            left.add_subscriber(&self.cx.app, queued);
            left.log_events();
        }
        true
    }
}

/// Leaving a draining app, which closes only the connection (specification, 4.10).
impl Link {
    pub(crate) fn leave_on_drain(&mut self) {
        self.cx.drain.get_or_insert_default().allow();
    }

    pub(crate) fn set_reopenable(&mut self, request: &MessageId, out: &mut Out) {
        self.inbound.set_reopenable(request);
        self.review_departure(out);
    }

    /// Notes a drain. Any other response may be the last that a departure has waited for.
    #[inline]
    pub(super) fn show_drain(&mut self, response: &Response, out: &mut Out) {
        if let Some(drain) = &mut self.cx.drain {
            drain.handle_response(out.now(), response);
            self.review_departure(out);
        }
    }

    /// Has the node check whether a link that is due to leave has become idle.
    fn review_departure(&self, out: &mut Out) {
        if self.cx.drain.as_ref().is_some_and(|it| it.due().is_some()) {
            out.touch(self.cx.key);
        }
    }

    /// Returns when the link leaves, if it stays as it is.
    #[inline]
    pub(super) fn departure(&self) -> Option<Instant> {
        let due = self.cx.drain.as_ref()?.due()?;
        let is_idle = !self.calls.awaits_response()
            && self.inbound.is_reopenable()
            && self.outbound.responses().next().is_none();
        is_idle.then_some(due)
    }

    /// Records a departure. The node closes the connection.
    pub(crate) fn depart(&mut self, now: Instant) {
        self.cx.drain.get_or_insert_default().leave(now);
    }

    pub(crate) fn has_departed(&self) -> bool {
        self.cx.has_departed()
    }
}
