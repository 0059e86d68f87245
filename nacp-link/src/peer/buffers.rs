//! What a node can learn of the buffers between its transport and the other end (specification, 2.5 and 4.8.8).

use std::time::{Duration, Instant};

use nacp_proto::{AppId, Body, MessageId};

use super::Peer;
use super::transfers::{LARGE, SLOW};
use crate::Transmit;
use crate::out::{self, Out};

/// The id of a heartbeat that waits like any app's message, and so shows how long the connection's queues are.
///
/// It is always the same, so the app acknowledges most as duplicates, without a response.
pub(crate) const QUEUE_PROBE: MessageId = MessageId::sequenced(out::NO_PLACE, 4);

/// The two times before which nothing is looked at again keep the cost of most messages to a comparison.
#[derive(Debug, Default)]
pub(super) struct Buffers {
    next_report: Option<Instant>,
    next_look: Option<Instant>,
    /// The bytes that a shared connection has carried in both directions since the last queue probe.
    unprobed: u64,
    /// When the queue probe that has no ACK yet was sent.
    probe: Option<Instant>,
}

impl Peer {
    /// Returns whether the transport should learn now that the other end reads.
    #[inline]
    pub(crate) fn is_progress_due(&self, now: Instant) -> bool {
        self.sent != self.accepted && self.buffers.next_report.is_none_or(|at| at <= now)
    }

    /// The other end has shown that it reads, which a socket behind large buffers may not show for minutes.
    pub(crate) fn report_progress(&mut self, out: &mut Out) {
        self.buffers.next_report = out.after(SLOW);
        out.transmit(Transmit::Progress { peer: self.id });
    }

    #[inline]
    pub(super) const fn count_carried(&mut self, bytes: u64) {
        if self.is_shared {
            self.buffers.unprobed = self.buffers.unprobed.saturating_add(bytes);
        }
    }

    /// Counts a message that has arrived. Returns whether it is time to look at the queues.
    #[inline]
    pub(crate) fn count_received(&mut self, bytes: u64, now: Instant) -> bool {
        self.count_carried(bytes);
        let buffers = &self.buffers;
        (buffers.unprobed >= LARGE || buffers.probe.is_some())
            && buffers.next_look.is_none_or(|at| at <= now)
    }

    /// Sends the connection's app a queue probe, unless one is under way. Returns how long that has waited.
    pub(crate) fn probe_queues(&mut self, app: &AppId, heartbeat: Body, out: &mut Out) -> Duration {
        self.buffers.next_look = out.after(SLOW);
        if let Some(sent) = self.buffers.probe {
            return out.now().saturating_duration_since(sent);
        }
        (self.buffers.probe, self.buffers.unprobed) = (Some(out.now()), 0);
        // A queue of its own keeps it from waiting behind this node's backlog for the app.
        self.send_after(
            &AppId::any(),
            &out.message(QUEUE_PROBE, app, heartbeat),
            out,
        );
        Duration::ZERO
    }

    /// Ends the probing until as much has been carried again.
    pub(crate) const fn skip_probe(&mut self) {
        (self.buffers.probe, self.buffers.unprobed) = (None, 0);
    }

    /// Handles the ids of an ACK.
    #[inline]
    pub(crate) fn handle_probe_ack(&mut self, first: &MessageId, more: &[MessageId]) {
        let is_acknowledged = |_: &mut _| *first == QUEUE_PROBE || more.contains(&QUEUE_PROBE);
        self.buffers.probe.take_if(is_acknowledged);
    }
}
