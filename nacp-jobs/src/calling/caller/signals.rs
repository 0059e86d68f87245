//! The signals of one call, which follow it from request to request (specification, 15.3.10).

use std::collections::BTreeMap;

use nacp_link::{Refused, Token, Undelivered};
use nacp_proto::{AppId, Instance, MessageId, Signal};

use crate::decision::is_transient;
use crate::ids::CallId;
use crate::io::{Io, Outstanding, Purpose};

/// The acknowledged signals that are kept for a request that may yet move. With more, it does not.
const MAX_DELIVERED: usize = 64;
const MAX_DELIVERED_BYTES: usize = 64 << 10;

/// The acknowledged signals of the present request. A worker also acknowledges those of a job that it never starts.
#[derive(Debug, Default)]
struct Delivered {
    signals: Vec<(u64, Signal)>,
    bytes: usize,
    is_incomplete: bool,
}

impl Delivered {
    fn push(&mut self, sequence: u64, signal: Signal) {
        if let Signal::Normal(payload) = &signal {
            self.bytes += payload.len();
        }
        self.signals.push((sequence, signal));
        if self.signals.len() > MAX_DELIVERED || self.bytes > MAX_DELIVERED_BYTES {
            (self.signals, self.is_incomplete) = (Vec::new(), true);
        }
    }
}

#[derive(Debug)]
struct Pending {
    signal: Signal,
    token: Option<Token>,
    /// Whether it has been reported as delivered, to an earlier request that did not start.
    is_confirmed: bool,
}

#[derive(Debug)]
struct InFlight {
    pending: Pending,
    message: Outstanding,
    to: AppId,
    instance: Option<Instance>,
    /// Whether its request has ended, so that an ACK proves nothing.
    is_orphaned: bool,
    /// Whether a later signal has followed a newer request, so that repeating this one would reorder them.
    is_overtaken: bool,
}

/// Both tables are ordered by sequence number.
#[derive(Debug, Default)]
pub(super) struct Signals {
    waiting: BTreeMap<u64, Pending>,
    in_flight: BTreeMap<u64, InFlight>,
    delivered: Option<Box<Delivered>>,
    /// Whether the last abort has been acknowledged.
    is_abort_delivered: bool,
    is_used: bool,
    /// Whether signals wait, because the request may be on its way back to the dispatcher. An abort ends that.
    pub(super) is_held: bool,
}

impl Signals {
    pub(super) fn push(&mut self, io: &mut Io, signal: Signal, token: Option<Token>) {
        self.is_abort_delivered &= signal != Signal::Abort;
        self.is_held &= signal != Signal::Abort;
        self.is_used = true;
        let pending = Pending {
            signal,
            token,
            is_confirmed: false,
        };
        self.waiting.insert(io.next_id(), pending);
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() && !self.is_held
    }

    pub(super) fn has_confirmed_waiting(&self) -> bool {
        self.waiting.values().any(|pending| pending.is_confirmed)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }

    pub(super) const fn is_untouched(&self) -> bool {
        !self.is_used && !self.is_held
    }

    pub(super) const fn is_abort_delivered(&self) -> bool {
        self.is_abort_delivered
    }

    pub(super) fn send(
        &mut self,
        io: &mut Io,
        call: CallId,
        to: &AppId,
        request: &MessageId,
    ) -> Result<(), Refused> {
        while let Some((sequence, pending)) = self.waiting.pop_first() {
            let sent = io.send_routed(
                Purpose::Signal(call, sequence, pending.token),
                |io, token| io.signal(to, request, &pending.signal, token),
            );
            match sent {
                Ok(message) => {
                    let flight = InFlight {
                        pending,
                        message,
                        to: to.clone(),
                        instance: io.instance(to),
                        is_orphaned: false,
                        is_overtaken: false,
                    };
                    self.in_flight
                        .iter_mut()
                        .rev()
                        .skip_while(|(later, _)| **later >= sequence)
                        .take_while(|(_, earlier)| earlier.is_orphaned)
                        .for_each(|(_, earlier)| earlier.is_overtaken = true);
                    self.in_flight.insert(sequence, flight);
                }
                Err(Refused::Undelivered(reason)) if !is_transient(reason) => {
                    settle(io, pending.token, Err(reason))
                }
                Err(refused) => {
                    self.waiting.insert(sequence, pending);
                    return Err(refused);
                }
            }
        }
        Ok(())
    }

