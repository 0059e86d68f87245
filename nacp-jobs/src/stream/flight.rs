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
/// The waits of so many markers add up to a minute.
const MAX_MARKERS: usize = 8;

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

/// Returns the places that other segments leave to markers. Without any, nothing would reveal the loss of a full flight.
fn marker_places(limits: &SegmentLimits) -> usize {
    match limits.is_relayed {
        true => (limits.count / 8).min(MAX_MARKERS),
        false => 0,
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
        let places = limits.count - marker_places(limits);
        let fits = self.segments.len() < places && self.bytes + len <= self.max_bytes(limits);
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

    pub(super) fn push(&mut self, now: Instant, content: Content, message: Outstanding) {
        self.bytes += content.len() as u64;
        // A link with one watch needs only two slots: for its first segment, and for a value.
        if self.segments.len() < 2 {
            self.segments.reserve_exact(1);
        }
        self.segments.push_back(InFlight {
            content,
            message,
            sent_at: now,
            flight: self.bytes,
        });
    }

    fn index_of(&self, token: Token) -> Option<usize> {
        self.segments.iter().position(|it| it.message.1 == token)
    }

    /// Takes the segments that precede an acknowledged one as lost.
    pub(super) fn take_overtaken(&mut self, now: Instant, acknowledged: Token) -> Vec<InFlight> {
        let count = self.index_of(acknowledged).unwrap_or(0);
        let lost = Vec::from_iter(self.segments.drain(..count));
        for segment in &lost {
            self.bytes -= segment.content.len() as u64;
            self.limit.handle_loss(segment.sent_at, now, segment.flight);
        }
        lost
    }

    pub(super) fn remove(&mut self, token: Token) -> Option<InFlight> {
        let segment = self.segments.remove(self.index_of(token)?)?;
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

    pub(super) fn follow(&mut self, limits: &SegmentLimits) {
        if limits.is_relayed {
            self.limit.handle_relayed(limits.payload_bytes);
        } else {
            self.limit.handle_direct();
        }
    }

    /// Starts afresh for the next connection, and returns the segments of the last.
    pub(super) fn handle_offline(&mut self) -> VecDeque<InFlight> {
        self.limit.handle_offline();
        self.bytes = 0;
        std::mem::take(&mut self.segments)
    }
}
