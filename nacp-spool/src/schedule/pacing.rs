//! Limits the bytes on their way to a destination, so that they form only a short queue on a slow link (specification, 19.2.5).
//!
//! A link keeps the order. So a response shows that all earlier calls have arrived too, and that their handlers are what delays them.

use std::time::{Duration, Instant};

use super::Verdict;

const FIRST_WINDOW: u64 = 8 << 10;
/// Fewer bytes than this add no delay worth measuring.
const MIN_WINDOW: u64 = 2 << 10;
pub(super) const MAX_WINDOW: u64 = 8 << 20;

/// A response time that is always acceptable, since a sync or a busy processor can cause it.
const MIN_GOAL: Duration = Duration::from_millis(200);

/// While the limit is reached and nothing ends, the link is asked so often what it still holds.
const INQUIRY_DELAY: Duration = Duration::from_secs(1);

/// A transfer that takes this much longer than a round trip keeps the link busy by itself. A second one would only double the wait of live calls.
const LONG_TRANSFER: Duration = Duration::from_secs(3);

/// The answer to an inquiry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Queued {
    /// The unacknowledged bytes of the links that may lead to the destination.
    pub(crate) bytes: u64,
    pub(crate) round_trip: Option<Duration>,
}

/// The longest delay that a destination has lately added to its link. Others may share that link.
#[derive(Debug, Default)]
pub(crate) struct Congestion(Option<(Duration, Instant)>);

impl Congestion {
    fn delay(&self, now: Instant) -> Duration {
        let recent = self.0.filter(|(_, until)| now < *until);
        recent.map_or(Duration::ZERO, |(delay, _)| delay)
    }

    fn report(&mut self, now: Instant, delay: Duration, lasts: Duration) {
        if delay >= self.delay(now) {
            self.0 = Some((delay, now + lasts));
        }
    }
}

/// What the pacer knows of a call in flight.
#[derive(Debug)]
pub(super) struct Departure {
    pub(super) started: Instant,
    pub(super) timeout: Duration,
    pub(super) len: u32,
    /// The bytes that were on their way at its start.
    ahead: u64,
    /// The bytes that had ever been sent, including its own.
    end: u64,
}

#[derive(Debug)]
pub(super) struct Pacer {
    window: u64,
    /// The response time without a queue.
    base: Option<Duration>,
    /// That of the link without a queue, at the last inquiry.
    round_trip: Duration,
    sent: u64,
    /// The part of `sent` up to the newest call that has ended.
    ended: u64,
    /// The part of `sent` that is no longer on its way.
    arrived: u64,
    /// What `sent` was at the last inquiry.
    inquired: u64,
    /// When an inquiry last found bytes on their way.
    queued_at: Option<Instant>,
    /// When a call last started or ended, or the link was asked.
    changed: Option<Instant>,
}

impl Pacer {
    pub(super) const fn new() -> Self {
        Self {
            window: FIRST_WINDOW,
            base: None,
            round_trip: Duration::ZERO,
            sent: 0,
            ended: 0,
            arrived: 0,
            inquired: 0,
            queued_at: None,
            changed: None,
        }
    }

    /// Returns how many more bytes may be sent. The last record may exceed that.
    pub(super) const fn room(&self) -> u64 {
        self.window.saturating_sub(self.sent - self.arrived)
    }

    pub(super) fn start(&mut self, now: Instant, len: u32, timeout: Duration) -> Departure {
        let ahead = self.sent - self.arrived;
        self.sent += u64::from(len);
        self.changed = Some(now);
        Departure {
            started: now,
            timeout,
            len,
            ahead,
            end: self.sent,
        }
    }

    pub(super) fn finish(
        &mut self,
        now: Instant,
        call: &Departure,
        verdict: Verdict,
        congestion: &mut Congestion,
    ) {
        if call.end <= self.ended {
            return;
        }
        (self.ended, self.changed) = (call.end, Some(now));
        self.arrived = self.arrived.max(call.end);
        match verdict {
            Verdict::Delivered | Verdict::Dead | Verdict::Failed => self.fit(now, call, congestion),
            Verdict::Unanswered if call.ahead >= MIN_WINDOW => self.window = MIN_WINDOW,
            Verdict::Unanswered
            | Verdict::Interrupted
            | Verdict::Unreachable
            | Verdict::NoHeaders
            | Verdict::CutOff
            | Verdict::OtherUser => {}
        }
    }

    /// Aims at half as much again as the base time. That keeps the link busy, and grows the window by half in each round trip until it is.
    fn fit(&mut self, now: Instant, call: &Departure, congestion: &mut Congestion) {
        let took = now.saturating_duration_since(call.started);
        let least = self.base.map_or(took / 2, |base| base.min(took));
        // Small records take several times their size on the wire, so even a few form a queue. But the least window must be able to grow.
        let is_unqueued = call.ahead == 0 || (call.ahead < MIN_WINDOW && self.window == MIN_WINDOW);
        let base = if is_unqueued {
            // The route or the handler may have become slower. But to mistake another destination's queue for that would add to it.
            least.max(took.saturating_sub(congestion.delay(now)))
        } else {
            congestion.report(now, took - least, took);
            least
        };
        self.base = Some(base);
        let mut goal = (base * 3 / 2).max(MIN_GOAL).min(call.timeout / 2);
        let long = LONG_TRANSFER + self.round_trip;
        if self.queued_at >= Some(call.started + long) {
            goal = goal.min(long);
        }
        let bytes = u128::from(call.ahead + u64::from(call.len));
        let fitting = u64::try_from(bytes * goal.as_micros() / took.as_micros().max(1));
        let fitting = fitting.unwrap_or(MAX_WINDOW).clamp(MIN_WINDOW, MAX_WINDOW);
        // A call with little ahead of it does not show that more would have been too much.
        self.window = if took <= goal {
            self.window.max(fitting)
        } else {
            fitting
        };
    }

    pub(super) fn next_inquiry(&self) -> Option<Instant> {
        (self.room() == 0).then_some(self.changed? + INQUIRY_DELAY)
    }

    /// Returns whether to ask the link what it still holds. Only that tells a slow transfer from a handler that hangs.
    pub(super) fn begin_inquiry(&mut self, now: Instant) -> bool {
        let is_due = self.next_inquiry().is_some_and(|at| at <= now);
        if is_due {
            (self.changed, self.inquired) = (Some(now), self.sent);
        }
        is_due
    }

    pub(super) fn handle_queued(&mut self, Queued { bytes, round_trip }: Queued) {
        self.round_trip = round_trip.unwrap_or_default();
        self.arrived = self.arrived.max(self.inquired.saturating_sub(bytes));
        if self.arrived < self.inquired {
            self.queued_at = self.changed;
        }
    }

    /// The new connection may be on a slower network.
    pub(super) fn handle_online(&mut self) {
        self.window = self.window.min(FIRST_WINDOW);
    }
}
