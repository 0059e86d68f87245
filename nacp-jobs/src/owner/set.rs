//! An ordered set of jobs.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::ids::JobId;

const BITS: u64 = u64::BITS as u64;

/// A job's number, which sorts after anything else in the value.
pub trait Numbered: Copy + Ord {
    fn number(&mut self) -> &mut u64;
}

impl Numbered for JobId {
    fn number(&mut self) -> &mut u64 {
        &mut self.0
    }
}

impl<K: Copy + Ord> Numbered for (K, JobId) {
    fn number(&mut self) -> &mut u64 {
        self.1.number()
    }
}

/// Job numbers are dense, so with one bit for each, a million of them stay in the processor's cache.
#[derive(Debug)]
pub struct JobSet<T = JobId> {
    /// By the job of their lowest bit. No word is 0.
    words: BTreeMap<T, u64>,
    len: usize,
}

impl<T> Default for JobSet<T> {
    fn default() -> Self {
        Self {
            words: BTreeMap::new(),
            len: 0,
        }
    }
}

impl<T: Numbered> JobSet<T> {
    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn insert(&mut self, job: T) {
        let (base, bit) = split(job);
        self.insert_bits(base, bit);
    }

    fn insert_bits(&mut self, base: T, bits: u64) {
        let word = self.words.entry(base).or_default();
        self.len += (bits & !*word).count_ones() as usize;
        *word |= bits;
    }

    /// Returns whether the job was in the set.
    pub fn remove(&mut self, job: T) -> bool {
        let (base, bit) = split(job);
        let Some(word) = self.words.get_mut(&base) else {
            return false;
        };
        let was_member = *word & bit != 0;
        *word &= !bit;
        if *word == 0 {
            self.words.remove(&base);
        }
        self.len -= usize::from(was_member);
        if self.len == 0 {
            // An emptied map keeps a chunk, and there can be as many batches as jobs.
            self.words.clear();
        }
        was_member
    }

    pub fn first(&self) -> Option<T> {
        self.iter().next()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = T> {
        self.words.iter().flat_map(Members::new)
    }

    /// Returns the jobs that follow `job`.
    pub fn after(&self, job: T) -> impl Iterator<Item = T> {
        let words = self.words.range(split(job).0..);
        words
            .flat_map(Members::new)
            .skip_while(move |it| *it <= job)
    }

    pub fn range(&self, range: Range<T>) -> impl DoubleEndedIterator<Item = T> {
        let [first, last] = [range.start, range.end.max(range.start)].map(|job| split(job).0);
        let jobs = self.words.range(first..=last).flat_map(Members::new);
        jobs.filter(move |job| range.contains(job))
    }
}

impl JobSet {
    pub fn contains(&self, job: JobId) -> bool {
        let (base, bit) = split(job);
        self.word(base) & bit != 0
    }

    pub fn is_disjoint(&self, other: &Self) -> bool {
        self.words
            .iter()
            .all(|(base, word)| other.word(*base) & word == 0)
    }

    /// Returns the first number from `job` that is not in the set, or the highest number.
    pub fn next_absent(&self, mut job: JobId) -> JobId {
        loop {
            let present = (self.word(split(job).0) >> (job.0 % BITS)).trailing_ones();
            if present == 0 || job.0 == u64::MAX {
                return job;
            }
            job.0 = job.0.saturating_add(present.into());
        }
    }

    /// Returns the first multiple of 64 from `job` at which `len` consecutive members begin.
    pub fn next_run(&self, job: JobId, len: u64) -> Option<JobId> {
        let full = self
            .words
            .range(job..)
            .filter(|(_, word)| **word == u64::MAX);
        full.map(|(base, _)| *base)
            .find(|base| self.next_absent(*base).0 - base.0 >= len)
    }

    fn word(&self, base: JobId) -> u64 {
        self.words.get(&base).copied().unwrap_or(0)
    }
}

impl<T: Numbered> Extend<T> for JobSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, jobs: I) {
        let mut jobs = jobs.into_iter().map(split).peekable();
        while let Some((base, mut bits)) = jobs.next() {
            while let Some((_, bit)) = jobs.next_if(|(next, _)| *next == base) {
                bits |= bit;
            }
            self.insert_bits(base, bits);
        }
    }
}

impl FromIterator<JobId> for JobSet {
    fn from_iter<I: IntoIterator<Item = JobId>>(ids: I) -> Self {
        let mut set = Self::default();
        set.extend(ids);
        set
    }
}

/// Returns the key of a job's word, and its bit.
fn split<T: Numbered>(mut job: T) -> (T, u64) {
    let offset = *job.number() % BITS;
    *job.number() -= offset;
    (job, 1 << offset)
}

/// The jobs of one word.
struct Members<T> {
    base: T,
    word: u64,
}

impl<T: Numbered> Members<T> {
    const fn new((base, word): (&T, &u64)) -> Self {
        Self {
            base: *base,
            word: *word,
        }
    }

    fn pop(&mut self, offset: u32) -> T {
        self.word &= !(1 << offset);
        let mut job = self.base;
        *job.number() += u64::from(offset);
        job
    }
}

impl<T: Numbered> Iterator for Members<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        (self.word != 0).then(|| self.pop(self.word.trailing_zeros()))
    }
}

impl<T: Numbered> DoubleEndedIterator for Members<T> {
    fn next_back(&mut self) -> Option<T> {
        Some(self.pop(self.word.checked_ilog2()?))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    #[test]
    fn it_behaves_like_a_tree_of_ranks() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let (mut set, mut model) = (JobSet::default(), BTreeSet::new());
        for step in 0..5000 {
            let [id, a, b] = [(); 3].map(|()| (rng.next_u32() % 2, JobId(rng.next_u64() % 140)));
            if step < 1000 && step % 10 == 0 {
                set.extend([id, id, a, b]);
                model.extend([id, a, b]);
            } else if step < 1000 && step % 2 == 0 {
                set.insert(id);
                model.insert(id);
            } else {
                assert_eq!(set.remove(id), model.remove(&id));
            }
            assert_eq!(
                (set.len(), set.first()),
                (model.len(), model.first().copied())
            );
            let expected = || model.iter().copied().filter(|id| (a..b).contains(id));
            assert!(set.after(a).eq(model.iter().copied().filter(|id| *id > a)));
            assert!(set.range(a..b).eq(expected()));
            assert!(set.range(a..b).rev().eq(expected().rev()));
        }
        assert_eq!(set.words, BTreeMap::new());
    }
}
