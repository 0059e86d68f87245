//! The keys of successes whose outcomes a limit has evicted, so that they do not run again (specification, 15.3.14).

use std::collections::BTreeMap;
use std::sync::Arc;

use nacp_proto::{AppId, Text};
use serde::{Deserialize, Serialize};

use super::access::{self, Subject};
use super::hash::hash_job_key;
use super::shares::Shares;
use crate::ids::JobKey;
use crate::io::Io;
use crate::wire::history::JobQuery;

/// The most keys of one share. All shares together have twice as many.
pub const MAX_PER_SHARE: usize = 1 << 20;

/// What many keys have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Family {
    name: Text,
    scope: Option<Text>,
}

impl Family {
    fn hash_of(&self, key: &str) -> u64 {
        let key = JobKey {
            name: self.name.clone(),
            key: Text::new(key),
            scope: self.scope.clone(),
        };
        EvictedKey::of(&key).hash
    }
}

/// A key, of which a hub may have no more than the hash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "StoredKey", into = "StoredKey")]
pub struct EvictedKey {
    hash: u64,
    family: Arc<Family>,
}

/// The name, the scope and the hash.
type StoredKey = (Text, Option<Text>, [u32; 2]);

impl EvictedKey {
    pub(crate) fn of(key: &JobKey) -> Self {
        (key.name.clone(), key.scope.clone(), hash_job_key(key)).into()
    }

    pub fn scope(&self) -> Option<&Text> {
        self.family.scope.as_ref()
    }

    /// Returns whether it has the name and the key of a query, if those are given, and an app may delete it with that query.
    pub fn is_deletable(&self, io: &Io, app: &AppId, query: &JobQuery) -> bool {
        let job = Subject {
            name: &self.family.name,
            key: query.key.as_deref(),
            scope: self.scope(),
            from: io.node.app_id(),
        };
        query.name.as_ref().is_none_or(|name| name == job.name)
            && job
                .key
                .is_none_or(|key| self.family.hash_of(key) == self.hash)
            && access::may_free(io, app, job)
    }
}

impl From<StoredKey> for EvictedKey {
    fn from((name, scope, [high, low]): StoredKey) -> Self {
        Self {
            hash: u64::from(high) << 32 | u64::from(low),
            family: Arc::new(Family { name, scope }),
        }
    }
}

impl From<EvictedKey> for StoredKey {
    fn from(EvictedKey { hash, family }: EvictedKey) -> Self {
        let hash = [(hash >> 32) as u32, hash as u32];
        (family.name.clone(), family.scope.clone(), hash)
    }
}

/// Each key has a time of expiry, on its owner's clock, and a detail `D`.
#[derive(Debug)]
pub struct EvictedKeys<D> {
    families: BTreeMap<Arc<Family>, BTreeMap<u64, (u64, D)>>,
    shares: Shares<(u64, EvictedKey)>,
    max_per_share: usize,
    forgotten: u64,
}

impl<D> EvictedKeys<D> {
    pub fn new(max_per_share: usize) -> Self {
        Self {
            families: BTreeMap::new(),
            shares: Shares::default(),
            max_per_share,
            forgotten: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.families.is_empty()
    }

    /// Returns how many keys the limits have displaced.
    pub const fn forgotten(&self) -> u64 {
        self.forgotten
    }

    pub fn find(&self, key: &JobKey) -> Option<&D> {
        self.get(&(!self.is_empty()).then(|| EvictedKey::of(key))?)
    }

    pub fn get(&self, key: &EvictedKey) -> Option<&D> {
        Some(&self.families.get(&key.family)?.get(&key.hash)?.1)
    }

    /// Returns the key that expires first, and when.
    pub fn oldest(&self) -> Option<(u64, EvictedKey)> {
        self.shares.oldest()
    }

    /// Returns an equal key that shares its name and scope with the others, and so takes no memory for them.
    pub fn intern(&self, mut key: EvictedKey) -> EvictedKey {
        if let Some((family, _)) = self.families.get_key_value(&key.family) {
            key.family = Arc::clone(family);
        }
        key
    }

    /// Adds a key, and returns the one that this displaces.
    pub fn insert(&mut self, key: EvictedKey, expiry: u64, detail: D) -> Option<(EvictedKey, D)> {
        self.remove(&key);
        let key = self.intern(key);
        let family = self.families.entry(Arc::clone(&key.family));
        family.or_default().insert(key.hash, (expiry, detail));
        self.shares.insert(key.scope(), (expiry, key.clone()), 0);
        let of_all = || self.shares.excess(self.max_per_share.saturating_mul(2), 0);
        let own = self.shares.excess_of(key.scope(), self.max_per_share);
        let (_, displaced) = own.or_else(|| Some(of_all()?.0))?;
        self.forgotten += 1;
        if self.forgotten.is_power_of_two() {
            tracing::warn!(
                job = %displaced.family.name,
                total = self.forgotten,
                "forgetting keys that have succeeded, which can now run again; raise `max_results` or lower `keep_results`"
            );
        }
        let detail = self.remove(&displaced)?;
        Some((displaced, detail))
    }

    pub fn remove(&mut self, key: &EvictedKey) -> Option<D> {
        let keys = self.families.get_mut(&key.family)?;
        let (expiry, detail) = keys.remove(&key.hash)?;
        if keys.is_empty() {
            self.families.remove(&key.family);
        }
        self.shares.remove(key.scope(), (expiry, key.clone()), 0);
        Some(detail)
    }

    pub(crate) fn for_each_mut(&mut self, mut change: impl FnMut(&EvictedKey, &mut D)) {
        for (family, keys) in &mut self.families {
            for (&hash, (_, detail)) in keys {
                let family = Arc::clone(family);
                change(&EvictedKey { hash, family }, detail);
            }
        }
    }

    /// Returns the keys of any name and scope that have this idempotency key.
    pub fn with_key(&self, key: &str) -> impl Iterator<Item = (EvictedKey, &D)> {
        self.families.iter().filter_map(move |(family, keys)| {
            let (hash, family) = (family.hash_of(key), Arc::clone(family));
            Some((EvictedKey { hash, family }, &keys.get(&hash)?.1))
        })
    }
}

/// Logs the evictions of outcomes. An owner at its limit evicts one for each job, so only those that double the total are logged.
#[derive(Debug, Default)]
pub struct Evictions(u64);

impl Evictions {
    pub fn note(&mut self, limit: &str, key: Option<&JobKey>) {
        self.0 += 1;
        if self.0.is_power_of_two() {
            let (job, key) = key.map(|it| (it.name.as_str(), it.key.as_str())).unzip();
            let total = self.0;
            tracing::warn!(job, key, limit, total, "evicting retained outcomes early");
        }
    }
}
