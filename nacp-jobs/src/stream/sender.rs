//! The sending end of a stream: what is unsent or lost, and the credit for it (specification, 17.2.2 and 17.3).

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::items::{Item, Items, PREFIX, byte_string_head};
use super::segment::End;

#[derive(Debug, Default)]
pub(super) struct Sender {
    /// The bytes from `sent` to `written` are these, and then `tail`.
    unsent: VecDeque<Bytes>,
    tail: Vec<u8>,
    /// `None` until a segment is lost, which most streams never see.
    lost: Option<Box<Lost>>,
    sent: u64,
    written: u64,
    /// The bytes of the last item.
    last_item: u64,
    /// The end and the capacity of the last `tail` that was sent from. Any unsent byte keeps all of it allocated.
    last_tail: (u64, u64),
    credit: u64,
    /// A count, since ACKs can leave gaps.
    acknowledged: u64,
    end: Option<(End, Delivery)>,
}

/// The data of undelivered segments.
#[derive(Debug, Default)]
struct Lost {
    by_offset: BTreeMap<u64, Bytes>,
    bytes: u64,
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
    pub(super) fn push(&mut self, item: Item<'_>) {
        let len = item.len();
        self.last_item = PREFIX as u64 + len as u64;
        self.written += self.last_item;
        if len < Items::SHARED {
            self.tail.reserve(PREFIX + len);
        }
        self.tail.extend_from_slice(&(len as u32).to_be_bytes());
        match item {
            Item::Encoded(payload) if len < Items::SHARED => {
                self.tail.extend_from_slice(payload.as_cbor())
            }
            Item::Encoded(payload) => self.share(payload.clone().into_bytes()),
            Item::Draft(draft) => self.tail.extend_from_slice(draft.as_cbor()),
            Item::Bytes(bytes) => {
                let (head, head_len) = byte_string_head(bytes.len());
                self.tail.extend_from_slice(&head[..head_len]);
                if len < Items::SHARED {
                    self.tail.extend_from_slice(bytes)
                } else {
                    self.share(bytes.clone())
                }
            }
        }
    }

    fn share(&mut self, bytes: Bytes) {
        // Spare capacity would not be charged from here on. A little is not worth a call to the allocator.
        self.tail.shrink_to(64);
        self.unsent
            .extend([std::mem::take(&mut self.tail).into(), bytes]);
    }

    /// Ends the stream after what has been written. The first end counts.
    pub(super) fn finish(&mut self, end: End) {
        self.end.get_or_insert((end, Delivery::Due));
    }

    pub(super) fn handle_credit(&mut self, credit: u64) {
        self.credit = self.credit.max(credit);
    }

    /// Takes the next span, of at most `max` bytes.
    pub(super) fn next_span(&mut self, max: usize) -> Span {
        if let Some(lost) = &mut self.lost
            && let Some((offset, mut data)) = lost.by_offset.pop_first()
        {
            if data.len() > max {
                let rest = data.split_off(max);
                lost.by_offset.insert(offset + max as u64, rest);
            }
            lost.bytes -= data.len() as u64;
            return Span {
                offset,
                data,
                end: None,
            };
        }
        let (offset, len) = (self.sent, self.sendable().min(max as u64));
        self.sent += len;
        let (data, end) = (self.take_unsent(len as usize), self.due_end());
        self.set_delivery(end, Delivery::Sent);
        Span { offset, data, end }
    }

    /// Copies only if the bytes are in several pieces.
    fn take_unsent(&mut self, len: usize) -> Bytes {
        let mut joined = Vec::new();
        while joined.len() < len {
            let mut piece = self.unsent.pop_front().unwrap_or_else(|| {
                self.last_tail = (self.written, self.tail.capacity() as u64);
                std::mem::take(&mut self.tail).into()
            });
            if piece.len() > len - joined.len() {
                self.unsent.push_front(piece.split_off(len - joined.len()));
            }
            if piece.len() == len {
                return piece;
            }
            joined.reserve_exact(len - joined.len());
            joined.extend_from_slice(&piece);
        }
        joined.into()
    }

    pub(super) fn handle_acknowledged(&mut self, span: &Span) {
        self.acknowledged += span.data.len() as u64;
        self.set_delivery(span.end, Delivery::Acknowledged);
    }

    pub(super) fn handle_lost(&mut self, span: Span) {
        self.set_delivery(span.end, Delivery::Due);
        if !span.data.is_empty() {
            let lost = self.lost.get_or_insert_default();
            lost.bytes += span.data.len() as u64;
            lost.by_offset.insert(span.offset, span.data);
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

    /// Returns whether nothing can follow a span without more credit.
    pub(super) fn is_blocked_after(&self, span: &Span) -> bool {
        !span.data.is_empty() && span.offset + span.data.len() as u64 == self.credit
    }

    pub(super) fn has_span(&self) -> bool {
        self.sendable() > 0 || self.lost_bytes() > 0 || self.due_end().is_some()
    }

    pub(super) const fn unsent(&self) -> u64 {
        self.written - self.sent
    }

    /// Returns the bytes that the unsent ones keep allocated.
    pub(super) const fn allocated(&self) -> u64 {
        let (end, capacity) = self.last_tail;
        let pinned = if self.sent < end {
            capacity - (end - self.sent)
        } else {
            0
        };
        self.unsent() + pinned + (self.tail.capacity() - self.tail.len()) as u64
    }

    pub(super) fn lost_bytes(&self) -> u64 {
        self.lost.as_ref().map_or(0, |lost| lost.bytes)
    }

    pub(super) const fn last_item(&self) -> u64 {
        self.last_item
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
