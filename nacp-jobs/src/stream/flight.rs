//! The unacknowledged segments of one link, and whether another may follow (specification, 17.4).

use std::collections::VecDeque;
use std::time::Instant;

use nacp_link::{SegmentLimits, Token};

use super::limit::{Ack, Limit};
use super::segment::Header;
use super::sender::Span;
use crate::ids::StreamOwner;
use crate::io::Outstanding;

/// With its envelope, it fits a receive buffer of 64 KiB.
pub(super) const MAX_SEGMENT: u64 = 63 << 10;

#[derive(Debug, Default)]
pub(super) struct Flight {
    segments: VecDeque<InFlight>,
    bytes: u64,
    limit: Limit,
}

#[derive(Debug)]
pub(super) struct InFlight {
    pub(super) content: Content,
    pub(super) message: Outstanding,
    pub(super) sent_at: Instant,
    /// The bytes that were in flight then, with its own.
    flight: u64,
}

impl InFlight {
    pub(super) const fn new(content: Content, message: Outstanding, sent_at: Instant) -> Self {
        Self {
            content,
            message,
            sent_at,
            flight: 0,
        }
    }
}

#[derive(Debug)]
pub(super) enum Content {
    Span(StreamOwner, Span),
    /// The response to an unknown id.
    Cancel(u64),
    /// Nothing. Its ACK shows whether the earlier segments have arrived.
    Marker,
}

impl Content {
    pub(super) const fn len(&self) -> usize {
        match self {
            Self::Span(_, span) => span.data.len(),
            Self::Cancel(_) | Self::Marker => 0,
        }
    }
}

impl Flight {
    /// Returns how many bytes of data the next segment may have, or `None` if it must wait.
    pub(super) fn admit(&self, limits: &SegmentLimits) -> Option<usize> {
        let fitting = limits
            .payload_bytes
            .min(limits.bytes)
            .saturating_sub(Header::LEN as u64);
        let len = (self.limit.bytes() / limits.count.clamp(1, 8) as u64)
            .min(fitting)
            .clamp(1, MAX_SEGMENT);
        let fits = self.segments.len() < limits.count && self.bytes + len <= self.max_bytes(limits);
        (fits || self.segments.is_empty()).then_some(len as usize)
    }

    /// Returns whether a deferred ACK could soon hold up the streams.
    pub(super) fn is_filling(&self, limits: &SegmentLimits, len: usize) -> bool {
        self.segments.len() + 1 >= limits.count / 2
            || self.bytes + len as u64 >= self.max_bytes(limits) / 2
    }

    fn max_bytes(&self, limits: &SegmentLimits) -> u64 {
        self.limit.bytes().min(limits.bytes)
    }

    pub(super) fn len(&self) -> usize {
        self.segments.len()
    }

    pub(super) fn push(&mut self, mut segment: InFlight) {
        self.bytes += segment.content.len() as u64;
        segment.flight = self.bytes;
        // A link with one watch needs only two slots: for its first segment, and for a value.
        if self.segments.len() < 2 {
            self.segments.reserve_exact(1);
        }
        self.segments.push_back(segment);
    }

    fn index_of(&self, token: Token) -> Option<usize> {
        self.segments.iter().position(|it| it.message.1 == token)
    }

    /// Takes the oldest segment as lost, if it precedes the one that has been acknowledged.
    pub(super) fn pop_overtaken(&mut self, now: Instant, acknowledged: Token) -> Option<InFlight> {
        self.index_of(acknowledged).filter(|index| *index > 0)?;
        let lost = self.remove_at(0)?;
        self.limit.handle_loss(lost.sent_at, now, lost.flight);
        Some(lost)
    }

    pub(super) fn remove(&mut self, token: Token) -> Option<InFlight> {
        self.remove_at(self.index_of(token)?)
    }

    fn remove_at(&mut self, index: usize) -> Option<InFlight> {
        let segment = self.segments.remove(index)?;
        self.bytes -= segment.content.len() as u64;
        Some(segment)
    }

    pub(super) fn handle_acknowledged(&mut self, now: Instant, segment: &InFlight) {
        let ack = Ack {
            sent_at: segment.sent_at,
            arrived_at: now,
            bytes: segment.content.len() as u64,
        };
        self.limit.handle_ack(ack, self.bytes);
    }

    pub(super) const fn forget_losses(&mut self) {
        self.limit.forget_losses();
    }

    /// Starts afresh for the next connection, and returns the segments of the last.
    pub(super) fn handle_offline(&mut self) -> VecDeque<InFlight> {
        self.limit.handle_offline();
        self.bytes = 0;
        std::mem::take(&mut self.segments)
    }
}
