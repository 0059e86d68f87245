//! This app's ends of one job's streams, which share their segments (specification, 17.2).

use std::task::Poll;

use nacp_proto::Payload;

use super::api::{StreamFailure, Violation, Written};
use super::budget::{Budget, MIN_WINDOW};
use super::flight::MAX_SEGMENT;
use super::holdings::Footprint;
use super::items::{Item, Items};
use super::receiver::{LargeItem, Receiver};
use super::segment::{End, Header, Side};
use super::sender::{Sender, Span};

pub(super) type Verdict = Result<(), StreamFailure>;

#[derive(Debug)]
pub(super) struct Pair {
    side: Side,
    id: u64,
    sender: Sender,
    /// Set once nothing more is sent, to the result of closing the stream.
    sent: Option<Verdict>,
    /// Whether all data was acknowledged after the stream had its end. It outlasts the sender.
    is_delivered: bool,
    receiver: Receiver,
    /// Set once nothing more is received, to what follows the buffered items.
    received: Option<Verdict>,
    /// Whether the other side is known to have the pair.
    is_open: bool,
    /// Whether it has sent or acknowledged a segment.
    is_confirmed: bool,
    /// Whether the handler has begun, as far as the caller knows. A worker reports it in each segment.
    has_started: bool,
    stops: bool,
    cancels: bool,
    /// Whether the credit or a flag must be sent, even without data.
    is_header_due: bool,
    is_urgent: bool,
    in_flight: u16,
    max_unsent: u64,
    max_item: u64,
}

impl Pair {
    pub(super) fn new(side: Side, id: u64, credit: u64, window: u64) -> Self {
        let mut sender = Sender::default();
        sender.handle_credit(credit);
        Self {
            side,
            id,
            sender,
            sent: None,
            is_delivered: false,
            receiver: Receiver::new(window),
            received: None,
            is_open: side == Side::Worker,
            is_confirmed: false,
            has_started: side == Side::Worker,
            stops: false,
            cancels: false,
            is_header_due: side == Side::Worker,
            is_urgent: false,
            in_flight: 0,
            max_unsent: MIN_WINDOW,
            max_item: u32::MAX.into(),
        }
    }

    pub(super) const fn id(&self) -> (Side, u64) {
        (self.side, self.id)
    }

    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Returns whether the other side can be reached, but may have received no segment yet.
    pub(super) const fn is_unconfirmed(&self) -> bool {
        self.is_open && !self.is_confirmed
    }

    pub(super) const fn sender(&self) -> &Sender {
        &self.sender
    }

    pub(super) const fn is_delivered(&self) -> bool {
        self.is_delivered
    }

    pub(super) const fn has_started(&self) -> bool {
        self.has_started
    }

    pub(super) const fn set_started(&mut self, has_started: bool) {
        self.is_header_due |= self.has_started != has_started;
        self.has_started = has_started;
    }

    // ---- segments

    pub(super) fn handle_segment(
        &mut self,
        header: &Header,
        data: &[u8],
        max_item: u64,
    ) -> Result<(), Violation> {
        (self.is_open, self.is_confirmed) = (true, true);
        self.has_started |=
            header.from == Side::Worker && (!header.is_starting || !data.is_empty());
        self.sender.handle_credit(header.credit);
        if header.stops {
            self.handle_stop();
        }
        if self.received.is_none() {
            self.receiver.handle(header, data, max_item)?;
            match self.receiver.end() {
                Some(End::Complete) => self.end_receiving(Ok(())),
                Some(End::Reset) => self.end_receiving(Err(StreamFailure::Reset)),
                None => {}
            }
        }
        Ok(())
    }

    pub(super) fn has_segment(&self) -> bool {
        self.is_open && (self.is_header_due || self.sender.has_span())
    }

