//! A worker's evicted keys, each of which lasts as long as its outcome would have (specification, 15.3.14).

use std::time::{Duration, Instant};

use crate::ids::JobKey;
use crate::io::after;
use crate::owner::clock::WallClock;
use crate::owner::evicted::{EvictedKey, EvictedKeys};
use crate::owner::record::Lifetime;
use crate::worker::store::Store;

#[derive(Debug)]
pub(super) struct Keys {
    /// They expire in microseconds since `origin`.
    keys: EvictedKeys<Lifetime>,
    origin: Instant,
}

impl Keys {
    pub(super) fn new(max_per_share: usize, now: Instant) -> Self {
        Self {
            keys: EvictedKeys::new(max_per_share),
            origin: now,
        }
    }

    pub(super) const fn all(&self) -> &EvictedKeys<Lifetime> {
        &self.keys
    }

    /// Returns the key that expires first, and when.
    pub(super) fn oldest(&self) -> Option<(Instant, EvictedKey)> {
        let (expiry, key) = self.keys.oldest()?;
        Some((after(self.origin, Duration::from_micros(expiry)), key))
    }

    /// Adds the key of an outcome that the next write deletes.
    pub(super) fn add(
        &mut self,
        key: &JobKey,
        expires: Instant,
        lifetime: Lifetime,
        store: &mut Store,
    ) {
        let key = EvictedKey::of(key);
        store.save_evicted(&key, Some(&lifetime));
        self.restore(key, expires, lifetime, store);
    }

    /// Adds a key that the store has.
    pub(super) fn restore(
        &mut self,
        key: EvictedKey,
        expires: Instant,
        lifetime: Lifetime,
        store: &mut Store,
    ) {
        let expiry = expires.saturating_duration_since(self.origin).as_micros();
        let expiry = u64::try_from(expiry).unwrap_or(u64::MAX);
        if let Some((displaced, _)) = self.keys.insert(key, expiry, lifetime) {
            store.save_evicted(&displaced, None);
        }
    }

    pub(super) fn remove(&mut self, key: &EvictedKey, store: &mut Store) {
        if self.keys.remove(key).is_some() {
            store.save_evicted(key, None);
        }
    }

    /// Moves the stored times as far as the wall clock has stepped.
    pub(super) fn handle_clock_step(
        &mut self,
        [old, new]: [&WallClock; 2],
        now: Instant,
        store: &mut Store,
    ) {
        self.keys.for_each_mut(|key, lifetime| {
            let left = lifetime.until.saturating_sub(old.micros(now));
            lifetime.until = new.micros(now).saturating_add(left);
            store.save_evicted(key, Some(lifetime));
        });
    }
}
