use std::borrow::Borrow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::hash::Hash;
use std::num::NonZeroUsize;

use thiserror::Error;

use crate::ListenerId;

/// A table of subscriptions, keyed by owner and by the id that the owner chose.
#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "keep listener ids in a `HashMap`")]
#[derive(Clone)]
pub struct Subscriptions<Owner, Id, V = ListenerId> {
    owners: HashMap<Owner, HashMap<Id, V>>,
    len: usize,
    limit: NonZeroUsize,
}

/// A refused insertion. The table is unchanged, and the value is returned.
#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "only `Subscriptions` returns this")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InsertError<V> {
    #[error("the owner already has a subscription with this id")]
    IdInUse(V),
    #[error("the owner has reached the limit of {limit} subscriptions")]
    LimitReached { value: V, limit: NonZeroUsize },
}

impl<V> InsertError<V> {
    pub fn into_value(self) -> V {
        match self {
            Self::IdInUse(value) | Self::LimitReached { value, .. } => value,
        }
    }
}

impl<Owner, Id, V> Subscriptions<Owner, Id, V> {
    #[must_use]
    pub fn new() -> Self {
        Self::with_limit(NonZeroUsize::MAX)
    }

    /// Creates a table that holds at most `limit` entries per owner.
    #[must_use]
    pub fn with_limit(limit: NonZeroUsize) -> Self {
        Self {
            owners: HashMap::new(),
            len: 0,
            limit,
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[must_use]
    pub fn owner_count(&self) -> usize {
        self.owners.len()
    }

    pub fn drain(&mut self) -> impl Iterator<Item = V> + use<Owner, Id, V> {
        self.len = 0;
        let owners = std::mem::take(&mut self.owners);
        owners.into_values().flat_map(HashMap::into_values)
    }
}

impl<Owner: Eq + Hash, Id: Eq + Hash, V> Subscriptions<Owner, Id, V> {
    pub fn insert(&mut self, owner: Owner, id: Id, value: V) -> Result<(), InsertError<V>> {
        let limit = self.limit;
        let ids = self.owners.entry(owner).or_default();
        let count = ids.len();
        match ids.entry(id) {
            Entry::Occupied(_) => Err(InsertError::IdInUse(value)),
            Entry::Vacant(_) if count >= limit.get() => {
                Err(InsertError::LimitReached { value, limit })
            }
            Entry::Vacant(entry) => {
                entry.insert(value);
                self.len += 1;
                Ok(())
            }
        }
    }

    #[must_use]
    pub fn get<O, I>(&self, owner: &O, id: &I) -> Option<&V>
    where
        Owner: Borrow<O>,
        Id: Borrow<I>,
        O: Eq + Hash + ?Sized,
        I: Eq + Hash + ?Sized,
    {
        self.owners.get(owner)?.get(id)
    }

    #[must_use]
    pub fn count_of<O>(&self, owner: &O) -> usize
    where
        Owner: Borrow<O>,
        O: Eq + Hash + ?Sized,
    {
        self.owners.get(owner).map_or(0, HashMap::len)
    }

    pub fn remove<O, I>(&mut self, owner: &O, id: &I) -> Option<V>
    where
        Owner: Borrow<O>,
        Id: Borrow<I>,
        O: Eq + Hash + ?Sized,
        I: Eq + Hash + ?Sized,
    {
        let ids = self.owners.get_mut(owner)?;
        let value = ids.remove(id)?;
        self.len -= 1;
        if ids.is_empty() {
            self.owners.remove(owner);
        }
        Some(value)
    }

    /// Removes all entries of an owner, even if the iterator is not consumed.
    pub fn remove_owner<O>(
        &mut self,
        owner: &O,
    ) -> impl Iterator<Item = (Id, V)> + use<Owner, Id, V, O>
    where
        Owner: Borrow<O>,
        O: Eq + Hash + ?Sized,
    {
        let ids = self.owners.remove(owner).unwrap_or_default();
        self.len -= ids.len();
        ids.into_iter()
    }
}

impl<Owner, Id, V> Default for Subscriptions<Owner, Id, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<Owner, Id, V> fmt::Debug for Subscriptions<Owner, Id, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscriptions")
            .field("owners", &self.owner_count())
            .field("entries", &self.len)
            .field("limit", &self.limit)
            .finish()
    }
}
