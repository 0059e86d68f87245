//! Keeps what refers to a request from arriving before it (specification, 9.6).
//!
//! A gateway can lose or delay a request and deliver what follows it. The app would then acknowledge a signal or a notice, and
//! discard it. So a signal waits until its request has left the outbox. An abort or a notice is urgent: it is sent at once, and again
//! at that point. A foreign app likewise discards a signal that it reads together with its request.
//!
//! Likewise a resume waits until every earlier pause has left the outbox, and a pause for every earlier resume. The replay of a lost
//! one would otherwise undo its successor.
//!
//! A waiting signal keeps its place in the outbox, and counts as submitted. So the caps, a rewind and the end of a session treat it
//! like any other record, and later records pass it. Only later signals other than aborts do not, and those include the segments of streams.

use std::time::Instant;

use nacp_proto::{Body, MessageId, MessageType, Signal};
use nacp_queue::Place;

use super::Outbound;
use crate::link::context::Context;
use crate::out::{self, Out};
use crate::peer::Peer;
use crate::record::Record;

/// A signal whose route is a gateway, or whose app is foreign.
#[derive(Debug)]
pub(super) struct RelayedSignal {
    place: Place,
    request: MessageId,
    is_abort: bool,
    /// `None` unless it is a pause or a resume.
    is_pause: Option<bool>,
}

impl RelayedSignal {
    /// Describes a record if it is such a signal.
    #[inline]
    pub(super) fn of(cx: &Context, place: Place, record: &Record) -> Option<Self> {
        if !is_relayed_signal(cx, record) {
            return None;
        }
        let Body::Signal { parent_id, signal } = out::read(&record.encoded)?.body else {
            return None;
        };
        Some(Self {
            place,
            request: parent_id,
            is_abort: signal == Signal::Abort,
            is_pause: matches!(signal, Signal::Pause | Signal::Resume)
                .then(|| signal == Signal::Pause),
        })
    }
}

impl Outbound {
    /// Notes that a signal has left the backlog. Returns it if it must wait.
    pub(super) fn waiting_signal(&mut self, signal: RelayedSignal) -> Option<RelayedSignal> {
        if let Some(is_pause) = signal.is_pause {
            let has_left = |(place, _): &mut (Place, bool)| self.outbox.get(*place).is_none();
            while self.pauses.pop_front_if(has_left).is_some() {}
            self.pauses.push_back((signal.place, is_pause));
        }
        let follows_another = !signal.is_abort && !self.waiting_signals.is_empty();
        (follows_another || self.could_overtake(&signal)).then_some(signal)
    }

    /// Returns whether a record that the app must handle before a signal has no ACK yet.
    fn could_overtake(&self, signal: &RelayedSignal) -> bool {
        let follows_opposite = |is_pause| {
            let mut earlier = self
                .pauses
                .iter()
                .take_while(|(place, _)| *place != signal.place);
            earlier.any(|(place, kind)| *kind != is_pause && self.outbox.get(*place).is_some())
        };
        self.holds(&signal.request) || signal.is_pause.is_some_and(follows_opposite)
    }

    pub(super) fn defer_signal(
        &mut self,
        cx: &Context,
        waiting: RelayedSignal,
        peer: &mut Peer,
        out: &mut Out,
    ) {
        if waiting.is_abort {
            // The copy has an id of its own, or the app would take the record for its duplicate.
            let (parent_id, signal) = (waiting.request.clone(), Signal::Abort);
            peer.send_bulk(&cx.app, Body::Signal { parent_id, signal }, out);
        }
        self.waiting_signals.push_back(waiting);
    }

    /// Returns a waiting signal that may leave, with its index: the oldest, or an abort.
    pub(super) fn released_signal(&self) -> Option<(usize, Place)> {
        let is_released = |it: &RelayedSignal| {
            // An unregister waits for nothing, and must be the last message.
            let next = self.outbox.peek().map(|next| next.record.message_type);
            !self.could_overtake(it)
                || self.outbox.get(it.place).is_none()
                || next == Some(MessageType::Unregister)
        };
        let mut waiting = self.waiting_signals.iter().enumerate();
        let (index, signal) =
            waiting.find(|(index, it)| (*index == 0 || it.is_abort) && is_released(it))?;
        Some((index, signal.place))
    }

    /// Returns the earliest end of the oldest record's ACK timeout, if that is a signal. The acceptance of a later record may have
    /// started the timeout while the signal was still waiting.
    pub(super) fn signal_deadline(&self, cx: &Context) -> Option<Instant> {
        if !holds_signals(cx) {
            return None;
        }
        let (_, oldest) = self.outbox.iter().next()?;
        let sent = oldest
            .submitted_at
            .filter(|_| is_relayed_signal(cx, oldest))?;
        sent.checked_add(cx.config.ack_timeout)
    }

    /// Has a request's ACK repeat the notice of its abandonment, if that notice can overtake it.
    pub(crate) fn repeat_notice_at_ack(&mut self, cx: &Context, request: &MessageId) {
        if let Some(record) = self.get_mut(request) {
            record.repeats_notice = cx.state.gateway().is_some();
        }
    }
}

fn is_relayed_signal(cx: &Context, record: &Record) -> bool {
    record.message_type == MessageType::Signal && holds_signals(cx)
}

#[inline]
fn holds_signals(cx: &Context) -> bool {
    cx.state.gateway().is_some() || (cx.session.is_foreign() && !cx.config.is_strict())
}