    /// Returns whether [`take_back`](Self::take_back) would lose nothing.
    pub(super) fn is_complete(&self) -> bool {
        self.delivered.as_ref().is_none_or(|it| !it.is_incomplete)
    }

    pub(super) fn forget_delivered(&mut self) {
        self.delivered = None;
    }

    /// Takes back all signals of a request that has not started.
    pub(super) fn take_back(&mut self, io: &mut Io) {
        for (sequence, signal) in self.delivered.take().into_iter().flat_map(|it| it.signals) {
            self.waiting.insert(
                sequence,
                Pending {
                    signal,
                    token: None,
                    is_confirmed: true,
                },
            );
        }
        for (sequence, flight) in std::mem::take(&mut self.in_flight) {
            if flight.is_orphaned {
                self.in_flight.insert(sequence, flight);
            } else {
                io.abandon(&flight.to, &flight.message);
                self.waiting.insert(sequence, flight.pending);
            }
        }
    }

    /// Splits off the confirmed signals that the present request has not acknowledged, if there are any.
    pub(super) fn take_confirmed(&mut self) -> Option<Self> {
        let mut confirmed = Self::default();
        (confirmed.waiting, self.waiting) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|(_, pending)| pending.is_confirmed);
        (confirmed.in_flight, self.in_flight) = std::mem::take(&mut self.in_flight)
            .into_iter()
            .partition(|(_, flight)| flight.pending.is_confirmed);
        (!confirmed.is_empty()).then_some(confirmed)
    }

    /// Takes back what has not been transmitted for a request that has ended.
    pub(super) fn orphan(&mut self, io: &mut Io) {
        self.is_held = false;
        for (sequence, mut flight) in std::mem::take(&mut self.in_flight) {
            if io
                .node
                .calling()
                .withdraw(io.now, &flight.to, &flight.message.0)
            {
                io.take(flight.message.1);
                self.waiting.insert(sequence, flight.pending);
            } else {
                flight.is_orphaned = true;
                self.in_flight.insert(sequence, flight);
            }
        }
    }

    pub(super) fn handle_settled(
        &mut self,
        io: &mut Io,
        sequence: u64,
        failure: Option<Undelivered>,
        was_sent: bool,
        may_move: bool,
    ) {
        let Some(flight) = self.in_flight.remove(&sequence) else {
            return;
        };
        let Some(reason) = failure.or_else(|| flight.is_orphaned.then_some(Undelivered::Discarded))
        else {
            self.is_abort_delivered |= flight.pending.signal == Signal::Abort;
            if may_move {
                self.delivered
                    .get_or_insert_default()
                    .push(sequence, flight.pending.signal);
            }
            return settle(io, flight.pending.token, Ok(()));
        };
        let has_restarted = io
            .instance(&flight.to)
            .is_some_and(|now| Some(now) != flight.instance);
        let may_repeat =
            !was_sent || has_restarted || !matches!(flight.pending.signal, Signal::Normal(_));
        if may_repeat && !flight.is_overtaken && failure.is_none_or(is_transient) {
            self.waiting.insert(sequence, flight.pending);
        } else {
            settle(io, flight.pending.token, Err(reason));
        }
    }

    pub(super) fn cancel(&mut self, io: &mut Io, token: Token) {
        self.waiting
            .retain(|_, pending| pending.token != Some(token));
        self.in_flight.retain(|_, flight| {
            let is_cancelled = flight.pending.token == Some(token);
            if is_cancelled {
                io.abandon(&flight.to, &flight.message);
            }
            !is_cancelled
        });
    }

    /// Fails the signals that have not been sent. The others settle with their ACK.
    pub(super) fn fail(&mut self, io: &mut Io, reason: Undelivered) {
        for (_, pending) in std::mem::take(&mut self.waiting) {
            settle(io, pending.token, Err(reason));
        }
        self.in_flight.clear();
    }

    pub(super) fn tracks(&self, sequence: u64) -> bool {
        self.in_flight.contains_key(&sequence)
    }
}

pub(super) fn settle(io: &mut Io, token: Option<Token>, result: Result<(), Undelivered>) {
    if let Some(token) = token {
        io.settle(token, result);
    }
}