    /// Returns the next segment, its span of at most `max` bytes, and whether its ACK is awaited.
    pub(super) fn next_segment(&mut self, max: usize) -> (Payload, Span, bool) {
        let span = self.sender.next_span(max);
        let header = Header {
            from: self.side,
            end: span.end,
            stops: self.stops,
            cancels: self.cancels,
            is_starting: self.side == Side::Worker && !self.has_started,
            is_blocked: self.sender.is_blocked_after(&span),
            id: self.id,
            credit: self.receiver.credit(),
            offset: span.offset,
        };
        self.is_header_due = false;
        self.in_flight += 1;
        let payload = Payload::prefixed_byte_string(&header.to_bytes(), span.data.clone());
        (payload, span, self.is_urgent || header.end.is_some())
    }

    pub(super) fn handle_acknowledged(&mut self, span: &Span) {
        self.is_confirmed = true;
        self.in_flight -= 1;
        if self.sent.is_none() {
            self.sender.handle_acknowledged(span);
            self.is_delivered = self.sender.end().is_some() && self.sender.is_flushed();
        }
        if self.sender.is_complete() {
            self.sent.get_or_insert(Ok(()));
        }
    }

    pub(super) fn handle_lost(&mut self, span: Span) {
        self.in_flight -= 1;
        self.is_header_due = true;
        if self.sent.is_none() {
            self.sender.handle_lost(span);
        }
    }

