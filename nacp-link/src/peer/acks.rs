//! Batching and deferral of ACKs (specification, section 8).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use nacp_proto::{AppId, Body, Compact, Encoded, MessageId};

use super::Peer;
use crate::out::{NO_PLACE, Out};
use crate::wire_level::PATIENCE;

/// The most ids in an ACK's `more`.
pub(crate) const MAX_JOINED_ACKS: usize = 256;

/// A message overtakes the ACKs of fewer responses than this.
pub(crate) const MAX_OVERTAKEN: u16 = 32;

/// Behind more unaccepted bytes than this, a response might arrive too late to serve as an ACK.
const MAX_BYTES_AHEAD: u64 = 16 << 10;

/// How long a deferred ACK waits for a response that replaces it, or for other traffic.
const ACK_DELAY: Duration = Duration::from_millis(1);

/// No message overtakes an ACK this old, since the next one might not come in time.
const MAX_OVERTAKEN_AGE: Duration = Duration::from_millis(100);

/// When a message is acknowledged, most urgent first. Pending ACKs are sent together, as the most urgent one requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Ack {
    /// Alone, for an app that does not understand `more`.
    AtOnce,
    /// With the other ACKs of the same read.
    Joined,
    /// Before the next message, or after the ACK delay.
    Later,
    /// As `Later`, but compact messages may overtake it.
    CompactResponse,
    /// As `CompactResponse`, and a compact response replaces it.
    CompactRequest,
    /// As `CompactResponse`, but it waits for [`PATIENCE`] while few responses are unacknowledged.
    Patient,
}

impl Ack {
    const fn delay(self) -> Duration {
        match self {
            Self::AtOnce | Self::Joined => Duration::ZERO,
            Self::Later | Self::CompactResponse | Self::CompactRequest => ACK_DELAY,
            Self::Patient => PATIENCE,
        }
    }
}

/// The pending ACKs for one app.
#[derive(Debug)]
pub(super) struct Acks {
    to: AppId,
    first: MessageId,
    more: VecDeque<MessageId>,
    when: Ack,
    responses: u16,
    /// When the oldest was added.
    since: Instant,
}

impl Peer {
    #[inline]
    pub(crate) fn acknowledge(&mut self, to: &AppId, id: MessageId, mut when: Ack, out: &mut Out) {
        let responses = u16::from(matches!(when, Ack::CompactResponse | Ack::Patient));
        let joins = |acks: &&mut Acks| {
            when != Ack::AtOnce && acks.to == *to && acks.more.len() < MAX_JOINED_ACKS
        };
        if let Some(acks) = self.acks.as_mut().filter(joins) {
            if acks.more.is_empty() {
                acks.more.reserve(MAX_OVERTAKEN.into());
            }
            acks.more.push_back(id);
            acks.responses += responses;
            if acks.responses > MAX_OVERTAKEN {
                when = when.min(Ack::CompactResponse);
            }
            if when >= acks.when {
                return;
            }
            acks.when = when;
        } else {
            self.flush_acks(out);
            self.acks = Some(Acks {
                to: to.clone(),
                first: id,
                more: VecDeque::new(),
                when,
                responses,
                since: out.now(),
            });
        }
        match when {
            Ack::AtOnce => self.flush_acks(out),
            Ack::Joined => out.queue_acks(self.id),
            Ack::Later | Ack::CompactResponse | Ack::CompactRequest | Ack::Patient => {
                self.schedule_acks(when, out.now(), out);
            }
        }
    }

    #[inline]
    fn schedule_acks(&mut self, when: Ack, since: Instant, out: &mut Out) {
        let due = || since.checked_add(when.delay());
        if when == Ack::Patient {
            out.timers.set(&mut self.alarm, due());
        } else if !std::mem::replace(&mut self.awaits_ack_timer, true) {
            out.defer_acks(self.id, due());
        }
    }

    /// Sends the pending ACKs unless `next` may overtake them. An ACK must never follow the response to its request.
    #[inline]
    pub(super) fn acknowledge_before(&mut self, next: &Encoded, out: &mut Out) {
        if self.acks.is_some() {
            self.overtake_or_flush(next, out);
        }
    }

    #[inline]
    fn overtake_or_flush(&mut self, next: &Encoded, out: &mut Out) {
        let Some(acks) = &mut self.acks else { return };
        let is_prompt = self.own_bytes <= MAX_BYTES_AHEAD && self.relayed.is_empty();
        let is_old = acks.responses > 0 && out.now() >= acks.since + MAX_OVERTAKEN_AGE;
        let may_wait = acks.when > Ack::Later && acks.responses < MAX_OVERTAKEN && !is_old;
        let parent = match next.pieces() {
            [bytes] if is_prompt && may_wait && Compact::matches(bytes) => {
                Compact::response_parent(bytes)
            }
            _ => return self.flush_acks(out),
        };
        let Some(request) = parent else { return };
        if acks.first != request {
            acks.more.retain(|id| *id != request);
        } else if let Some(next) = acks.more.pop_front() {
            acks.first = next;
        } else {
            self.acks = None;
        }
    }

    /// Handles the node's shared timer, or the end of a read.
    pub(crate) fn acks_due(&mut self, out: &mut Out) {
        self.awaits_ack_timer = false;
        self.flush_due_acks(out);
    }

    /// Sends the pending ACKs if their time has come. A timer may have been set for earlier ones, or for another connection's.
    pub(super) fn flush_due_acks(&mut self, out: &mut Out) {
        let Some(Acks { when, since, .. }) = self.acks else {
            return;
        };
        if out.now().saturating_duration_since(since) >= when.delay() {
            self.flush_acks(out);
        } else {
            self.schedule_acks(when, since, out);
        }
    }

    #[inline]
    pub(crate) fn flush_acks(&mut self, out: &mut Out) {
        if self.acks.is_some() {
            self.send_acks(out);
        }
    }

    fn send_acks(&mut self, out: &mut Out) {
        if let Some(acks) = self.acks.take() {
            let body = Body::Ack {
                parent_id: acks.first,
                more: acks.more.into(),
            };
            let id = out.tagged_id(NO_PLACE);
            self.send_control_message(&out.message(id, &acks.to, body), out);
        }
    }
}
