//! The bytes that have overtaken a lost segment (specification, 17.2.3).

use std::collections::VecDeque;
use std::ops::Range;

use super::api::Violation;

/// A link has at most 256 segments in flight.
const MAX_GAPS: usize = 4096;

#[derive(Debug)]
pub(super) struct Reorder {
    /// The offset of the first missing byte, where `bytes` begins.
    start: u64,
    /// With zeros in the gaps. The credit bounds its length.
    bytes: VecDeque<u8>,
    /// Sorted, with a gap between any two.
    filled: Vec<Range<u64>>,
}

impl Reorder {
    pub(super) const fn new(start: u64) -> Self {
        Self {
            start,
            bytes: VecDeque::new(),
            filled: Vec::new(),
        }
    }

    /// Adds bytes at or after the first missing one, and returns those that are now in order.
    pub(super) fn insert(&mut self, offset: u64, data: &[u8]) -> Result<Vec<u8>, Violation> {
        let at = (offset - self.start) as usize;
        self.bytes.resize(self.bytes.len().max(at + data.len()), 0);
        self.bytes
            .range_mut(at..)
            .zip(data)
            .for_each(|(place, byte)| *place = *byte);

        let mut new = offset..offset + data.len() as u64;
        let first = self.filled.partition_point(|range| range.end < new.start);
        let last = self.filled.partition_point(|range| range.start <= new.end);
        for touched in self.filled.drain(first..last) {
            new = new.start.min(touched.start)..new.end.max(touched.end);
        }
        if new.start == self.start {
            self.start = new.end;
            return Ok(self.bytes.drain(..(new.end - new.start) as usize).collect());
        }
        if self.filled.len() == MAX_GAPS {
            return Err("the data has too many gaps");
        }
        self.filled.insert(first, new);
        Ok(Vec::new())
    }

    /// Returns the offset after the last byte.
    pub(super) fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.filled.is_empty()
    }
}
