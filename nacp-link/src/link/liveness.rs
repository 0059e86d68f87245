//! Whether the app is still reachable (specification, sections 4.7 and 4.8).

mod delay;
mod heartbeat;
mod keepalive;
mod probes;
mod round_trip;

pub(crate) use delay::Deferral;
pub(crate) use heartbeat::{HEARTBEAT, LastHeartbeat};
pub(crate) use keepalive::KEEPALIVE;
pub(crate) use round_trip::RoundTrip;

use std::time::{Duration, Instant};

use nacp_proto::MessageId;

use crate::Config;
use crate::out::{Out, is_aside};
use crate::peer::{EXPIRY, is_within};
use delay::{Delay, MAX_TIMEOUTS};
use heartbeat::Heartbeat;
use keepalive::Silence;
use probes::Probes;

/// A timeout that says nothing about the app yet is judged again so much later.
const POSTPONEMENT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Liveness {
    heartbeat: Heartbeat,
    round_trip: RoundTrip,
    probes: Option<Box<Probes>>,
    delay: Option<Box<Delay>>,
    silence: Option<Silence>,
    /// When the app's last message arrived on its route.
    heard: Option<Instant>,
    /// No timeout counts against the app before this time.
    postponed_until: Option<Instant>,
    /// How often a silent connection has carried something since the last ACK.
    returns: u8,
    messages: u64,
    /// Counts what else has arrived: parts of messages, and messages for other apps.
    other_input: u64,
}

impl Liveness {
    /// Starts afresh on a new route.
    pub(super) fn start(&mut self, first_heartbeat: Option<Instant>, is_leading: bool) {
        self.heartbeat.start(first_heartbeat, is_leading);
        (self.probes, self.delay, self.postponed_until) = (None, None, None);
        (self.silence, self.heard, self.returns) = (None, None, 0);
    }

    /// Continues on a connection that has been silent. The app gets a whole timeout for the ACKs that are overdue.
    pub(super) fn resume(&mut self, config: &Config, out: &Out) {
        let first = config.heartbeat_interval.and_then(|it| out.after(it / 2));
        self.heartbeat.start(first, false);
        self.postponed_until = out.after(config.ack_timeout);
        self.returns = self.returns.saturating_add(1);
    }

    /// Returns `false` for an app that keeps talking but never acknowledges.
    pub(super) fn may_be_busy(&self) -> bool {
        u32::from(self.returns) < MAX_TIMEOUTS - 1
    }

    /// Stops sending heartbeats, and waiting for the last one.
    pub(super) fn stop(&mut self) {
        self.heartbeat.stop();
        self.postponed_until = None;
    }

    /// Handles the ACK of a message that no outbox holds.
    pub(super) fn handle_ack(&mut self, id: &MessageId) {
        self.heartbeat.handle_ack(id);
        if let Some(probes) = &mut self.probes {
            probes.handle_ack(id);
        }
    }

    /// Handles the ACK of one of our messages that has arrived on the link's route, or a response in its place.
    #[inline]
    pub(crate) fn handle_proof(&mut self, id: &MessageId, now: Instant) {
        self.returns = 0;
        if is_aside(id) {
            // The first two acknowledge nothing, and the interval after our own heartbeat has begun when it was sent.
            if *id == KEEPALIVE || *id == EXPIRY || self.heartbeat.awaited() == Some(id) {
                return;
            }
            if let RoundTrip::Timing(sent) = self.round_trip {
                self.round_trip = RoundTrip::Measured(now.saturating_duration_since(sent));
            }
        }
        self.heartbeat.handle_proof(now);
    }

    /// Postpones the timeouts that count against the app, because a transfer is advancing or this node was suspended.
    pub(crate) fn postpone(&mut self, out: &Out) {
        self.postponed_until = out.after(POSTPONEMENT);
    }

    /// As [`postpone`](Self::postpone), but not beyond `limit`.
    pub(crate) fn postpone_up_to(&mut self, limit: Instant, out: &Out) {
        self.postponed_until = out.after(POSTPONEMENT).map(|at| at.min(limit));
    }

    /// Records that a message has arrived from the app on its route. On its own connection, any message counts.
    #[inline]
    pub(crate) const fn hear(&mut self, now: Instant) {
        self.heard = Some(now);
    }

    pub(super) fn has_heard(&self, window: Duration, now: Instant) -> bool {
        is_within(self.heard, window, now)
    }

    /// Returns when a deadline takes effect.
    pub(super) fn postponed(&self, deadline: Option<Instant>) -> Option<Instant> {
        deadline.map(|at| self.postponed_until.map_or(at, |until| at.max(until)))
    }

    pub(crate) fn was_postponed_to(&self, at: Instant) -> bool {
        self.postponed_until == Some(at)
    }

    pub(crate) const fn count_message(&mut self) {
        self.messages += 1;
    }

    pub(crate) const fn count_other_input(&mut self) {
        self.other_input += 1;
    }

    pub(super) const fn messages(&self) -> u64 {
        self.messages
    }

    /// Returns a counter that changes whenever anything arrives.
    pub(crate) const fn activity(&self) -> u64 {
        self.messages + self.other_input
    }
}
