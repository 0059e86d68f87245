//! The node's outputs: messages, events, timers and reports. Links and peers borrow it, so they need no reference to
//! the node.

mod messages;
mod reports;
mod settlement;
mod warnings;

pub(crate) use messages::{NO_PLACE, Tag, is_aside, read};

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use nacp_proto::{AppId, Payload};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng as _;
use serde::Serialize;

use crate::alias::Alias;
use crate::arena::Arena;
use crate::ids::LinkKey;
use crate::info::Totals;
use crate::lingering::Lingering;
use crate::report::Interest;
use crate::retained::Retained;
use crate::sharing::Sharing;
use crate::timers::{Alarm, Timer, Timers};
use crate::wire_level::WireLevel;
use crate::{Event, Leftovers, PeerId, Transmit};
use warnings::WarningLimit;

/// The size of the buffer that control messages share. `BytesMut` renews a used buffer at its first size only from 1 KiB.
const CONTROL_BUFFER: usize = 1024;

#[derive(Debug)]
pub(crate) struct Out {
    app: AppId,
    pub(crate) alias: Option<Alias>,
    /// The time of the input or command that is handled.
    now: Instant,
    random: ChaCha8Rng,
    tag: Tag,
    /// The wall clock at an instant, in milliseconds since 1970.
    epoch: (Instant, f64),
    /// The wall clock at `now`, and when it next changes.
    unix_ms: f64,
    next_ms: Instant,
    /// The `t` of the node's last introduction.
    introduced_at: f64,
    /// The payload of every heartbeat, encoded once.
    heartbeat: Payload,
    /// Small messages share this buffer, which saves an allocation each.
    control: BytesMut,
    transmits: VecDeque<Transmit>,
    events: VecDeque<Event>,
    /// Links that have changed since their last update.
    touched: Vec<LinkKey>,
    /// Peers whose ACKs are sent at the next `poll_transmit`.
    acking: Vec<PeerId>,
    /// Peers whose ACKs wait for their next message, or for `ack_alarm`.
    ack_later: Vec<PeerId>,
    ack_alarm: Alarm,
    /// The ACK deadlines of heartbeats, earliest first.
    beats: VecDeque<(Instant, LinkKey)>,
    beat_alarm: Alarm,
    interest: Interest,
    warnings: WarningLimit,
    is_terminating: bool,
    pub(crate) reports_evidence: bool,
    /// The extension level that the node announces.
    pub(crate) wire: WireLevel,
    /// Set by [`Draining::refuse_calls`](crate::internal::Draining::refuse_calls).
    pub(crate) refuses_calls: bool,
    pub(crate) arena: Arena,
    pub(crate) retained: Retained,
    pub(crate) lingering: Lingering,
    pub(crate) leftovers: Leftovers,
    pub(crate) sharing: Sharing,
    pub(crate) timers: Timers,
    pub(crate) totals: Totals,
}

