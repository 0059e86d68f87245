//! Finds the items in the bytes of a stream.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};
use nacp_proto::{Draft, Payload};
use serde::de::DeserializeOwned;

use super::api::{StreamFailure, Violation};

/// The bytes of the length before each item.
pub(super) const PREFIX: usize = 4;
/// Small segments are joined up to this size, so that their bookkeeping takes little memory.
const JOINED: usize = 16 << 10;

/// Consecutive items of a stream, from [`Endpoint::poll_items`](crate::Endpoint::poll_items). They share one buffer, which is not charged
/// to the link.
#[derive(Debug, Default)]
pub struct Items(Bytes);

impl Items {
    /// An item of this many bytes is queued without a copy.
    #[doc(hidden)]
    pub const SHARED: usize = 8 << 10;

    /// Takes the next item if it is a `T`, and neither a byte string nor tagged. That is faster than decoding its payload.
    #[inline]
    pub fn next_value<T: DeserializeOwned>(&mut self) -> Option<T> {
        let item = self.peek()?;
        if matches!(item, [0x40..0x60 | 0xc0..0xe0, ..]) {
            return None;
        }
        let (value, len) = (Payload::try_decode(item)?, PREFIX + item.len());
        self.0.advance(len);
        if self.0.is_empty() {
            // This frees the buffer.
            self.0 = Bytes::new();
        }
        Some(value)
    }

    #[inline]
    fn peek(&self) -> Option<&[u8]> {
        self.0.get(PREFIX..PREFIX + item_len(&self.0)? as usize)
    }

    /// Takes the next item if it is a plain byte string, and returns its contents. That is faster than decoding it.
    #[inline]
    pub fn next_bytes(&mut self) -> Option<Bytes> {
        let item = self.peek()?;
        let (head, len) = match *item {
            [head @ 0x40..=0x57, ..] => (1, usize::from(head - 0x40)),
            [0x58, a, ..] => (2, a.into()),
            [0x59, a, b, ..] => (3, u16::from_be_bytes([a, b]).into()),
            [0x5a, a, b, c, d, ..] => (5, u32::from_be_bytes([a, b, c, d]) as usize),
            _ => return None,
        };
        (len == item.len() - head).then(|| {
            self.0.advance(PREFIX + head);
            self.split(len)
        })
    }

    /// The last item takes the buffer with it.
    #[inline]
    fn split(&mut self, len: usize) -> Bytes {
        if len < self.0.len() {
            self.0.split_to(len)
        } else {
            std::mem::take(&mut self.0)
        }
    }

    /// Returns whether all have been taken.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) const fn len(&self) -> usize {
        self.0.len()
    }
}

impl Iterator for Items {
    type Item = Result<Payload, StreamFailure>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let len = self.0.try_get_u32().ok()? as usize;
        let item = self.split(len);
        Some(
            Payload::from_received(item)
                .map_err(|_| StreamFailure::Violation("an item is not one CBOR value")),
        )
    }
}

