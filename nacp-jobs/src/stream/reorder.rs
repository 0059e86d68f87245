//! The bytes that have overtaken a lost segment (specification, 17.2.3). A gap takes no memory.

use std::collections::BTreeMap;

use super::api::Violation;
use super::items::join;

/// A link has at most 256 segments in flight.
const MAX_GAPS: usize = 4096;
/// The approximate bytes of a piece's place in the map and of its allocation, and those of the map itself.
const PIECE_COST: u64 = 96;
const ROOT_COST: u64 = 384;

#[derive(Debug, Default)]
pub(super) struct Reorder {
    /// By their offsets. They may touch, but do not overlap.
    pieces: BTreeMap<u64, Vec<u8>>,
    /// The number of pieces that do not touch the one before.
    gaps: usize,
    bytes: u64,
}

impl Reorder {
    /// Adds the bytes that it does not have yet.
    pub(super) fn insert(&mut self, offset: u64, data: &[u8]) {
        let (mut at, end) = (offset, offset + data.len() as u64);
        while at < end {
            let covered = self.pieces.range(..=at).next_back().map_or(0, end_of);
            if covered > at {
                at = covered;
                continue;
            }
            let next = self.pieces.range(at..end).next().map_or(end, |it| *it.0);
            self.add(at, &data[(at - offset) as usize..(next - offset) as usize]);
            at = next;
        }
    }

    /// Joins small pieces on both sides, so that no order of arrival makes many.
    fn add(&mut self, offset: u64, data: &[u8]) {
        let end = offset + data.len() as u64;
        let mut next = self.pieces.remove(&end);
        let before = self.pieces.range_mut(..=offset).next_back();
        let before = before.filter(|(start, piece)| end_of((start, piece)) == offset);
        self.gaps = self.gaps + usize::from(before.is_none()) - usize::from(next.is_some());
        self.bytes += data.len() as u64;
        let mut new = data.to_vec();
        next.take_if(|next| join(&mut new, next));
        if !before.is_some_and(|(_, piece)| join(piece, &new)) {
            self.pieces.insert(offset, new);
        }
        self.pieces.extend(next.map(|next| (end, next)));
    }

    /// Takes the first piece, if it begins at this offset.
    pub(super) fn pop(&mut self, offset: u64) -> Option<Vec<u8>> {
        self.pieces
            .first_key_value()
            .filter(|(first, _)| **first == offset)?;
        let (_, piece) = self.pieces.pop_first()?;
        self.gaps -= usize::from(!self.pieces.contains_key(&(offset + piece.len() as u64)));
        self.bytes -= piece.len() as u64;
        Some(piece)
    }

    pub(super) const fn check_gaps(&self) -> Result<(), Violation> {
        if self.gaps > MAX_GAPS {
            return Err("the data has too many gaps");
        }
        Ok(())
    }

    /// Returns the offset after the last byte.
    pub(super) fn end(&self) -> u64 {
        self.pieces.last_key_value().map_or(0, end_of)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    pub(super) fn allocated(&self) -> u64 {
        ROOT_COST + self.bytes + self.pieces.len() as u64 * PIECE_COST
    }
}

const fn end_of((offset, piece): (&u64, &Vec<u8>)) -> u64 {
    *offset + piece.len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_bytes_in_any_order_become_one_piece() {
        let bytes = Vec::from_iter(0..103);
        for (stride, len) in (1..101).flat_map(|stride| [(stride, 1), (stride, 3)]) {
            let mut reorder = Reorder::default();
            for at in (0..101).map(|n| n * stride % 101) {
                reorder.insert(at as u64, &bytes[at..at + len]);
            }
            assert_eq!(reorder.gaps, 1);
            assert_eq!(reorder.pop(0).as_deref(), Some(&bytes[..100 + len]));
            assert_eq!((reorder.gaps, reorder.allocated()), (0, ROOT_COST));
        }
    }
}
