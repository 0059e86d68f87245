use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hashbrown::HashMap;
use nacp_bus::{Key, Matcher, Pattern};
use nacp_link::SubscriptionId;
use nacp_proto::AppId;

/// What remote apps listen for on our bus.
#[derive(Debug, Default)]
pub(crate) struct Remotes {
    patterns: Matcher<(SubscriptionId, AppId)>,
    keys: HashMap<SubscriptionId, Key>,
    /// How many there are, for who does not hold the lock.
    count: Arc<AtomicUsize>,
}

impl Remotes {
    pub(crate) fn new(count: &Arc<AtomicUsize>) -> Self {
        Self {
            count: Arc::clone(count),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, subscription: SubscriptionId, app: AppId, pattern: &str) {
        // The node has checked the length.
        if let Ok(pattern) = Pattern::parse_within(pattern, usize::MAX) {
            let remote = (subscription.clone(), app);
            let key = self.patterns.insert(&pattern, remote);
            self.keys.insert(subscription, key);
        }
        self.count.store(self.keys.len(), Ordering::Release);
    }

    pub(crate) fn remove(&mut self, subscription: &SubscriptionId) {
        if let Some(key) = self.keys.remove(subscription) {
            self.patterns.remove(key);
        }
        self.count.store(self.keys.len(), Ordering::Release);
    }

    /// Calls `hit` with each subscription that an event hits, and its app. Returns how many there were.
    pub(crate) fn each_hit(
        &self,
        name: &str,
        mut hit: impl FnMut(&SubscriptionId, &AppId),
    ) -> usize {
        let mut hits = 0;
        self.patterns
            .for_each_match(name, |_, (subscription, app)| {
                hits += 1;
                hit(subscription, app);
            });
        hits
    }
}
