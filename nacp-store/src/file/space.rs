//! Finds the parts of a file that hold no data.

use std::ops::Range;

use super::header::PAGE_SIZE;

/// The pages that a commit refers to, one bit each.
#[derive(Debug, Default)]
pub(super) struct UsedPages(Vec<u64>);

impl UsedPages {
    pub(super) fn insert(&mut self, bytes: Range<u64>) {
        for page in bytes.start / PAGE_SIZE..bytes.end.div_ceil(PAGE_SIZE) {
            let word = (page / 64) as usize;
            self.0.resize(self.0.len().max(word + 1), 0);
            self.0[word] |= 1 << (page % 64);
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        let pages = self.0.iter().map(|word| u64::from(word.count_ones()));
        pages.sum::<u64>() * PAGE_SIZE
    }

    /// Returns the byte ranges of the other pages that follow the header in a file of `len` bytes.
    pub(super) fn gaps(&self, len: u64) -> impl Iterator<Item = Range<u64>> {
        let mut pages = 1..len / PAGE_SIZE;
        std::iter::from_fn(move || {
            let start = pages.find(|page| !self.contains(*page))?;
            let end = pages.find(|page| self.contains(*page));
            Some(start * PAGE_SIZE..end.map_or(len, |end| end * PAGE_SIZE))
        })
    }

    fn contains(&self, page: u64) -> bool {
        let word = self.0.get((page / 64) as usize);
        word.is_some_and(|word| word & (1 << (page % 64)) != 0)
    }
}
