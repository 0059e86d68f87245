//! A segment's summary: how many records it has, and which of them are removed.

use std::ops::Range;

use bytes::{Buf as _, BufMut as _};

use super::load::Load;
use super::slots::SLOTS_BYTES;

/// The most records in a segment. Their bits fit in a slot.
pub(super) const MAX_RECORDS: u16 = 32_000;

#[derive(Debug)]
pub(super) struct Marks {
    count: u16,
    /// The offsets of the last record, and of the byte after it.
    last: u32,
    end: u32,
    live_records: u16,
    live_bytes: u32,
    /// A bit for each record. Trailing zeros are left out, so a segment that only waits takes no memory here.
    removed: Vec<u8>,
}

impl Marks {
    pub(super) const fn new() -> Self {
        Self {
            count: 0,
            last: SLOTS_BYTES,
            end: SLOTS_BYTES,
            live_records: 0,
            live_bytes: 0,
            removed: Vec::new(),
        }
    }

    pub(super) fn decode(mut value: &[u8]) -> Option<Self> {
        let mut marks = Self {
            count: value.try_get_u16_le().ok()?,
            last: value.try_get_u32_le().ok()?,
            end: value.try_get_u32_le().ok()?,
            live_records: 0,
            live_bytes: value.try_get_u32_le().ok()?,
            removed: value.to_vec(),
        };
        let removed: u32 = value.iter().map(|byte| byte.count_ones()).sum();
        let beyond = usize::from(marks.count)..value.len() * 8;
        let is_consistent = marks.count <= MAX_RECORDS
            && value.len() <= usize::from(marks.count).div_ceil(8)
            && (SLOTS_BYTES..=marks.end).contains(&marks.last)
            && marks.live_bytes <= marks.end - SLOTS_BYTES
            && !beyond.into_iter().any(|index| marks.is_removed(index));
        is_consistent.then(|| {
            marks.live_records = marks.count - removed as u16;
            marks
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(14 + self.removed.len());
        value.put_u16_le(self.count);
        value.put_u32_le(self.last);
        value.put_u32_le(self.end);
        value.put_u32_le(self.live_bytes);
        value.put_slice(&self.removed);
        value
    }

    pub(super) const fn count(&self) -> u16 {
        self.count
    }

    pub(super) const fn last(&self) -> u32 {
        self.last
    }

    pub(super) const fn end(&self) -> u32 {
        self.end
    }

    pub(super) const fn load(&self) -> Load {
        Load {
            records: self.live_records as u64,
            bytes: self.live_bytes as u64,
        }
    }

    /// Adds a record, and with it any that are missing before it. A read reports those as damaged. `uncounted` is a part of `len`.
    pub(super) const fn push(&mut self, index: u16, offset: u32, len: u32, uncounted: u32) {
        self.live_records += index + 1 - self.count;
        self.live_bytes += offset + len - self.end - uncounted;
        (self.count, self.last, self.end) = (index + 1, offset, offset + len);
    }

    pub(super) fn is_live(&self, index: u16) -> bool {
        index < self.count && !self.is_removed(index.into())
    }

    pub(super) fn first_live(&self, mut indexes: Range<u16>) -> Option<u16> {
        indexes.find(|index| self.is_live(*index))
    }

    /// Removes the records that take `len` bytes together, and returns how many of them were live.
    ///
    /// In a damaged range, `len` can include records that were removed earlier. The bytes are then too low until the segment is empty.
    pub(super) fn remove(&mut self, indexes: Range<u16>, len: u32) -> u16 {
        let before = self.live_records;
        for index in indexes {
            if self.is_live(index) {
                let byte = usize::from(index / 8);
                self.removed.resize(self.removed.len().max(byte + 1), 0);
                self.removed[byte] |= 1 << (index % 8);
                self.live_records -= 1;
            }
        }
        if self.live_records == 0 {
            self.live_bytes = 0;
        } else if self.live_records < before {
            self.live_bytes = self.live_bytes.saturating_sub(len);
        }
        before - self.live_records
    }

    fn is_removed(&self, index: usize) -> bool {
        let byte = self.removed.get(index / 8);
        byte.is_some_and(|byte| byte & (1 << (index % 8)) != 0)
    }
}