    /// Returns whether the other side has everything that it needs from this one.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight == 0 && !self.has_segment()
    }

    /// Has the outstanding ACKs sent without their delay.
    pub(super) const fn hurry(&mut self) {
        self.is_urgent = true;
        self.is_header_due |= !self.sender.is_flushed() || self.is_unconfirmed();
    }

    pub(super) const fn send_stop(&mut self) {
        (self.stops, self.is_header_due) = (true, true);
    }

    pub(super) const fn send_cancel(&mut self) {
        (self.cancels, self.is_header_due) = (true, true);
    }

    /// Sends no more segments, unless the other side sends one.
    pub(super) const fn disconnect(&mut self) {
        self.is_open = false;
    }

    // ---- writing

    /// Returns the result of closing the stream, once nothing more is sent.
    pub(super) const fn sent(&self) -> Option<&Verdict> {
        self.sent.as_ref()
    }

    #[inline]
    pub(super) fn check_writable(&self) -> Verdict {
        match &self.sent {
            None if self.sender.end().is_none() => Ok(()),
            Some(Err(failure)) => Err(failure.clone()),
            None | Some(Ok(())) => Err(StreamFailure::Closed),
        }
    }

    pub(super) const fn has_room(&self) -> bool {
        self.sender.has_credit() && self.sender.unsent() < self.max_unsent
    }

    #[inline]
    pub(super) fn write(&mut self, item: Item<'_>) -> Result<Written, StreamFailure> {
        let (bytes, limit, before) = (item.len() as u64, self.max_item, self.sender.unsent());
        if bytes > limit {
            return Err(StreamFailure::TooLarge { bytes, limit });
        }
        self.sender.push(item);
        // Somewhat early, or the last item would need a segment of its own.
        let full = MAX_SEGMENT / 8 * 7;
        Ok(Written {
            is_writable: self.has_room(),
            fills_segment: before < full && self.sender.unsent() >= full,
        })
    }

    pub(super) fn finish(&mut self, end: End) {
        if self.sent.is_none() {
            self.sender.finish(end);
        }
    }

    /// A reader may leave after the last item without waiting for the end, so closing fails only if something is unsent.
    pub(super) fn handle_stop(&mut self) {
        let is_sent = self.sender.unsent() == 0 && self.sender.end() != Some(End::Reset);
        self.end_sending(is_sent.then_some(()).ok_or(StreamFailure::Closed));
    }

    /// Discards what is unsent. The first verdict counts.
    pub(super) fn end_sending(&mut self, verdict: Verdict) {
        self.sent.get_or_insert(verdict);
        self.sender = Sender::default();
    }

    // ---- reading

    pub(super) fn read(
        &mut self,
        budget: impl Fn() -> Budget,
    ) -> Poll<Result<Option<Items>, StreamFailure>> {
        let items = self.receiver.take();
        match &self.received {
            Some(verdict) if items.is_none() => return Poll::Ready(verdict.clone().map(|()| None)),
            Some(_) => {}
            None if items.is_some() => self.is_header_due |= self.receiver.grant_window(budget),
            None => {}
        }
        items.map_or(Poll::Pending, |items| Poll::Ready(Ok(Some(items))))
    }

    /// Widens the window of a reader that has found no item, if the other side waits too. Returns the new window.
    pub(super) fn widen(&mut self, budget: impl FnOnce() -> Budget) -> Option<u64> {
        let window = self.receiver.widen(budget);
        self.is_header_due |= window.is_some();
        window
    }

    /// Returns the size of the next item, if that now becomes the [`large_item`](Self::large_item).
    pub(super) fn request_item(&mut self) -> Option<u64> {
        (self.received.is_none() && self.receiver.needs_credit())
            .then(|| self.receiver.request_item())
    }

    pub(super) fn large_item(&self) -> Option<LargeItem> {
        self.receiver.large_item()
    }

    pub(super) const fn grant(&mut self, bytes: u64) {
        self.receiver.grant(bytes);
        self.is_header_due = true;
    }

    /// Returns what follows the buffered items, once nothing more is received.
    pub(super) const fn received(&self) -> Option<&Verdict> {
        self.received.as_ref()
    }

    pub(super) fn is_readable(&self) -> bool {
        self.receiver.has_items() || self.received.is_some()
    }

    /// Returns whether a reader that found no item now might cause a grant.
    pub(super) fn needs_credit(&self) -> bool {
        self.received.is_none()
            && (self.receiver.needs_credit() || self.receiver.is_sender_blocked())
    }

    /// The first verdict counts. A success fails if data is missing.
    pub(super) fn end_receiving(&mut self, verdict: Verdict) {
        let whole = self
            .receiver
            .check_whole()
            .map_err(StreamFailure::Violation);
        self.received.get_or_insert_with(|| verdict.and(whole));
        self.receiver.close();
    }

    /// Discards the unread items. Returns whether the other side may still be sending.
    pub(super) fn discard_received(&mut self) -> bool {
        self.receiver = Receiver::default();
        self.received.replace(Err(StreamFailure::Closed)).is_none()
    }

    /// Discards what follows a bad item, even if that includes the end.
    pub(super) fn reject_received(&mut self, violation: Violation) {
        self.receiver = Receiver::default();
        self.received = Some(Err(StreamFailure::Violation(violation)));
    }

    /// Ends both streams. The items that have arrived can still be read.
    pub(super) fn fail(&mut self, failure: StreamFailure) {
        self.end_sending(Err(failure.clone()));
        self.end_receiving(Err(failure));
    }

    // ---- memory

    pub(super) fn set_limits(&mut self, max_unsent: u64, max_item: Option<u64>) {
        self.max_unsent = max_unsent;
        self.max_item = self.max_item.min(max_item.unwrap_or(u64::MAX));
    }

    pub(super) fn footprint(&self) -> Footprint {
        // The last item may exceed the buffer. The application would otherwise be holding it.
        let allocated = self.sender.allocated();
        let excess = allocated
            .saturating_sub(self.max_unsent)
            .min(self.sender.last_item());
        Footprint {
            buffered: self.receiver.buffered(),
            unused_credit: self.receiver.unused_credit(),
            is_within_large_item: self.large_item().is_some(),
            unsent: allocated - excess + self.sender.lost_bytes(),
            hoard: match self.side {
                Side::Worker => self.receiver.handed_over() + excess,
                Side::Caller => 0,
            },
        }
    }
}
