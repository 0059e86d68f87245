//! An ordered map, as a list of sorted chunks.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::iter::Flatten;
use std::mem::ManuallyDrop;
use std::ops::{Bound, RangeBounds};

use serde::{Serialize, Serializer};

use super::iter::{Iter, Position};

/// A lookup is two binary searches. A change also moves a part of one chunk, and rarely a part of the list.
#[derive(Clone)]
pub(crate) struct SortedMap<K, V> {
    /// Only a sole chunk can be empty. It is kept, because many tables alternate between no entry and one.
    chunks: ManuallyDrop<Vec<Vec<(K, V)>>>,
    len: usize,
}

/// Returns the length at which a chunk is split. It grows with the list, which balances the costs of moving the two.
const fn chunk_limit(chunks: usize) -> usize {
    64 + chunks / 64
}

impl<K, V> SortedMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self {
            chunks: ManuallyDrop::new(Vec::new()),
            len: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries, and frees their memory.
    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            chunks: &self.chunks,
            front: (0, 0),
            back: (self.chunks.len(), 0),
        }
    }

    pub(crate) fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> {
        let entries = self.chunks.iter_mut().flatten();
        entries.map(|(key, value)| (&*key, value))
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub(crate) fn first_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.chunks.first()?.first()?;
        Some((key, value))
    }

    pub(crate) fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.chunks.last()?.last()?;
        Some((key, value))
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        match self.len {
            0 => None,
            _ => Some(self.remove_at((0, 0))),
        }
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.len = 0;
        self.chunks.retain_mut(|chunk| {
            chunk.retain_mut(|(key, value)| keep(key, value));
            self.len += chunk.len();
            release_excess(chunk);
            !chunk.is_empty()
        });
    }

    #[inline(never)]
    fn insert_at(&mut self, (mut chunk, mut index): Position, key: K, value: V) -> &mut V {
        if self.chunks.is_empty() {
            *self.chunks = vec![Vec::new()];
        } else if self.chunks[chunk].len() >= chunk_limit(self.chunks.len()) {
            let len = self.chunks[chunk].len();
            // Ascending keys leave full chunks, because a queue moves the whole list whenever its first chunk empties.
            let is_greatest = index == len && chunk + 1 == self.chunks.len();
            let kept = if is_greatest { len } else { len / 2 };
            let upper = self.chunks[chunk].split_off(kept);
            self.chunks[chunk].shrink_to(kept);
            self.chunks.insert(chunk + 1, upper);
            if index >= kept {
                (chunk, index) = (chunk + 1, index - kept);
            }
        }
        self.len += 1;
        &mut self.chunks[chunk].insert_mut(index, (key, value)).1
    }

    #[inline(never)]
    fn remove_at(&mut self, (chunk, index): Position) -> (K, V) {
        release_excess(&mut self.chunks[chunk]);
        self.len -= 1;
        let entry = self.chunks[chunk].remove(index);
        if self.chunks[chunk].is_empty() && self.len > 0 {
            self.chunks.remove(chunk);
            release_excess(&mut self.chunks);
        }
        entry
    }
}

/// Keeps a vector's memory in proportion to its length.
fn release_excess<T>(items: &mut Vec<T>) {
    if items.capacity() > 4 * items.len() + 8 {
        items.shrink_to(items.len());
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (chunk, index) = self.search(key).ok()?;
        Some(&self.chunks[chunk][index].1)
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (chunk, index) = self.search(key).ok()?;
        Some(&mut self.chunks[chunk][index].1)
    }

    pub(crate) fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok((chunk, index)) => Some(std::mem::replace(&mut self.chunks[chunk][index].1, value)),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    pub(crate) const fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { map: self, key }
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let position = self.search(key).ok()?;
        Some(self.remove_at(position).1)
    }

    /// A range whose start follows its end is empty.
    pub(crate) fn range(&self, range: impl RangeBounds<K>) -> Iter<'_, K, V> {
        self.between(range.start_bound(), range.end_bound())
    }

    /// Returns the last entry whose key is at most `key`.
    pub(crate) fn floor_mut(&mut self, key: &K) -> Option<(&K, &mut V)> {
        let (chunk, index) = match self.search(key) {
            Ok(position) => position,
            // Only a key below all others belongs at the start of a chunk.
            Err((chunk, index)) => (chunk, index.checked_sub(1)?),
        };
        let (key, value) = &mut self.chunks[chunk][index];
        Some((key, value))
    }

    fn between(&self, start: Bound<&K>, end: Bound<&K>) -> Iter<'_, K, V> {
        let position = |key, skipped: usize| match self.search(key) {
            Ok((chunk, index)) => (chunk, index + skipped),
            Err(position) => position,
        };
        let mut entries = self.iter();
        match start {
            Bound::Included(key) => entries.front = position(key, 0),
            Bound::Excluded(key) => entries.front = position(key, 1),
            Bound::Unbounded => {}
        }
        match end {
            Bound::Included(key) => entries.back = position(key, 1),
            Bound::Excluded(key) => entries.back = position(key, 0),
            Bound::Unbounded => {}
        }
        entries
    }

    /// Returns where a key is, or else where it belongs.
    #[inline(never)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let (chunks, mut chunk) = (&self.chunks[..], 0);
        let mut last = chunks.len().checked_sub(1).ok_or((0, 0))?;
        // Most keys are among the newest, so the last chunk is tried first.
        let mut probe = last;
        while chunk < last {
            if key < chunks[probe][0].0.borrow() {
                last = probe - 1;
            } else {
                chunk = probe;
            }
            probe = (chunk + last).div_ceil(2);
        }
        let entries = &chunks[chunk][..];
        let (mut start, mut end) = (0, entries.len());
        // Unlike the slice's own search, this stops at a match, which saves comparisons of texts.
        while start < end {
            let middle = (start + end) / 2;
            match key.cmp(entries[middle].0.borrow()) {
                Ordering::Less => end = middle,
                Ordering::Equal => return Ok((chunk, middle)),
                Ordering::Greater => start = middle + 1,
            }
        }
        Err((chunk, start))
    }
}

