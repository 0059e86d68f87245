//! The caps of the backlog and of ack-pending: backpressure and eviction (specification, section 6).

use std::time::{Duration, Instant};

use nacp_proto::{Account, MessageId, MessageType, Payload};
use nacp_queue::{Load, Part, Place, Rank};

use super::{Outbound, Outgoing};
use crate::link::context::Context;
use crate::link::memory::RECORD_COST;
use crate::out::Out;
use crate::peer::is_within;
use crate::record::Record;
use crate::report::{MessageReport, Reason};
use crate::{Config, Event, OverflowPolicy, Refused, Token, Undelivered};

/// Nothing announces that other links have released memory, so a waiting link checks this often.
const MEMORY_POLL: Duration = Duration::from_secs(1);

/// Bounds what a link queues before its memory is accounted for.
const MAX_DEFERRED_BYTES: u64 = 16 << 10;

/// An app that has not taken a message within this time is lagging.
const LAG: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Backpressure {
    /// The size of the smallest refused send, until there is room for it.
    wanted: Option<u64>,
    next_check: Option<Instant>,
    /// Set when a send finds the backlog full, until half of it is free again.
    is_congested: bool,
}

/// The way in which an app is behind with its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Unread {
    /// Events or progress are waiting for it.
    Notifies,
    /// It is offline or lagging.
    Overdue,
    /// Both.
    OverdueNotifies,
}

/// Applies the overflow policy. Returns the rank with which a message evicts older ones, or `None` if it evicts nothing.
#[inline]
pub(crate) fn evicting_rank(cx: &Context, rank: Rank) -> Option<Rank> {
    if rank == Rank::Exempt && !cx.config.is_strict() {
        return None;
    }
    let evicts = match cx.config.overflow {
        // An outage that this node has chosen must cost no message.
        OverflowPolicy::EvictOffline if cx.has_departed() => false,
        OverflowPolicy::EvictOffline => !cx.state.is_online() && cx.state.was_online(),
        OverflowPolicy::Wait => false,
        OverflowPolicy::Evict => true,
        OverflowPolicy::Strict => cx.state.was_online(),
    };
    evicts.then_some(match rank {
        Rank::Droppable => Rank::Droppable,
        Rank::Usual | Rank::Exempt => Rank::Usual,
    })
}

/// Returns the warning for a record that a cap has evicted.
pub(crate) const fn cap_reason(record: &Record) -> Reason {
    match record.rank {
        Rank::Droppable => Reason::NotifyEvicted,
        Rank::Usual | Rank::Exempt => Reason::FifoEvicted,
    }
}

impl Outbound {
    // ---- eviction

    /// Appends a record, and returns those that it evicts: notifies first, then the oldest. A notify is refused instead.
    pub(crate) fn push_evicting(
        &mut self,
        record: Record,
        out: &mut Out,
    ) -> Result<Vec<Record>, Undelivered> {
        match self.outbox.push_evicting(record) {
            Ok((_, evicted)) => Ok(evicted),
            Err(refused) => {
                let (report, reason) = (MessageReport::BacklogWarning, Reason::NotifyDropped);
                out.report_encoded(report, &refused.record.encoded, reason);
                Err(Undelivered::Refused)
            }
        }
    }

    /// Under the strict policy, removes a record from a backlog that a rewind has overfilled.
    pub(crate) fn evict_excess(&mut self, cx: &Context) -> Option<Record> {
        cx.config.is_strict().then(|| self.outbox.evict_excess())?
    }

    /// Under the policies that evict while online, stops waiting for the oldest ACKs beyond the caps. Their calls keep waiting.
    pub(crate) fn cap_ack_pending(&mut self, cx: &Context, out: &mut Out) {
        if cx.config.overflow == OverflowPolicy::Evict || cx.config.is_strict() {
            // Evicting a request releases its signals, which must be sent before they are evicted in turn.
            while self.released_signal().is_none()
                && let Some(record) = self.outbox.evict_pending()
            {
                let reason = Reason::PendingOverflow;
                out.report_encoded(MessageReport::AckWarning, &record.encoded, reason);
                out.undelivered(record.token, Undelivered::Evicted);
            }
        }
    }

    /// Removes the next record in eviction order.
    pub(crate) fn evict(&mut self) -> Option<Record> {
        self.outbox.evict()
    }

    /// Returns the notifies in the backlog, oldest first.
    pub(crate) fn queued_notifies(&self) -> Vec<Place> {
        let queued = self.outbox.iter().filter(|(place, record)| {
            record.rank == Rank::Droppable && self.outbox.part(*place) == Some(Part::Backlog)
        });
        queued.map(|(place, _)| place).collect()
    }

    /// Reports a notify that was dropped before it was encoded.
    pub(crate) fn report_dropped_notify(&self, cx: &Context, out: &mut Out) {
        let reason = if self.has_memory(cx) {
            Reason::NotifyDropped
        } else {
            Reason::MemoryMax
        };
        let id = out.id();
        let subject = out.subject(id, &cx.app, MessageType::Notify);
        out.report_message(MessageReport::BacklogWarning, None, reason, subject);
    }

    // ---- backpressure

