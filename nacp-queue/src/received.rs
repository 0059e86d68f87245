use std::collections::VecDeque;
use std::fmt;
use std::hash::{BuildHasher, Hash};
use std::hint::select_unpredictable;

use hashbrown::DefaultHashBuilder;

/// A deduplication window of the most recent keys.
///
/// ```
/// use nacp_queue::Received;
///
/// let mut received = Received::new(2);
/// assert!(received.insert("a"));
/// assert!(!received.insert("a"), "a repeat");
/// assert!(received.insert("b"));
/// assert!(received.insert("c"));
/// assert!(received.insert("a"), "two others came since");
/// ```
///
/// Every operation is O(1), amortised over growth. Nothing is allocated while it is empty, nor once the
/// window is full. The hash is seeded at random, so that a peer who chooses the keys cannot plan
/// collisions, but it is not a cryptographic one.
#[doc(alias("dedup"))]
pub struct Received<K> {
    window: u32,
    /// The oldest first.
    keys: VecDeque<Entry<K>>,
    /// The number of the next key. Numbers wrap; what counts is how long ago one was given.
    next: u32,
    /// The number of the newest key of each hash, from which [`Entry::older`] leads to the others.
    ///
    /// Nothing is ever taken out of here: a number that is too old ends the search, and a wrong one
    /// costs a comparison, never a wrong answer.
    newest: Vec<Bucket>,
    hasher: Option<DefaultHashBuilder>,
}

#[derive(Clone, Copy)]
#[repr(C, packed(2))]
struct Bucket {
    number: u32,
    /// A Bloom filter of the keys since the bucket was last empty. It spares most new keys the cache misses of a search.
    filter: u16,
}

struct Entry<K> {
    key: K,
    older: u32,
}

impl<K: Hash + Eq> Received<K> {
    /// Remembers the last `window` keys: at least 1, and at most 2^31.
    #[must_use]
    pub const fn new(window: usize) -> Self {
        let window = match window {
            0 => 1,
            MOST.. => MOST,
            window => window,
        };
        Self {
            window: window as u32,
            keys: VecDeque::new(),
            next: 0,
            newest: Vec::new(),
            hasher: None,
        }
    }

    /// Inserts a key. Returns `false` if it is already in the window.
    pub fn insert(&mut self, key: K) -> bool {
        let hash = self.hasher.get_or_insert_default().hash_one(&key);
        if self.contains(&key, hash) {
            return false;
        }
        if self.keys.len() == self.window as usize {
            self.keys.pop_front();
        } else if self.keys.len() == self.newest.len() {
            self.grow();
        }
        let older = self.link(self.next, hash);
        self.keys.push_back(Entry { key, older });
        self.next = self.next.wrapping_add(1);
        true
    }

    /// Removes all keys and frees the memory.
    pub fn clear(&mut self) {
        *self = Self::new(self.window as usize);
    }

    fn contains(&self, key: &K, hash: u64) -> bool {
        let mut age = 0;
        let Bucket { mut number, filter } = match self.newest.len() {
            0 => return false,
            buckets => self.newest[bucket(hash, buckets)],
        };
        if filter & filter_bit(hash) == 0 {
            return false;
        }
        loop {
            let older = self.next.wrapping_sub(number) as usize;
            if older <= age || older > self.keys.len() {
                return false;
            }
            age = older;
            let entry = &self.keys[self.keys.len() - age];
            if entry.key == *key {
                return true;
            }
            number = entry.older;
        }
    }

    /// Makes a key's number the newest of its hash, and returns the one before.
    fn link(&mut self, number: u32, hash: u64) -> u32 {
        let buckets = self.newest.len();
        let newest = &mut self.newest[bucket(hash, buckets)];
        let is_empty = self.next.wrapping_sub(newest.number) as usize > self.keys.len();
        let filter = select_unpredictable(is_empty, 0, newest.filter) | filter_bit(hash);
        std::mem::replace(newest, Bucket { number, filter }).number
    }

    fn grow(&mut self) {
        let empty = Bucket {
            number: self.next,
            filter: 0,
        };
        self.newest = vec![empty; (self.newest.len() * 2).max(4)];
        for at in 0..self.keys.len() {
            let hash = self
                .hasher
                .get_or_insert_default()
                .hash_one(&self.keys[at].key);
            let age = (self.keys.len() - at) as u32;
            self.keys[at].older = self.link(self.next.wrapping_sub(age), hash);
        }
    }
}

impl<K> Received<K> {
    /// Returns the number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether the window is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

/// The length of the table is a power of two.
fn bucket(hash: u64, buckets: usize) -> usize {
    hash as usize & (buckets - 1)
}

/// Uses bits of the hash that do not choose the bucket.
fn filter_bit(hash: u64) -> u16 {
    1 << (hash >> 60)
}

const MOST: usize = 1 << 31;

impl<K> fmt::Debug for Received<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Received")
            .field("window", &self.window)
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}
