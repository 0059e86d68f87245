//! Slow transfers on a connection, and the receipts that report them (specification, section 4.8).

use std::time::{Duration, Instant};

use nacp_proto::{AppId, Body, Lane, MessageId};

use super::Peer;
use crate::out::{self, Out};

/// A partial message that has progressed within this time proves the peer alive.
const LATELY: Duration = Duration::from_secs(1);

/// A message that is incomplete for this long is a slow transfer. Also the least time between two receipts by default.
pub(super) const SLOW: Duration = Duration::from_millis(500);

/// A transfer that has not advanced for this long has its link checked.
///
/// With the default ACK timeout and a gateway's takeover probe, a silent connection is then noticed within 15 s.
pub const TRANSFER_PAUSE: Duration = Duration::from_millis(2500);

/// A socket with an empty buffer takes a smaller message at once, so the ACK timeout covers that.
pub(super) const LARGE: u64 = 16 << 10;

/// How often the acceptances are counted while a large message waits.
const SAMPLE: Duration = Duration::from_millis(1250);

/// Behind so many unaccepted control messages, a receipt would come too late.
const MAX_CONTROL_AHEAD: u64 = 256;

/// What is known of a connection's incomplete messages.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// When bytes of one last arrived.
    progress: Option<Instant>,
    /// When the link is checked, unless more arrives.
    pause: Option<Instant>,
    /// When the first bytes of the present one did.
    since: Option<Instant>,
    /// When the slow one in the bulk lane began. Unlike `since`, no control message between its chunks resets it.
    bulk_since: Option<Instant>,
    /// Whether a message has been completed since those bytes, which may have been its own.
    has_completed: bool,
    /// When a slow transfer was last seen to advance, in either direction.
    moved: Option<Instant>,
    /// When the app was last sent a receipt.
    confirmed: Option<Instant>,
    /// When its watchers were.
    announced: Option<Instant>,
    /// Set while a large message of ours may be waiting for the transport.
    writing: Option<Writing>,
}

/// Acceptances are sampled rather than timed, which keeps the clock off their path.
#[derive(Debug, Clone, Copy)]
struct Writing {
    next_sample: Instant,
    accepted: u64,
    /// When the count of accepted messages was last seen to change, or the link was last checked.
    since: Instant,
}

/// The parent id of a receipt. An app that does not know receipts ignores the ACK of such an id.
pub(crate) const RECEIPT: MessageId = MessageId::sequenced(out::NO_PLACE, 0);

/// Returns whether `at` lies less than `window` before `now`.
pub(crate) fn is_within(at: Option<Instant>, window: Duration, now: Instant) -> bool {
    at.is_some_and(|at| now.saturating_duration_since(at) < window)
}

/// Receipts cost a seventh of a transfer at 2 kB/s, and a longer ACK timeout needs fewer.
fn receipt_interval(ack_timeout: Duration) -> Duration {
    (ack_timeout / 20).clamp(SLOW, TRANSFER_PAUSE)
}

/// Returns for how long a receipt shows that a transfer still advances: until the next is overdue, if the app has our timeout.
pub(crate) fn receipt_validity(ack_timeout: Duration) -> Duration {
    receipt_interval(ack_timeout) + SLOW
}

/// Sets `last` to `now` and returns `true`, unless it is too recent.
fn renew(last: &mut Option<Instant>, ack_timeout: Duration, now: Instant) -> bool {
    let is_due = !is_within(*last, receipt_interval(ack_timeout), now);
    if is_due {
        *last = Some(now);
    }
    is_due
}

impl Peer {
    /// More bytes of an incomplete message have arrived. Returns `true` if a receipt is due.
    pub(crate) fn progressed(&mut self, ack_timeout: Duration, out: &mut Out) -> bool {
        let (transfers, now) = (self.transfers.get_or_insert_default(), out.now());
        transfers.pause = out.after(TRANSFER_PAUSE);
        out.timers.set(&mut self.alarm, transfers.pause);
        // Otherwise a receipt that arrives in two pieces would be answered with another, without end.
        if std::mem::take(&mut transfers.has_completed) && !is_within(transfers.progress, SLOW, now)
        {
            transfers.since = None;
        }
        transfers.progress = Some(now);
        transfers.since.get_or_insert(now);
        if is_within(transfers.since, SLOW, now) {
            return false;
        }
        transfers.moved = Some(now);
        transfers.bulk_since = transfers.bulk_since.or(transfers.since);
        renew(&mut transfers.confirmed, ack_timeout, now)
    }

