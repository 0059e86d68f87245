//! An ordered set of ids.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Bound;

use super::Id;
use crate::membership::Membership;

/// Holds only the numbers, so that one B-tree is compiled for all types of id.
#[derive(Clone)]
pub struct IdSet<K>(BTreeSet<u64>, PhantomData<K>);

impl<K: Id> IdSet<K> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, id: &K) -> bool {
        self.0.contains(&id.number())
    }

    pub fn insert(&mut self, id: K) -> bool {
        self.0.insert(id.number())
    }

    pub fn remove(&mut self, id: &K) -> bool {
        self.0.remove(&id.number())
    }

    pub fn first(&self) -> Option<K> {
        self.0.first().copied().map(K::from_number)
    }

    /// Returns the first id after `last`, or with `None` the first of all.
    pub fn first_after(&self, last: Option<K>) -> Option<K> {
        let start = last.map_or(Bound::Unbounded, |id| Bound::Excluded(id.number()));
        let mut later = self.0.range((start, Bound::Unbounded));
        later.next().copied().map(K::from_number)
    }

    pub fn pop_first(&mut self) -> Option<K> {
        self.0.pop_first().map(K::from_number)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = K> {
        self.0.iter().copied().map(K::from_number)
    }
}

impl<K: Id> Membership<K> for IdSet<K> {
    fn set(&mut self, id: K, is_member: bool) {
        self.0.set(id.number(), is_member);
    }
}

impl<K> Default for IdSet<K> {
    fn default() -> Self {
        Self(BTreeSet::new(), PhantomData)
    }
}

impl<K: Id> Extend<K> for IdSet<K> {
    fn extend<I: IntoIterator<Item = K>>(&mut self, ids: I) {
        self.0.extend(ids.into_iter().map(K::number));
    }
}

impl<K: Id> FromIterator<K> for IdSet<K> {
    fn from_iter<I: IntoIterator<Item = K>>(ids: I) -> Self {
        let mut set = Self::default();
        set.extend(ids);
        set
    }
}

impl<K: Id> IntoIterator for IdSet<K> {
    type Item = K;
    type IntoIter = std::iter::Map<std::collections::btree_set::IntoIter<u64>, fn(u64) -> K>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter().map(K::from_number)
    }
}

impl<K: Id> fmt::Debug for IdSet<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
