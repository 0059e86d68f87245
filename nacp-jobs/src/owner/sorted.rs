//! An ordered set of values that mostly arrive in ascending order.

use std::collections::BTreeMap;

const CHUNK: usize = 64;

/// Ascending insertions leave the nodes of a `BTreeSet` half empty, so that would take twice the memory.
#[derive(Debug)]
pub(super) struct SortedSet<K> {
    /// Each under a lower bound of its values. None is empty.
    chunks: BTreeMap<K, Vec<K>>,
    len: usize,
}

impl<K> Default for SortedSet<K> {
    fn default() -> Self {
        Self {
            chunks: BTreeMap::new(),
            len: 0,
        }
    }
}

impl<K: Ord + Copy> SortedSet<K> {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn first(&self) -> Option<K> {
        self.chunks.first_key_value()?.1.first().copied()
    }

    pub(super) fn insert(&mut self, value: K) {
        let chunk = match self.chunks.last_entry().filter(|last| *last.key() <= value) {
            Some(last) => last.into_mut(),
            None => self.chunk_for(value),
        };
        let found = match chunk.last() < Some(&value) {
            true => Err(chunk.len()),
            false => chunk.binary_search(&value),
        };
        let Err(index) = found else {
            return;
        };
        chunk.insert(index, value);
        if chunk.len() == 2 * CHUNK {
            let lower = chunk.drain(..CHUNK).collect();
            let upper = std::mem::replace(chunk, lower);
            self.chunks.insert(upper[0], upper);
        }
        self.len += 1;
    }

    fn chunk_for(&mut self, value: K) -> &mut Vec<K> {
        match self.chunks.range(..=value).next_back() {
            Some((&bound, _)) => self.chunks.entry(bound).or_default(),
            None => {
                let first = self.chunks.pop_first().map(|(_, chunk)| chunk);
                let entry = self.chunks.entry(value);
                entry.or_insert_with(|| first.unwrap_or_default())
            }
        }
    }

    pub(super) fn remove(&mut self, value: K) {
        if let Some((&bound, chunk)) = self.chunks.range_mut(..=value).next_back()
            && let Ok(index) = chunk.binary_search(&value)
        {
            chunk.remove(index);
            self.len -= 1;
            if chunk.is_empty() {
                self.chunks.remove(&bound);
            } else if chunk.len() < chunk.capacity() / 4 {
                chunk.shrink_to_fit();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    #[test]
    fn it_behaves_like_a_tree() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let (mut set, mut model) = (SortedSet::default(), BTreeSet::new());
        for step in 0..12_000 {
            let value = rng.next_u32() % 700;
            if step < 3000 && step % 4 != 0 {
                set.insert(value);
                model.insert(value);
            } else {
                set.remove(value);
                model.remove(&value);
            }
            assert!(set.chunks.values().flatten().eq(&model));
            assert_eq!(
                (set.len(), set.first()),
                (model.len(), model.first().copied())
            );
        }
        assert_eq!(set.chunks, BTreeMap::new());
    }
}
