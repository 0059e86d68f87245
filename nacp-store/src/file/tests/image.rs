//! The contents of a simulated file.

use std::ops::Range;
use std::sync::Arc;

const CHUNK: usize = 32 << 10;

/// Clones share their unchanged chunks, because the tests copy a file of megabytes at every step.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Image {
    /// Zero beyond `len`.
    chunks: Vec<Arc<Vec<u8>>>,
    len: usize,
}

impl Image {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.chunks
            .resize(len.div_ceil(CHUNK), Arc::new(vec![0; CHUNK]));
        self.zero(len..self.chunks.len() * CHUNK);
        self.len = len;
    }

    pub(super) fn read(&self, at: usize, len: usize) -> Option<Vec<u8>> {
        let end = at.checked_add(len).filter(|end| *end <= self.len)?;
        let mut bytes = Vec::with_capacity(len);
        for (index, part) in split(at..end) {
            bytes.extend_from_slice(&self.chunks[index][part]);
        }
        Some(bytes)
    }

    pub(super) fn write(&mut self, at: usize, mut bytes: &[u8]) {
        let end = at + bytes.len();
        if self.len < end {
            self.set_len(end);
        }
        for (index, part) in split(at..end) {
            let next = bytes.split_off(..part.len()).unwrap();
            Arc::make_mut(&mut self.chunks[index])[part].copy_from_slice(next);
        }
    }

    pub(super) fn zero(&mut self, range: Range<usize>) {
        let zeros = Arc::new(vec![0; CHUNK]);
        for (index, part) in split(range) {
            if part.len() == CHUNK {
                self.chunks[index] = zeros.clone();
            } else {
                Arc::make_mut(&mut self.chunks[index])[part.clone()].copy_from_slice(&zeros[part]);
            }
        }
    }

    /// Copies a range that both images have.
    pub(super) fn revert(&mut self, old: &Self, range: Range<usize>) {
        for (index, part) in split(range) {
            let (new, old) = (&mut self.chunks[index], &old.chunks[index]);
            if !Arc::ptr_eq(new, old) {
                Arc::make_mut(new)[part.clone()].copy_from_slice(&old[part]);
            }
        }
    }
}

/// Returns the index of each chunk in `range`, and the part of it that is covered.
fn split(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>)> {
    (range.start / CHUNK..range.end.div_ceil(CHUNK)).map(move |index| {
        let base = index * CHUNK;
        (
            index,
            range.start.saturating_sub(base)..CHUNK.min(range.end - base),
        )
    })
}