/// An item to be sent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Item<'a> {
    Encoded(&'a Payload),
    /// It is always copied.
    Draft(&'a Draft),
    /// The contents of a byte string.
    Bytes(&'a Bytes),
}

impl Item<'_> {
    /// Returns the bytes of CBOR.
    #[inline]
    pub(super) fn len(self) -> usize {
        match self {
            Self::Encoded(payload) => payload.len(),
            Self::Draft(draft) => draft.as_cbor().len(),
            Self::Bytes(bytes) => byte_string_head(bytes.len()).1 + bytes.len(),
        }
    }

    pub(super) fn to_payload(self) -> Payload {
        match self {
            Self::Encoded(payload) => payload.clone(),
            Self::Draft(draft) => draft.to_payload(),
            Self::Bytes(bytes) => Payload::byte_string(bytes.clone()),
        }
    }
}

/// Returns the CBOR head for less than 4 GiB, and its length.
#[inline]
pub(super) const fn byte_string_head(len: usize) -> ([u8; 5], usize) {
    let [a, b, c, d] = (len as u32).to_be_bytes();
    match len {
        0..24 => ([0x40 + d, 0, 0, 0, 0], 1),
        24..0x100 => ([0x58, d, 0, 0, 0], 2),
        0x100..0x1_0000 => ([0x59, c, d, 0, 0], 3),
        _ => ([0x5a, a, b, c, d], 5),
    }
}

/// It copies the bytes, because a slice would keep a whole read buffer alive and charged.
#[derive(Debug, Default)]
pub(super) struct Assembler {
    /// Each holds whole items.
    complete: VecDeque<Vec<u8>>,
    partial: Vec<u8>,
}

impl Assembler {
    /// Appends the next bytes. It may allocate for `expected` more.
    pub(super) fn push(
        &mut self,
        mut data: &[u8],
        expected: u64,
        max_item: u64,
    ) -> Result<(), Violation> {
        while !data.is_empty() {
            if self.partial.is_empty() {
                data = self.push_whole(data, max_item);
            }
            if data.is_empty() {
                break;
            }
            let missing = self.missing();
            let (head, rest) = data.split_at(missing.min(data.len() as u64) as usize);
            if head.len() as u64 > self.spare() {
                // The fraction keeps the copying linear when the credit comes in small steps.
                let ahead = expected.max(self.partial.len() as u64 / 16);
                self.partial
                    .reserve_exact(missing.min(head.len() as u64 + ahead) as usize);
            }
            self.partial.extend_from_slice(head);
            data = rest;
            if item_len(&self.partial).is_some_and(|len| len > max_item) {
                return Err("an item exceeds the size limit");
            }
            if self.missing() == 0 {
                let item = std::mem::take(&mut self.partial);
                if !self.join(&item) {
                    self.complete.push_back(item);
                }
            }
        }
        Ok(())
    }

    /// Takes the whole items at the start of `data`, and returns the rest.
    fn push_whole<'a>(&mut self, data: &'a [u8], max_item: u64) -> &'a [u8] {
        let mut rest = data;
        while let Some(len) = item_len(rest).filter(|len| *len <= max_item)
            && let Some(after) = rest[PREFIX..].get(len as usize..)
        {
            rest = after;
        }
        let whole = &data[..data.len() - rest.len()];
        if !whole.is_empty() && !self.join(whole) {
            self.complete.push_back(whole.to_vec());
        }
        rest
    }

    fn join(&mut self, items: &[u8]) -> bool {
        self.complete
            .back_mut()
            .is_some_and(|last| join(last, items))
    }

    /// Returns the bytes that are allocated for the next item, and not yet filled.
    pub(super) const fn spare(&self) -> u64 {
        (self.partial.capacity() - self.partial.len()) as u64
    }

    /// Frees the incomplete item, and returns its bytes so far.
    pub(super) fn discard_partial(&mut self) -> u64 {
        std::mem::take(&mut self.partial).len() as u64
    }

    /// Returns the bytes that the next item lacks, as far as that is known.
    pub(super) fn missing(&self) -> u64 {
        PREFIX as u64 + item_len(&self.partial).unwrap_or(0) - self.partial.len() as u64
    }

    pub(super) const fn is_within_item(&self) -> bool {
        !self.partial.is_empty()
    }

    pub(super) fn has_items(&self) -> bool {
        !self.complete.is_empty()
    }

    pub(super) fn pop(&mut self) -> Option<Items> {
        self.complete.pop_front().map(|items| Items(items.into()))
    }
}

/// Appends to a small buffer. It leaves no spare capacity, which would not be charged.
pub(super) fn join(buffer: &mut Vec<u8>, data: &[u8]) -> bool {
    let fits = buffer.len() + data.len() <= JOINED;
    if fits {
        buffer.reserve_exact(data.len());
        buffer.extend_from_slice(data);
    }
    fits
}

#[inline]
fn item_len(bytes: &[u8]) -> Option<u64> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(cbor: &[u8]) -> Items {
        Items([&(cbor.len() as u32).to_be_bytes(), cbor].concat().into())
    }

    #[test]
    fn byte_strings_have_the_encoding_of_payloads() {
        for len in [0, 23, 24, 255, 256, 65_535, 65_536] {
            let (bytes, (head, head_len)) = (vec![7; len], byte_string_head(len));
            let cbor = [&head[..head_len], &bytes].concat();
            assert!(
                cbor == Payload::byte_string(bytes.clone()).as_cbor(),
                "{len}"
            );
            assert!(items(&cbor).next_bytes() == Some(bytes.into()), "{len}");
        }
    }

    #[test]
    fn anything_but_a_whole_byte_string_is_left_to_the_decoder() {
        for cbor in [
            &[][..],
            &[0x41],
            &[0x40, 0],
            &[0x59, 0],
            &[0x61, b'a'],
            &[0x5a, 255, 255, 255, 255],
        ] {
            let mut items = items(cbor);
            assert_eq!((items.next_bytes(), items.count()), (None, 1), "{cbor:?}");
        }
    }
}
