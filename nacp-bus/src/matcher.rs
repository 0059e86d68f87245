//! A table of patterns that is searched by event name.

mod trie;

use std::fmt;
use std::iter::successors;

use slab::Slab;
use smallvec::SmallVec;

use self::trie::{NONE, NodeId, Trie};
use crate::Pattern;

/// Stores values under patterns and looks them up by event name.
///
/// This is the table inside [`EventBus`](crate::EventBus), without locking or callbacks.
///
/// Each insertion creates a separate entry with its own [`Key`], even if the pattern is already
/// present. Matching entries are visited in insertion order.
///
/// # Cost
///
/// Patterns without wildcards are found with one hash of the whole name. Wildcard patterns form a
/// trie that is walked segment by segment. The set of active nodes at most doubles per segment, and
/// never exceeds the number of distinct pattern prefixes of that length, regardless of the number
/// of entries. Matches from different patterns are then sorted. A lookup does not allocate for up
/// to eight active nodes and 16 matches.
///
/// Insertion and removal are linear in the number of segments. Memory use follows the peak number of
/// entries.
///
/// # Example
///
/// ```
/// use nacp_bus::{Matcher, Pattern};
///
/// let mut matcher = Matcher::new();
/// let all = matcher.insert(&Pattern::parse("disk:*")?, "all");
/// matcher.insert(&Pattern::parse("disk:sda")?, "sda");
///
/// let mut hits = Vec::new();
/// matcher.for_each_match("disk:sda", |_, &value| hits.push(value));
/// assert_eq!(hits, ["all", "sda"]);
///
/// assert_eq!(matcher.remove(all), Some("all"));
/// assert_eq!(matcher.remove(all), None);
/// assert!(!matcher.has_match("disk:sdb"));
/// # Ok::<(), nacp_bus::PatternError>(())
/// ```
pub struct Matcher<T> {
    entries: Slab<Entry<T>>,
    trie: Trie,
    next_sequence: u64,
}

/// Identifies an entry of a [`Matcher`].
///
/// A matcher never reuses a key, and its keys sort in insertion order. A key is meaningful only to
/// the matcher that issued it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    sequence: u64,
    slot: usize,
}

/// The entries under one pattern are a doubly linked list, so that one goes without a search.
struct Entry<T> {
    sequence: u64,
    node: NodeId,
    previous: usize,
    next: usize,
    value: T,
}

impl<T> Matcher<T> {
    /// Creates an empty matcher.
    #[must_use]
    pub fn new() -> Self {
        Self {
            entries: Slab::new(),
            trie: Trie::new(),
            next_sequence: 0,
        }
    }

    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether the matcher has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of nodes in use: one per exact pattern, and one per distinct prefix of the
    /// wildcard patterns. An empty matcher has none.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.trie.len()
    }

    /// Appends an entry and returns its key.
    pub fn insert(&mut self, pattern: &Pattern, value: T) -> Key {
        let node = self.trie.insert(pattern);
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        let previous = self.trie.list(node).last;
        let slot = self.entries.insert(Entry {
            sequence,
            node,
            previous,
            next: NONE,
            value,
        });
        self.link(node, previous, slot);
        self.trie.list_mut(node).last = slot;
        Key { sequence, slot }
    }

    /// Removes an entry and returns its value, or `None` if it was already removed.
    pub fn remove(&mut self, key: Key) -> Option<T> {
        self.get(key)?;
        let Entry {
            node,
            previous,
            next,
            value,
            ..
        } = self.entries.try_remove(key.slot)?;
        self.link(node, previous, next);
        match self.entries.get_mut(next) {
            Some(after) => after.previous = previous,
            None => self.trie.list_mut(node).last = previous,
        }
        self.trie.prune(node);
        Some(value)
    }

    /// Removes all entries and returns their values in insertion order. Their keys are not reused.
    pub fn drain(&mut self) -> Vec<T> {
        self.trie = Trie::new();
        let mut entries = std::mem::take(&mut self.entries);
        let key = |(slot, entry): (usize, &Entry<T>)| Key {
            sequence: entry.sequence,
            slot,
        };
        let mut keys: Vec<_> = entries.iter().map(key).collect();
        keys.sort_unstable();
        keys.iter()
            .map(|key| entries.remove(key.slot).value)
            .collect()
    }

    /// Returns the value of an entry, or `None` if it was removed.
    #[must_use]
    pub fn get(&self, key: Key) -> Option<&T> {
        let entry = self.entries.get(key.slot)?;
        (entry.sequence == key.sequence).then_some(&entry.value)
    }

    /// Returns a mutable reference to the value of an entry, or `None` if it was removed.
    #[must_use]
    pub fn get_mut(&mut self, key: Key) -> Option<&mut T> {
        let entry = self.entries.get_mut(key.slot)?;
        (entry.sequence == key.sequence).then_some(&mut entry.value)
    }

    /// Returns whether any entry's pattern matches `name`.
    #[must_use]
    pub fn has_match(&self, name: &str) -> bool {
        !self.trie.leaves(name).is_empty()
    }

    /// Visits the entries whose patterns match `name`, in insertion order.
    pub fn for_each_match(&self, name: &str, mut visit: impl FnMut(Key, &T)) {
        match self.trie.leaves(name)[..] {
            [] => {}
            [leaf] => self
                .under(leaf)
                .for_each(|(key, entry)| visit(key, &entry.value)),
            ref leaves => self
                .in_order(leaves)
                .for_each(|(key, entry)| visit(key, &entry.value)),
        }
    }

    fn in_order(&self, leaves: &[NodeId]) -> impl Iterator<Item = Hit<'_, T>> {
        let hits = leaves.iter().flat_map(|&leaf| self.under(leaf));
        let mut keys: SmallVec<Key, 16> = hits.map(|(key, _)| key).collect();
        keys.sort_unstable();
        keys.into_iter().map(|key| (key, &self.entries[key.slot]))
    }

    fn under(&self, node: NodeId) -> impl Iterator<Item = Hit<'_, T>> {
        let hit = |slot: usize| {
            let entry = self.entries.get(slot)?;
            Some((
                Key {
                    sequence: entry.sequence,
                    slot,
                },
                entry,
            ))
        };
        successors(hit(self.trie.list(node).first), move |(_, entry)| {
            hit(entry.next)
        })
    }

    /// Lets `next` follow `previous`, or begin the list of `node` if there is none before it.
    fn link(&mut self, node: NodeId, previous: usize, next: usize) {
        match self.entries.get_mut(previous) {
            Some(before) => before.next = next,
            None => self.trie.list_mut(node).first = next,
        }
    }
}

type Hit<'a, T> = (Key, &'a Entry<T>);

impl<T> Default for Matcher<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> fmt::Debug for Matcher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Matcher")
            .field("entries", &self.len())
            .field("nodes", &self.node_count())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.sequence)
    }
}
