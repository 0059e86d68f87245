//! Chooses the outcome to evict, so that no caller can use the limits against another (specification, 15.3.12).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hashbrown::HashMap;
use nacp_proto::Text;

use super::scope;

/// The retained outcomes of each share. `K` identifies one, and sorts the oldest first.
#[derive(Debug)]
pub struct Shares<K> {
    count: usize,
    bytes: u64,
    /// The outcomes and bytes of each owner.
    owners: HashMap<Option<Text>, (BTreeSet<K>, u64)>,
    /// Each owner's oldest outcome. The largest share comes first, and the oldest among equals.
    by_count: BTreeSet<(Reverse<usize>, K)>,
    by_bytes: BTreeSet<(Reverse<u64>, K)>,
    by_age: BTreeSet<K>,
}

impl<K> Default for Shares<K> {
    fn default() -> Self {
        Self {
            count: 0,
            bytes: 0,
            owners: HashMap::new(),
            by_count: BTreeSet::new(),
            by_bytes: BTreeSet::new(),
            by_age: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> Shares<K> {
    pub fn insert(&mut self, owner: Option<&Text>, id: K, len: u64) {
        self.extend(owner, [(id, len)]);
    }

    pub fn extend(&mut self, owner: Option<&Text>, outcomes: impl IntoIterator<Item = (K, u64)>) {
        let (mut count, mut total) = (0, 0);
        self.change(owner.map(scope::share), |ids, bytes| {
            for (id, len) in outcomes {
                ids.insert(id);
                (count, total) = (count + 1, total + len);
            }
            *bytes += total;
        });
        (self.count, self.bytes) = (self.count + count, self.bytes + total);
    }

    pub fn oldest(&self) -> Option<K> {
        self.by_age.first().cloned()
    }

    /// Returns the oldest outcome in an owner's share, if that has more than `max_count`.
    pub(crate) fn excess_of(&self, owner: Option<&Text>, max_count: usize) -> Option<K> {
        let (ids, _) = self.owners.get(&owner.map(scope::share))?;
        ids.first().filter(|_| ids.len() > max_count).cloned()
    }

    pub fn remove(&mut self, owner: Option<&Text>, id: K, len: u64) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - len);
        self.change(owner.map(scope::share), |ids, bytes| {
            ids.remove(&id);
            *bytes -= len;
        });
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the outcome to evict next, and the limit that requires it.
    pub fn excess(&self, max_count: usize, max_bytes: u64) -> Option<(K, &'static str)> {
        if self.count > max_count {
            Some((self.by_count.first()?.1.clone(), "max_results"))
        } else if self.bytes > max_bytes && self.count > 1 {
            Some((self.by_bytes.first()?.1.clone(), "max_result_bytes"))
        } else {
            None
        }
    }

    fn change(&mut self, owner: Option<Text>, change: impl FnOnce(&mut BTreeSet<K>, &mut u64)) {
        let (ids, bytes) = self.owners.entry(owner.clone()).or_default();
        let before = ids.first().cloned();
        if let Some(oldest) = &before {
            self.by_count.remove(&(Reverse(ids.len()), oldest.clone()));
            self.by_bytes.remove(&(Reverse(*bytes), oldest.clone()));
        }
        change(ids, bytes);
        let after = ids.first().cloned();
        if after != before {
            before.map(|oldest| self.by_age.remove(&oldest));
            self.by_age.extend(after.clone());
        }
        if let Some(oldest) = after {
            self.by_count.insert((Reverse(ids.len()), oldest.clone()));
            self.by_bytes.insert((Reverse(*bytes), oldest));
        } else {
            self.owners.remove(&owner);
        }
    }
}
