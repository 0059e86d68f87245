//! Positions in a queue.

use std::ops::Range;

use super::names::Key;

/// A position in a queue. Places are in the order of the appends, and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(super) segment: Key,
    pub(super) index: u16,
    /// 0 if it is unknown. A read then searches the segment from its start.
    pub(super) offset: u32,
}

/// The places from one up to, and without, another.
pub(crate) type Span = Range<Place>;

impl Place {
    pub(crate) const FIRST: Self = Self::new(Key { number: 0, salt: 0 }, 0, 0);

    pub(super) const fn new(segment: Key, index: u16, offset: u32) -> Self {
        Self {
            segment,
            index,
            offset,
        }
    }

    pub(crate) fn shares_segment_with(self, other: Self) -> bool {
        self.segment == other.segment
    }

    /// Returns the span of only this record.
    pub(crate) const fn alone(self) -> Span {
        self..Self::new(self.segment, self.index + 1, 0)
    }
}
