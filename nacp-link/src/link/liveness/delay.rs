//! Distinguishes a message that a slow route delays from one that is lost or ignored (specification, section 4.8).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use nacp_proto::MessageId;
use nacp_queue::Place;

use super::{Liveness, heartbeat};
use crate::link::context::Context;
use crate::out::Out;
use crate::peer::{Peer, is_within};

/// An app that talks, but does not acknowledge the oldest message, goes offline after so many ACK timeouts.
pub(super) const MAX_TIMEOUTS: u32 = 12;

/// A queue probe whose ACK takes this much longer than a round trip waits in a queue.
const QUEUED: Duration = Duration::from_secs(1);

/// In bytes per second: the slowest connection to a gateway on which a message of any size arrives.
const SLOWEST_RATE: u64 = 1000;

/// Why a timeout that has expired does not count against the app yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deferral {
    /// A slow transfer is advancing on its route.
    Transfer,
    /// Its messages are arriving, so the ACK may wait in a queue.
    Messages { until: Instant },
}

#[derive(Debug, Default)]
pub(super) struct Delay {
    /// The oldest unacknowledged message, and when it was first found overdue.
    overdue: Option<(MessageId, Instant)>,
    /// When the gateway last reported a slow transfer on the app's connection.
    receipt: Option<Instant>,
    /// When a marker was last sent.
    marked: Option<Instant>,
    /// The marker that is on its way, and when it was first sent.
    marker: Option<(MessageId, Instant)>,
    /// The last ones that have arrived. Their responses, and the ACKs of their copies, may still follow.
    arrived: VecDeque<(MessageId, Instant)>,
}

impl Liveness {
    /// The gateway has sent a receipt in the app's name.
    pub(crate) fn handle_receipt(&mut self, now: Instant) {
        self.delay.get_or_insert_default().receipt = Some(now);
    }

    /// Returns whether a slow transfer on the app's connection to its gateway has advanced within `window`.
    pub(crate) fn has_moved(&self, window: Duration, now: Instant) -> bool {
        let delay = self.delay.as_ref();
        delay.is_some_and(|delay| is_within(delay.receipt, window, now))
    }

    /// Returns until when the app's messages explain the timeout that has expired: the ACK may wait in a queue, behind them or
    /// behind ours. `oldest` is the oldest record that has left.
    pub(crate) fn deferred_until(
        &mut self,
        cx: &Context,
        oldest: Option<&MessageId>,
        now: Instant,
    ) -> Option<Instant> {
        let timeout = cx.config.ack_timeout;
        let keeps_original_rule = cx.config.is_strict() || cx.session.is_foreign();
        let silent_at = self.heard?.checked_add(timeout)?;
        if keeps_original_rule || silent_at <= now {
            return None;
        }
        let oldest = oldest.or_else(|| self.heartbeat.awaited())?;
        let overdue = &mut self.delay.get_or_insert_default().overdue;
        overdue.take_if(|(known, _)| known != oldest);
        let (_, since) = overdue.get_or_insert_with(|| (oldest.clone(), now));
        let last = since.checked_add(timeout.saturating_mul(MAX_TIMEOUTS - 1))?;
        Some(silent_at.min(last)).filter(|until| now < *until)
    }

    /// Behind a gateway: returns whether a slow transfer on either connection explains the timeout that has expired. `sent` is the
    /// size of the link's records that are under way, in bytes.
    pub(crate) fn is_delayed(
        &self,
        cx: &Context,
        (ack_deadline, sent): (Option<Instant>, u64),
        route: &Peer,
        now: Instant,
    ) -> bool {
        let window = cx.config.ack_timeout;
        // A heartbeat's response waits behind all that the app has queued, so it counts from the app's last message.
        let heartbeat = [self.deadline(), self.next_heartbeat()]
            .into_iter()
            .flatten()
            .min();
        let heartbeat = heartbeat.and_then(|due| Some(due).max(self.heard));
        // Our own connection says nothing of the app, so it must not excuse a silent one for ever.
        let first = ack_deadline.into_iter().chain(heartbeat).min();
        let longest = Duration::from_secs(sent / SLOWEST_RATE).max(cx.config.reconnect_grace);
        // A message that has begun in time may be the app's, and would be dropped if the link went offline before its end.
        let judged_at = route.incomplete_since(window, now).unwrap_or(now);
        let is_route_busy = route.has_moved(window, now) && is_within(first, longest, judged_at);
        is_route_busy || self.has_moved(window, now)
    }

    /// Returns whether a queue probe is overdue, but not for so long that the app merely talks without acknowledging.
    pub(crate) fn has_long_queue(&self, cx: &Context, peer: &mut Peer, out: &mut Out) -> bool {
        let waited = peer.probe_queues(&cx.app, heartbeat::request(out), out);
        let round_trip = self.measured_round_trip().unwrap_or_default();
        let longest = cx.config.ack_timeout.saturating_mul(MAX_TIMEOUTS - 1);
        (round_trip.saturating_add(QUEUED)..longest).contains(&waited)
    }

    /// Sends a marker after an overdue record: a heartbeat that overtakes nothing. If it arrives first, the record is lost.
    pub(crate) fn is_lost(
        &mut self,
        cx: &Context,
        (place, submitted): (Place, Instant),
        route: &mut Peer,
        out: &mut Out,
    ) -> bool {
        let (delay, now) = (self.delay.get_or_insert_default(), out.now());
        if (delay.arrived.back()).is_some_and(|(_, sent)| submitted < *sent) {
            return true;
        }
        if !is_within(delay.marked, cx.config.ack_timeout, now) {
            delay.marked = Some(now);
            // A gateway keeps a heartbeat in order if its id has a place.
            let (id, _) = delay.marker.get_or_insert_with(|| (out.id_at(place), now));
            let message = out.message(id.clone(), &cx.app, heartbeat::request(out));
            route.send_encoded(&cx.app, message.encode(), out);
        }
        false
    }

    /// Handles an ACK or a response that nothing else waits for. Returns `false` unless it is for a marker.
    pub(crate) fn marker_arrived(&mut self, cx: &Context, id: &MessageId, out: &mut Out) -> bool {
        let Some(delay) = &mut self.delay else {
            return false;
        };
        if let Some(marker) = delay.marker.take_if(|(own, _)| own == id) {
            if delay.arrived.len() == MAX_TIMEOUTS as usize {
                delay.arrived.pop_front();
            }
            delay.arrived.push_back(marker);
            // A lost record is replayed without a further wait.
            self.postponed_until = Some(out.now());
            out.touch(cx.key);
        }
        delay.arrived.iter().any(|(own, _)| own == id)
    }
}
