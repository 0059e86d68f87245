//! Values that exist for each caller while they are in use.

use std::hash::Hash;
use std::sync::Arc;

use hashbrown::HashMap;
use nacp_proto::AppId;

/// Unused values that may be kept in any case, so that a few steady callers allocate nothing.
const MIN_KEPT: usize = 8;

/// Holds at most twice as many values as were in use at its last clean-up.
pub(crate) struct PerCaller<T, K = AppId> {
    values: HashMap<K, Arc<T>>,
    in_use: usize,
}

impl<T, K> Default for PerCaller<T, K> {
    fn default() -> Self {
        Self {
            values: HashMap::new(),
            in_use: 0,
        }
    }
}

impl<T: Default, K: Clone + Eq + Hash> PerCaller<T, K> {
    /// Returns the caller's value. It stays the same as long as a clone of it exists.
    #[inline]
    pub(crate) fn get(&mut self, caller: &K) -> Arc<T> {
        if let Some(value) = self.values.get(caller) {
            return Arc::clone(value);
        }
        if self.values.len() >= MIN_KEPT.max(2 * self.in_use) {
            self.values.retain(|_, value| Arc::strong_count(value) > 1);
            self.in_use = self.values.len();
        }
        Arc::clone(self.values.entry(caller.clone()).or_default())
    }

    pub(crate) fn remove(&mut self, caller: &K) -> Option<Arc<T>> {
        self.values.remove(caller)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<T>> {
        self.values.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_in_use_outlast_a_clean_up() {
        let mut values = PerCaller::<()>::default();
        let caller = |n: u32| AppId::new(n.to_string()).unwrap();
        let held = values.get(&caller(0));
        let most = (1..1000).map(|n| {
            values.get(&caller(n));
            values.values().count()
        });
        assert_eq!(most.max(), Some(MIN_KEPT));
        assert!(Arc::ptr_eq(&held, &values.get(&caller(0))));
    }
}