    /// Encodes and appends a message. If it does not fit, [`Event::Room`] follows once it does.
    #[inline]
    pub(crate) fn push(
        &mut self,
        cx: &Context,
        body: impl Outgoing,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        let least = || body.payload().map_or(0, Payload::len) as u64;
        if rank != Rank::Exempt && !self.has_room_for(cx, least()) {
            return Err(self.refuse(cx, least(), out));
        }
        let record = self.encode(cx, body, rank, token, out)?;
        let (id, bytes) = (record.id.clone(), record.encoded.len() as u64);
        if self.outbox.push(record).is_err() {
            return Err(self.refuse(cx, bytes, out));
        }
        out.touch(cx.key);
        Ok(id)
    }

    /// Appends a record if it fits. Returns whether it did.
    pub(crate) fn try_push(&mut self, record: Record) -> bool {
        self.outbox.push(record).is_ok()
    }

    /// Appends a record even beyond the caps. Returns whether it did.
    pub(crate) fn force_push(&mut self, record: Record) -> bool {
        self.outbox.force_push(record).is_ok()
    }

    fn refuse(&mut self, cx: &Context, bytes: u64, out: &mut Out) -> Refused {
        out.touch(cx.key);
        let pressure = &mut self.backpressure;
        pressure.is_congested = true;
        pressure.wanted = Some(pressure.wanted.map_or(bytes, |least| least.min(bytes)));
        Refused::Full
    }

    /// Emits [`Event::Room`] if a refused send now fits.
    #[inline]
    pub(crate) fn announce_room(&mut self, cx: &Context, out: &mut Out) {
        self.backpressure.next_check = None;
        self.backpressure.is_congested =
            self.is_congested() && !self.has_spare_room(cx, Load::default());
        let Some(bytes) = self.backpressure.wanted else {
            return;
        };
        if self.has_room_for(cx, bytes) {
            self.backpressure.wanted = None;
            out.tell(Event::Room(cx.app.clone()));
        } else if !self.has_memory(cx) {
            self.backpressure.next_check = out.after(MEMORY_POLL);
        }
    }

    /// An empty outbox needs no spare memory, since nothing that it could send would release any.
    #[inline]
    pub(crate) fn has_room_for(&self, cx: &Context, bytes: u64) -> bool {
        self.outbox.has_room_for(bytes) && (self.outbox.is_empty() || self.has_memory(cx))
    }

    /// Returns whether `coming` would leave half of the backlog to reliable messages.
    pub(crate) fn has_spare_room(&self, cx: &Context, coming: Load) -> bool {
        let backlog = self.outbox.backlog();
        let (count, bytes) = (backlog.count + coming.count, backlog.bytes + coming.bytes);
        cx.state.is_online()
            && !cx.state.is_leaving()
            && (self.outbox.is_empty() || self.has_memory(cx))
            && (count == 0
                || (count < backlog.caps.count() / 2 && bytes < backlog.caps.bytes() / 2))
    }

    /// Returns whether the backlog has more than an eighth of the records that it may hold.
    pub(crate) fn is_behind(&self) -> bool {
        let backlog = self.outbox.backlog();
        backlog.count > backlog.caps.count() / 8
    }

    /// Returns whether the backlog is so short that submitting it can wait for the end of the batch.
    #[inline]
    pub(crate) fn may_defer_update(&self, config: &Config) -> bool {
        let backlog = self.outbox.load(Part::Backlog);
        backlog.count < config.queue_max_count / 2
            && backlog.bytes < MAX_DEFERRED_BYTES.min(config.queue_max_bytes / 2)
    }

    pub(crate) const fn is_congested(&self) -> bool {
        self.backpressure.is_congested
    }

    pub(crate) const fn has_waiting_sender(&self) -> bool {
        self.is_congested() || self.backpressure.wanted.is_some()
    }

    pub(crate) const fn next_room_check(&self) -> Option<Instant> {
        self.backpressure.next_check
    }

    // ---- memory

    /// Returns whether there is memory for local sends, which must never cause an eviction on their own.
    #[inline]
    pub(crate) fn has_memory(&self, cx: &Context) -> bool {
        cx.memory.allows_outbox(|| (self.cost(), self.own_cost()))
    }

    fn cost(&self) -> u64 {
        self.outbox.bytes() + self.outbox.len() as u64 * RECORD_COST
    }

    /// Returns the bytes that are charged to this link.
    pub(crate) fn own_cost(&self) -> u64 {
        self.cost().saturating_sub(self.shared_cost())
    }

    /// Returns the bytes that are charged once for all links that hold them.
    pub(crate) fn shared_cost(&self) -> u64 {
        self.shared.as_ref().map_or(0, Account::used)
    }

    pub(crate) fn unread(&self, cx: &Context, is_moving: bool, now: Instant) -> Option<Unread> {
        let (_, oldest) = self.outbox.iter().next()?;
        let sent = oldest.submitted_at;
        let is_lagging = !is_moving && sent.is_some() && !is_within(sent, LAG, now);
        let is_overdue = is_lagging || !cx.state.is_online();
        match (is_overdue, oldest.rank == Rank::Droppable) {
            (true, true) => Some(Unread::OverdueNotifies),
            (true, false) => Some(Unread::Overdue),
            (false, true) => Some(Unread::Notifies),
            (false, false) => None,
        }
    }
}
