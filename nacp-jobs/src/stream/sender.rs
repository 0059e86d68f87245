//! The sending end of a stream: what is unsent or lost, and the credit for it (specification, 17.2.2 and 17.3).

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf as _, Bytes};
use nacp_proto::Payload;

use super::items::PREFIX;
use super::segment::End;

/// An item of this size is queued without a copy.
const SHARED: usize = 8 << 10;
/// The CBOR head of a byte string whose length has four bytes.
const BYTE_STRING: u8 = 0x5a;

#[derive(Debug, Default)]
pub(super) struct Sender {
    /// The bytes from `sent` to `written` are these, and then `tail`.
    unsent: VecDeque<Bytes>,
    tail: Vec<u8>,
    /// The data of undelivered segments, by its offset.
    lost: BTreeMap<u64, Bytes>,
    sent: u64,
    written: u64,
    credit: u64,
    /// A count, since ACKs can leave gaps.
    acknowledged: u64,
    end: Option<(End, Delivery)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delivery {
    Due,
    Sent,
    Acknowledged,
}

/// The part of a stream that one segment carries.
#[derive(Debug)]
pub(super) struct Span {
    pub(super) offset: u64,
    pub(super) data: Bytes,
    pub(super) end: Option<End>,
}

impl Sender {
    /// Appends an item of less than 4 GiB.
    #[inline]
    pub(super) fn push(&mut self, item: &Payload) {
        if item.len() >= SHARED {
            return self.push_shared(item);
        }
        self.tail.reserve(PREFIX + item.len());
        self.begin_item(item.len());
        self.tail.extend_from_slice(item.as_cbor());
    }

    fn push_shared(&mut self, item: &Payload) {
        self.begin_item(item.len());
        // The CBOR of a long byte string is contiguous only after a copy.
        let bytes = item
            .as_byte_string()
            .filter(|bytes| bytes.len() + 5 == item.len());
        if let Some(bytes) = &bytes {
            self.tail.push(BYTE_STRING);
            self.tail.extend((bytes.len() as u32).to_be_bytes());
        }
        self.unsent.push_back(std::mem::take(&mut self.tail).into());
        self.unsent
            .push_back(bytes.unwrap_or_else(|| item.clone().into_bytes()));
    }

    fn begin_item(&mut self, len: usize) {
        self.tail.extend_from_slice(&(len as u32).to_be_bytes());
        self.written += PREFIX as u64 + len as u64;
    }

    /// Ends the stream after what has been written. The first end counts.
    pub(super) fn finish(&mut self, end: End) {
        self.end.get_or_insert((end, Delivery::Due));
    }

    pub(super) fn handle_credit(&mut self, credit: u64) {
        self.credit = self.credit.max(credit);
    }

    /// Appends at most `max` bytes of the next span to a segment. Returns their offset, and the end if it follows them.
    pub(super) fn fill(&mut self, segment: &mut Vec<u8>, max: usize) -> (u64, Option<End>) {
        if let Some((offset, mut data)) = self.lost.pop_first() {
            segment.extend_from_slice(&data.split_to(max.min(data.len())));
            if !data.is_empty() {
                self.lost.insert(offset + max as u64, data);
            }
            return (offset, None);
        }
        let (offset, len) = (self.sent, self.sendable().min(max as u64));
        self.sent += len;
        self.move_unsent(segment, len as usize);
        let end = self.due_end();
        self.set_delivery(end, Delivery::Sent);
        (offset, end)
    }

    fn move_unsent(&mut self, segment: &mut Vec<u8>, mut len: usize) {
        while len > 0 {
            let mut bytes = self
                .unsent
                .pop_front()
                .unwrap_or_else(|| std::mem::take(&mut self.tail).into());
            let taken = len.min(bytes.len());
            segment.extend_from_slice(&bytes[..taken]);
            len -= taken;
            bytes.advance(taken);
            if !bytes.is_empty() {
                self.unsent.push_front(bytes);
            }
        }
    }

    pub(super) fn handle_acknowledged(&mut self, span: &Span) {
        self.acknowledged += span.data.len() as u64;
        self.set_delivery(span.end, Delivery::Acknowledged);
    }

    pub(super) fn handle_lost(&mut self, span: Span) {
        self.set_delivery(span.end, Delivery::Due);
        if !span.data.is_empty() {
            self.lost.insert(span.offset, span.data);
        }
    }

    fn set_delivery(&mut self, end: Option<End>, delivery: Delivery) {
        self.end = end.map(|end| (end, delivery)).or(self.end);
    }

    fn due_end(&self) -> Option<End> {
        let (end, delivery) = self.end?;
        (delivery == Delivery::Due && self.unsent() == 0).then_some(end)
    }

    /// Returns the unsent bytes that have credit.
    pub(super) fn sendable(&self) -> u64 {
        self.written.min(self.credit) - self.sent
    }

    pub(super) fn has_span(&self) -> bool {
        self.sendable() > 0 || !self.lost.is_empty() || self.due_end().is_some()
    }

    pub(super) const fn unsent(&self) -> u64 {
        self.written - self.sent
    }

    pub(super) const fn has_credit(&self) -> bool {
        self.written < self.credit
    }

    pub(super) fn end(&self) -> Option<End> {
        Some(self.end?.0)
    }

    pub(super) const fn is_flushed(&self) -> bool {
        self.acknowledged == self.written
    }

    /// Returns whether only more credit would get anything further delivered.
    pub(super) const fn is_blocked(&self) -> bool {
        self.acknowledged == self.credit
    }

    /// Returns whether the receiver has the whole stream, with its end.
    pub(super) fn is_complete(&self) -> bool {
        self.is_flushed() && self.end == Some((End::Complete, Delivery::Acknowledged))
    }
}