impl Out {
    pub(crate) fn new(app: AppId, epoch: (Instant, f64), seed: [u8; 32]) -> Self {
        #[derive(Serialize)]
        struct Heartbeat<'a> {
            from: &'a AppId,
        }
        let heartbeat = Payload::new(&Heartbeat { from: &app });
        Self {
            app,
            alias: None,
            heartbeat: heartbeat.unwrap_or_default(),
            now: epoch.0,
            random: ChaCha8Rng::from_seed(seed),
            tag: Tag::default(),
            epoch: (epoch.0, epoch.1.round()),
            unix_ms: epoch.1.round(),
            next_ms: epoch.0,
            introduced_at: f64::MIN,
            control: BytesMut::with_capacity(CONTROL_BUFFER),
            transmits: VecDeque::new(),
            events: VecDeque::new(),
            touched: Vec::new(),
            acking: Vec::new(),
            ack_later: Vec::new(),
            ack_alarm: Alarm::of(Timer::Acks),
            beats: VecDeque::new(),
            beat_alarm: Alarm::of(Timer::Beats),
            interest: Interest::NONE,
            warnings: WarningLimit::new(epoch.0),
            is_terminating: false,
            reports_evidence: false,
            wire: WireLevel::NATIVE,
            refuses_calls: false,
            arena: Arena::default(),
            retained: Retained::default(),
            lingering: Lingering::default(),
            leftovers: Leftovers::default(),
            sharing: Sharing::default(),
            timers: Timers::default(),
            totals: Totals::default(),
        }
    }

    pub(crate) fn has_fast_path(&self) -> bool {
        self.wire >= WireLevel::COMPACT
    }

    /// Advances the clock, which never moves backwards.
    #[inline]
    pub(crate) fn set_now(&mut self, now: Instant) {
        if now > self.now {
            self.now = now;
            if now >= self.next_ms {
                self.advance_wall_clock();
            }
        }
    }

    fn advance_wall_clock(&mut self) {
        let (start, unix_ms) = self.epoch;
        let elapsed = self.now.saturating_duration_since(start);
        let elapsed_ms = elapsed.as_secs() as f64 * 1e3 + f64::from(elapsed.subsec_millis());
        self.unix_ms = self.unix_ms.max(unix_ms + elapsed_ms);
        let remaining = Duration::new(0, 1_000_000 - elapsed.subsec_nanos() % 1_000_000);
        self.next_ms = self.after(remaining).unwrap_or(self.now);
    }

    /// Gives later messages a greater time than earlier ones. The clock then stands until it is right again.
    pub(crate) fn tick(&mut self) {
        self.unix_ms += 1.0;
    }

    pub(crate) const fn now(&self) -> Instant {
        self.now
    }

    /// Returns the deadline after `wait`, or `None`, meaning never, if that overflows.
    pub(crate) fn after(&self, wait: Duration) -> Option<Instant> {
        self.now.checked_add(wait)
    }

    #[inline]
    pub(crate) fn poll_transmit(&mut self) -> Option<Transmit> {
        self.transmits.pop_front()
    }

    pub(crate) fn has_transmits(&self) -> bool {
        !self.transmits.is_empty()
    }

    pub(crate) fn events(&self) -> usize {
        self.events.len()
    }

    #[inline]
    pub(crate) fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    pub(crate) fn transmit(&mut self, transmit: Transmit) {
        self.transmits.push_back(transmit);
    }

    #[inline]
    pub(crate) fn tell(&mut self, event: Event) {
        self.events.push_back(event);
    }

    /// Marks a link as changed, so that the node submits its records and re-arms its timer.
    #[inline]
    pub(crate) fn touch(&mut self, link: LinkKey) {
        if self.touched.last() != Some(&link) {
            self.touched.push(link);
        }
    }

    pub(crate) const fn has_touched(&self) -> bool {
        !self.touched.is_empty()
    }

    pub(crate) fn next_touched(&mut self) -> Option<LinkKey> {
        self.touched.pop()
    }

    /// Schedules a peer's ACKs for the next `poll_transmit`, which batches those of one read.
    pub(crate) fn queue_acks(&mut self, peer: PeerId) {
        self.acking.push(peer);
    }

    /// Schedules a peer's delayed ACKs.
    pub(crate) fn defer_acks(&mut self, peer: PeerId, limit: Option<Instant>) {
        self.ack_later.push(peer);
        self.timers.set(&mut self.ack_alarm, limit);
    }

    pub(crate) fn acks_due(&mut self) {
        self.timers.clear(&mut self.ack_alarm);
        self.acking.append(&mut self.ack_later);
    }

    /// Updates the link after its heartbeat's ACK timeout. These timeouts are all equal and rarely expire, so one
    /// queue costs an idle link less than a timer of its own.
    pub(crate) fn beat_accepted(&mut self, link: LinkKey, ack_timeout: Duration) {
        if let Some(at) = self.after(ack_timeout) {
            self.beats.push_back((at, link));
            self.timers.set(&mut self.beat_alarm, Some(at));
        }
    }

    pub(crate) fn beats_due(&mut self) {
        self.timers.clear(&mut self.beat_alarm);
        let now = self.now;
        while let Some((at, link)) = self.beats.front().copied()
            && at <= now
        {
            self.beats.pop_front();
            self.touch(link);
        }
        let next = self.beats.front().map(|(at, _)| *at);
        self.timers.set(&mut self.beat_alarm, next);
    }

    pub(crate) const fn has_acking(&self) -> bool {
        !self.acking.is_empty()
    }

    pub(crate) fn next_acking(&mut self) -> Option<PeerId> {
        self.acking.pop()
    }
}