    /// The app has sent a receipt.
    pub(crate) fn handle_receipt(&mut self, now: Instant) {
        self.transfers.get_or_insert_default().moved = Some(now);
    }

    /// A message is complete. One in the control lane may have overtaken the incomplete one.
    #[inline]
    pub(crate) fn completed(&mut self, lane: impl FnOnce() -> Lane) {
        if let Some(transfers) = &mut self.transfers
            && transfers.since.is_some()
        {
            (transfers.pause, transfers.has_completed) = (None, true);
            if lane() == Lane::Bulk {
                (transfers.since, transfers.bulk_since) = (None, None);
            }
        }
    }

    /// Follows the peer's alarm. Returns `true`, once, if an incomplete message has stopped growing.
    pub(crate) fn poll_pause(&mut self, out: &mut Out) -> bool {
        self.transfers.as_mut().is_some_and(|transfers| {
            let has_paused = transfers.pause.take_if(|at| *at <= out.now()).is_some();
            out.timers.set(&mut self.alarm, transfers.pause);
            has_paused
        })
    }

    /// A large message has been queued.
    pub(super) fn watch_large(&mut self, out: &mut Out) {
        let transfers = self.transfers.get_or_insert_default();
        let writing = transfers.writing.get_or_insert_with(|| Writing {
            next_sample: out.now() + SAMPLE,
            accepted: self.accepted.bulk,
            since: out.now(),
        });
        out.timers.set(&mut self.alarm, Some(writing.next_sample));
    }

    /// Follows the peer's alarm. Returns `true` after each [`TRANSFER_PAUSE`] in which a large message has waited and the transport
    /// has accepted none.
    pub(crate) fn poll_blocked(&mut self, out: &mut Out) -> bool {
        let (Some(transfers), now) = (&mut self.transfers, out.now()) else {
            return false;
        };
        let has_large = || self.turns.is_some() || self.bulk.iter().any(|it| it.bytes >= LARGE);
        transfers
            .writing
            .take_if(|it| it.next_sample <= now && !has_large());
        let Some(writing) = &mut transfers.writing else {
            return false;
        };
        let mut is_blocked = false;
        if writing.next_sample <= now {
            let has_advanced = writing.accepted != self.accepted.bulk;
            is_blocked = !has_advanced && !is_within(Some(writing.since), TRANSFER_PAUSE, now);
            if has_advanced || is_blocked {
                (writing.accepted, writing.since) = (self.accepted.bulk, now);
            }
            writing.next_sample = now + SAMPLE;
        }
        out.timers.set(&mut self.alarm, Some(writing.next_sample));
        is_blocked
    }

    /// Returns whether an incomplete message keeps arriving.
    pub(crate) fn is_receiving(&self, now: Instant) -> bool {
        let transfers = self.transfers.as_ref();
        transfers.is_some_and(|transfers| is_within(transfers.progress, LATELY, now))
    }

    /// Returns when the incomplete message began to arrive, if it has grown within `window`.
    pub(crate) fn incomplete_since(&self, window: Duration, now: Instant) -> Option<Instant> {
        let transfers = self.transfers.as_ref()?;
        transfers
            .bulk_since
            .filter(|_| is_within(transfers.progress, window, now))
    }

    /// Returns whether a slow transfer has advanced within `window`, in either direction.
    pub(crate) fn has_moved(&self, window: Duration, now: Instant) -> bool {
        let transfers = self.transfers.as_ref();
        transfers.is_some_and(|transfers| is_within(transfers.moved, window, now))
    }

    /// Returns whether the app's watchers are due a receipt, and counts it as sent.
    pub(crate) fn begin_announcement(&mut self, ack_timeout: Duration, now: Instant) -> bool {
        renew(
            &mut self.transfers.get_or_insert_default().announced,
            ack_timeout,
            now,
        )
    }

    /// Reports to `to` that a slow transfer on the connection of `from` advances.
    pub(crate) fn send_receipt(&mut self, (from, to): (&AppId, &AppId), out: &mut Out) {
        if self.unaccepted_control() < MAX_CONTROL_AHEAD {
            let body = Body::Ack {
                parent_id: RECEIPT,
                more: Vec::new(),
            };
            let id = out.id();
            let message = out.message_from(id, (from, to), body);
            out.outbound(Some(self.id), &message);
            out.totals.sent(Some(message.message_type()));
            // Never compact, since a gateway sends it in another app's name.
            let encoded = out.encode(&message);
            self.transmit(Lane::Control, encoded, out);
        }
    }
}
