//! Who memory is held for, beyond the life of one link (specification, 6.2.1).

use std::hash::Hash;

use hashbrown::HashMap;
use nacp_proto::{Account, AppId, Source};

/// The number of accounts at which unused ones are first forgotten.
const FIRST_SWEEP: usize = 1024;

/// What counts as one at a memory limit.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Consumer {
    /// All connections from one source, if no policy identifies their apps, or it names no principal for a visit.
    Source(Source),
    /// A principal with all its apps, or else an app.
    Named(AppId),
}

/// Accounts that are kept for as long as anything is charged to them.
#[derive(Debug)]
pub(crate) struct Accounts<K> {
    by_owner: HashMap<K, Account>,
    next_sweep: usize,
}

impl<K> Default for Accounts<K> {
    fn default() -> Self {
        Self {
            by_owner: HashMap::new(),
            next_sweep: FIRST_SWEEP,
        }
    }
}

impl<K: Eq + Hash> Accounts<K> {
    pub(crate) fn get(&self, owner: &K) -> Option<&Account> {
        self.by_owner.get(owner)
    }

    pub(crate) fn get_or_insert(&mut self, owner: K, create: impl FnOnce() -> Account) -> &Account {
        if self.by_owner.len() >= self.next_sweep {
            self.by_owner.retain(|_, account| account.parts() > 0);
            self.next_sweep = FIRST_SWEEP.max(2 * self.by_owner.len());
        }
        self.by_owner.entry(owner).or_insert_with(create)
    }

    pub(crate) fn remove(&mut self, owner: &K) -> Option<Account> {
        self.by_owner.remove(owner)
    }
}
