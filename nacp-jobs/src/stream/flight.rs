//! The unacknowledged segments of one link, and the limit on them (specification, 17.4).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use nacp_link::{SegmentLimits, Token};

use super::segment::Header;
use super::sender::Span;
use crate::ids::StreamOwner;
use crate::io::Outstanding;

/// With its envelope, it fits a receive buffer of 64 KiB.
pub(super) const MAX_SEGMENT: u64 = 63 << 10;
const FIRST_LIMIT: u64 = 64 << 10;
const MIN_LIMIT: u64 = 8 << 10;
/// Below this limit an ACK may take [`JITTER`] longer, so that a noisy link keeps its throughput.
const SMALL_LIMIT: u64 = 512 << 10;
const JITTER: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Flight {
    segments: VecDeque<InFlight>,
    bytes: u64,
    limit: u64,
    /// Whether the limit has held back a segment. Otherwise an ACK says nothing about a higher one.
    is_limited: bool,
    shortest_round_trip: Duration,
}

#[derive(Debug)]
pub(super) struct InFlight {
    pub(super) content: Content,
    pub(super) message: Outstanding,
    pub(super) sent_at: Instant,
}

#[derive(Debug)]
pub(super) enum Content {
    Span(StreamOwner, Span),
    /// The response to an unknown id.
    Cancel(u64),
}

impl Content {
    pub(super) const fn len(&self) -> usize {
        match self {
            Self::Span(_, span) => span.data.len(),
            Self::Cancel(_) => 0,
        }
    }
}

impl Default for Flight {
    fn default() -> Self {
        Self {
            segments: VecDeque::new(),
            bytes: 0,
            limit: FIRST_LIMIT,
            is_limited: false,
            shortest_round_trip: Duration::MAX,
        }
    }
}

impl Flight {
    /// Returns how many bytes of data the next segment may have, or `None` if it must wait.
    pub(super) fn admit(&mut self, limits: &SegmentLimits) -> Option<usize> {
        let fitting = limits
            .payload_bytes
            .min(limits.bytes)
            .saturating_sub(Header::LEN as u64);
        let len = (self.limit / 8).min(fitting).clamp(1, MAX_SEGMENT);
        let has_slot = self.segments.len() < limits.count;
        // Where the count binds, a higher limit still makes the segments larger.
        self.is_limited = self.bytes + len > self.limit || (!has_slot && self.limit < SMALL_LIMIT);
        let fits = has_slot && self.bytes + len <= self.limit.min(limits.bytes);
        (fits || self.segments.is_empty()).then_some(len as usize)
    }

    /// Returns whether a deferred ACK could soon hold up the streams.
    pub(super) fn is_filling(&self, limits: &SegmentLimits, len: usize) -> bool {
        self.segments.len() + 1 >= limits.count / 2
            || self.bytes + len as u64 >= self.limit.min(limits.bytes) / 2
    }

    pub(super) fn len(&self) -> usize {
        self.segments.len()
    }

    pub(super) fn push(&mut self, segment: InFlight) {
        self.bytes += segment.content.len() as u64;
        // A link with one watch needs only two slots: for its first segment, and for a value.
        if self.segments.len() < 2 {
            self.segments.reserve_exact(1);
        }
        self.segments.push_back(segment);
    }

    pub(super) fn remove(&mut self, token: Token) -> Option<InFlight> {
        let index = self.segments.iter().position(|it| it.message.1 == token)?;
        let segment = self.segments.remove(index)?;
        self.bytes -= segment.content.len() as u64;
        Some(segment)
    }

    pub(super) fn handle_acknowledged(&mut self, now: Instant, segment: &InFlight) {
        let (took, bytes) = (
            now.saturating_duration_since(segment.sent_at),
            segment.content.len() as u64,
        );
        self.shortest_round_trip = self.shortest_round_trip.min(took);
        let slack = if self.limit < SMALL_LIMIT {
            JITTER
        } else {
            Duration::ZERO
        };
        if took <= 2 * self.shortest_round_trip + slack {
            self.limit += if self.is_limited { bytes } else { 0 };
        } else if self.limit > MIN_LIMIT {
            self.limit = self.limit.saturating_sub(bytes / 2).max(MIN_LIMIT);
        } else {
            // So little data cannot have caused the delay: the path has changed.
            self.shortest_round_trip = took;
        }
    }

    /// Starts afresh for the next connection, and returns the segments of the last.
    pub(super) fn handle_offline(&mut self) -> VecDeque<InFlight> {
        let limit = (self.limit / 2).clamp(MIN_LIMIT, FIRST_LIMIT);
        std::mem::replace(
            self,
            Self {
                limit,
                ..Self::default()
            },
        )
        .segments
    }
}