/// A key that may or may not be in a map.
pub(crate) struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
}

impl<'a, K: Ord, V> Entry<'a, K, V> {
    pub(crate) fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self.map.search(&self.key) {
            Ok((chunk, index)) => &mut self.map.chunks[chunk][index].1,
            Err(position) => self.map.insert_at(position, self.key, value()),
        }
    }

    pub(crate) fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub(crate) fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// An automatic drop, with that of the values, would be copied into every crate and codegen unit that can drop an endpoint.
impl<K, V> Drop for SortedMap<K, V> {
    #[inline(never)]
    fn drop(&mut self) {
        *self.chunks = Vec::new();
    }
}

impl<K: Serialize, V: Serialize> Serialize for SortedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A vector declares its length.
        serializer.collect_map(Vec::from_iter(self))
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = Flatten<std::vec::IntoIter<Vec<(K, V)>>>;

    fn into_iter(mut self) -> Self::IntoIter {
        std::mem::take(&mut *self.chunks).into_iter().flatten()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    fn capacity<K, V>(map: &SortedMap<K, V>) -> usize {
        map.chunks.iter().map(Vec::capacity).sum()
    }

    #[test]
    fn it_behaves_like_a_tree_as_it_fills_and_empties() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let (mut map, mut model) = (SortedMap::new(), BTreeMap::new());
        for step in 0..12_000 {
            let (key, is_filling) = (rng.next_u32() % 700, step % 3000 < 1400);
            match (rng.next_u32() % 4, is_filling) {
                (0 | 1, true) => assert_eq!(map.insert(key, step), model.insert(key, step)),
                (2, true) => assert_eq!(
                    map.entry(key).or_insert(step),
                    model.entry(key).or_insert(step)
                ),
                (0, false) => assert_eq!(map.pop_first(), model.pop_first()),
                _ => assert_eq!(map.remove(&key), model.remove(&key)),
            }
            if step % 500 == 0 {
                map.retain(|it, _| it.abs_diff(key) > 90);
                model.retain(|it, _| it.abs_diff(key) > 90);
            }
            assert!(map.iter().eq(&model), "step {step}");
            assert_eq!(map.len(), model.len());
            assert_eq!(map.get(&(key + 1)), model.get(&(key + 1)));
            assert_eq!(map.floor_mut(&key), model.range_mut(..=key).next_back());
            assert_eq!(map.last_key_value(), model.last_key_value());
            assert_eq!(map.first_key_value(), model.first_key_value());
        }
        assert_eq!(map.len(), 0);
    }

    #[test]
    fn every_range_gives_its_entries_from_both_ends() {
        let keys = || (1..328).step_by(2);
        let map: SortedMap<_, _> = keys().map(|key| (key, ())).collect();
        assert_eq!(
            Vec::from_iter(map.chunks.iter().map(Vec::len)),
            [64, 64, 36]
        );
        let edges = [0..3, 126..132, 254..260, 326..329].into_iter().flatten();
        let bounds = edges.flat_map(|key| [Bound::Included(key), Bound::Excluded(key)]);
        let bounds = bounds.chain([Bound::Unbounded]);
        for start in bounds.clone() {
            for range in bounds.clone().map(|end| (start, end)) {
                let mut expected = keys().filter(|key| range.contains(key));
                let mut found = map.range(range).map(|(key, ())| *key);
                assert!(found.clone().eq(expected.clone()), "{range:?}");
                assert_eq!(found.next(), expected.next());
                assert!(found.rev().eq(expected.rev()), "{range:?}");
            }
        }
    }

    #[test]
    fn only_a_greatest_key_leaves_a_full_chunk_whole() {
        let lengths_with = |keys: &[i32]| {
            let mut map: SortedMap<_, _> = (0..64).map(|key| (10 * key, ())).collect();
            map.extend(keys.iter().map(|key| (*key, ())));
            assert!(map.keys().is_sorted());
            Vec::from_iter(map.chunks.iter().map(Vec::len))
        };
        assert_eq!(lengths_with(&[700]), [64, 1]);
        assert_eq!(lengths_with(&[700, 699, 698]), [32, 34, 1]);
        assert_eq!(lengths_with(&[305]), [33, 32]);
        assert_eq!(lengths_with(&[315]), [32, 33]);
    }

    #[test]
    fn memory_follows_the_length() {
        let mut map: SortedMap<_, _> = (0..2048).map(|key| (key, ())).collect();
        assert_eq!(capacity(&map), 2048);
        for key in (0..2048).filter(|key| key % 32 != 0) {
            map.remove(&key);
        }
        assert_eq!((map.len(), capacity(&map)), (64, 416));
    }
}
