//! Carries the segments of streams, without looking into them (specification, section 17).

use nacp_proto::{Body, Compact, EnvelopeRef, MessageId, MessageType, Payload, Signal};
use nacp_queue::Rank;

use super::Link;
use super::context::Context;
use super::outbound::Outgoing;
use crate::out::{self, Out};
use crate::{OverflowPolicy, Refused, Token};

/// The parentId that makes a signal a segment.
pub const SEGMENT: MessageId = MessageId::sequenced(out::NO_PLACE, 1);
/// A quarter of the default span. A higher cap does not raise it.
const MAX_SEGMENTS: usize = 256;
/// The default of `queue_max_count`.
const MAX_EXEMPT: usize = 1024;
/// The bytes of a segment's message beside the payload and the two app ids, rounded up.
const ENVELOPE: usize = 192;

/// The share of a link that its streams may use together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SegmentLimits {
    /// The most unacknowledged segments, at least 1.
    pub count: usize,
    /// The most bytes in them, unless there is only one.
    pub bytes: u64,
    /// The largest payload that the app and its route accept, in bytes.
    pub payload_bytes: u64,
    /// Whether the route is a gateway, which may drop a segment and forward later ones.
    pub is_relayed: bool,
}

impl Link {
    pub(crate) fn segment_limits(&self) -> Option<SegmentLimits> {
        let config = &self.cx.config;
        let envelope =
            ENVELOPE + config.id_at(&self.cx.app).as_str().len() + self.cx.app.as_str().len();
        // Exempt records count against `max_requests`.
        let count = match is_exempt(&self.cx) {
            true => config.queue_max_count.min(config.max_requests),
            false => config.queue_max_count,
        };
        (self.cx.state.is_online() && !self.is_leaving()).then(|| SegmentLimits {
            count: (count / 4).clamp(1, MAX_SEGMENTS),
            bytes: (config.queue_max_bytes / 4)
                .min(config.memory_limit() / 32)
                .min(self.cx.route_window()),
            payload_bytes: self.max_message_bytes().saturating_sub(envelope as u64),
            is_relayed: self.cx.state.gateway().is_some(),
        })
    }

    pub(crate) fn send_segment(
        &mut self,
        payload: Payload,
        is_urgent: bool,
        token: Token,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.cx.accepts_sends()?;
        let body = Body::Signal {
            parent_id: SEGMENT,
            signal: Signal::Normal(payload),
        };
        let rank = if is_exempt(&self.cx) {
            Rank::Exempt
        } else {
            Rank::Usual
        };
        self.enqueue_sparing(Segment { body, is_urgent }, rank, Some(token), out)
    }

    pub(crate) fn withdraw_segment(&mut self, id: &MessageId, out: &mut Out) {
        self.outbound.remove(id);
        out.touch(self.cx.key);
    }

    /// Returns whether a request that opens streams is kept from eviction. Its job may have started, with only the ACK lost.
    /// Beyond these bounds it is an ordinary request, so that a burst of them meets the caps.
    pub(super) fn exempts_opening(&self) -> bool {
        let config = &self.cx.config;
        config.overflow != OverflowPolicy::Wait
            && self.outbound.exempt() < MAX_EXEMPT.min(config.max_requests / 2)
            && self.outbound.has_memory(&self.cx)
    }

    /// Queues a message without evicting another, whatever the overflow policy is.
    pub(super) fn enqueue_sparing(
        &mut self,
        body: impl Outgoing,
        rank: Rank,
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<MessageId, Refused> {
        self.flush_events(out);
        self.outbound.push(&self.cx, body, rank, token, out)
    }
}

/// Returns whether segments are outside the caps. These policies would drop them without notice.
fn is_exempt(cx: &Context) -> bool {
    cx.config.overflow == OverflowPolicy::Evict || cx.config.is_strict()
}

struct Segment {
    body: Body,
    is_urgent: bool,
}

impl Outgoing for Segment {
    fn message_type(&self) -> MessageType {
        MessageType::Signal
    }

    fn payload(&self) -> Option<&Payload> {
        self.body.payload()
    }

    fn compact<'a>(&'a self, envelope: EnvelopeRef<'a>) -> Option<Compact<'a>> {
        self.body.compact(envelope).filter(|_| !self.is_urgent)
    }

    fn into_body(self) -> Body {
        self.body
    }
}
