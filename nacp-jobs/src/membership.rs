//! Keeps a set in line with a condition.

use std::collections::BTreeSet;

pub trait Membership<K> {
    /// Inserts or removes the key.
    fn set(&mut self, key: K, is_member: bool);
}

impl<K: Ord> Membership<K> for BTreeSet<K> {
    fn set(&mut self, key: K, is_member: bool) {
        if is_member {
            self.insert(key);
        } else {
            self.remove(&key);
        }
    }
}
