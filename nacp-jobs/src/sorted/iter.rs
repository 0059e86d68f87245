//! Iteration over a part of a sorted map.

/// The index of a chunk, and an index in it. That may be the chunk's length.
pub(super) type Position = (usize, usize);

/// The entries from `front` up to, but not including, `back`.
pub(crate) struct Iter<'a, K, V> {
    pub(super) chunks: &'a [Vec<(K, V)>],
    pub(super) front: Position,
    pub(super) back: Position,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.front < self.back {
            let (chunk, index) = self.front;
            if let Some((key, value)) = self.chunks.get(chunk)?.get(index) {
                self.front.1 += 1;
                return Some((key, value));
            }
            self.front = (chunk + 1, 0);
        }
        None
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        while self.front < self.back {
            let (chunk, index) = self.back;
            if index > 0 {
                self.back.1 -= 1;
                let (key, value) = self.chunks.get(chunk)?.get(index - 1)?;
                return Some((key, value));
            }
            self.back = (chunk - 1, self.chunks.get(chunk - 1)?.len());
        }
        None
    }
}

/// The keys of a set.
pub(crate) struct Keys<'a, K>(pub(super) Iter<'a, K, ()>);

impl<K> Clone for Keys<'_, K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<'a, K> Iterator for Keys<'a, K> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        Some(self.0.next()?.0)
    }
}

impl<K> DoubleEndedIterator for Keys<'_, K> {
    fn next_back(&mut self) -> Option<Self::Item> {
        Some(self.0.next_back()?.0)
    }
}
