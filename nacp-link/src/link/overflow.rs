//! Eviction from a full backlog, and the warnings for it (specification, section 6).

use nacp_proto::MessageType;
use nacp_queue::Rank;

use crate::link::Link;
use crate::out::Out;
use crate::record::Record;
use crate::report::{MessageReport, Reason};
use crate::{LinkState, OverflowPolicy, Refused, Undelivered};

impl Link {
    /// Whether a send that finds no room evicts older records. A link that was never online is still being established.
    pub(super) fn evicts(&self) -> bool {
        match self.config.overflow {
            OverflowPolicy::EvictOffline => self.state != LinkState::Online && self.was_online,
            OverflowPolicy::Wait => false,
            OverflowPolicy::Evict => true,
            OverflowPolicy::Strict => self.was_online,
        }
    }

    /// The strict policy exempts nothing from the caps.
    pub(super) fn effective_rank(&self, rank: Rank) -> Rank {
        if rank == Rank::Exempt && self.config.is_strict() && self.evicts() {
            Rank::Usual
        } else {
            rank
        }
    }

    /// Under the strict policy, applies the caps to what a disconnect has returned to the backlog.
    pub(super) fn enforce_caps(&mut self, out: &mut Out) {
        while self.config.is_strict()
            && let Some(record) = self.outbox.evict_excess()
        {
            self.evicted(cap_reason(&record), record, out);
        }
    }

    pub(super) fn push_evicting(&mut self, record: Record, out: &mut Out) -> Result<(), Refused> {
        match self.outbox.push_evicting(record) {
            Ok((_, evicted)) => {
                for record in evicted {
                    self.evicted(cap_reason(&record), record, out);
                }
                Ok(())
            }
            Err(refused) => {
                let (kind, reason) = (MessageReport::BacklogWarning, Reason::NotifyDropped);
                out.report_encoded(kind, &refused.record.encoded, reason);
                Err(Undelivered::Refused.into())
            }
        }
    }

    /// Reports and settles an evicted record.
    pub(super) fn evicted(&mut self, reason: Reason, record: Record, out: &mut Out) {
        out.report_encoded(MessageReport::BacklogWarning, &record.encoded, reason);
        self.retain_evicted_progress(&record);
        self.fail(record, Undelivered::Evicted, out);
    }

    /// Reports a notify that was dropped before it was encoded.
    pub(super) fn report_dropped_notify(&self, out: &mut Out) {
        let reason = if self.has_memory() {
            Reason::NotifyDropped
        } else {
            Reason::MemoryMax
        };
        let id = out.id();
        let subject = out.subject(id, &self.app, MessageType::Notify);
        out.report_message(MessageReport::BacklogWarning, None, reason, subject);
    }
}

const fn cap_reason(record: &Record) -> Reason {
    match record.rank {
        Rank::Droppable => Reason::NotifyEvicted,
        Rank::Usual | Rank::Exempt => Reason::FifoEvicted,
    }
}
