//! At a gateway: the connections to notify when an app connects or disconnects (specification, section 9).

use std::collections::BTreeSet;

use hashbrown::HashMap;
use nacp_proto::AppId;

use crate::PeerId;

/// One watch is allowed per this many bytes of `memory_max`. The largest takes about a tenth of that.
const BYTES_PER_WATCH: u64 = 4096;

/// The least number of insertions between two sweeps.
const SWEEP_INTERVAL: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Watchers {
    /// Ordered, so that the order of notices is reproducible.
    by_app: HashMap<AppId, BTreeSet<PeerId>>,
    len: usize,
    capacity: usize,
    /// At least the size of the table after a sweep, which makes sweeping amortised O(1).
    until_sweep: usize,
}

impl Watchers {
    pub(crate) fn new(memory_max: u64) -> Self {
        Self {
            capacity: usize::try_from(memory_max / BYTES_PER_WATCH).unwrap_or(usize::MAX),
            ..Self::default()
        }
    }

    /// Adds a watch unless the table is full. Occasionally removes the watches that `is_live` rejects.
    pub(crate) fn insert(
        &mut self,
        app: &AppId,
        peer: PeerId,
        is_live: impl Fn(&AppId, PeerId) -> bool,
    ) {
        if self.until_sweep == 0 {
            self.by_app.retain(|app, peers| {
                peers.retain(|peer| is_live(app, *peer));
                !peers.is_empty()
            });
            self.len = self.by_app.values().map(BTreeSet::len).sum();
            self.until_sweep = self.len.max(SWEEP_INTERVAL);
        }
        self.until_sweep -= 1;
        if self.len < self.capacity {
            self.len += usize::from(self.by_app.entry(app.clone()).or_default().insert(peer));
        }
    }

    pub(crate) fn of(&self, app: &AppId) -> Option<&BTreeSet<PeerId>> {
        self.by_app.get(app)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_accepts_watches_again_after_a_sweep() {
        let app = |n: usize| AppId::new(format!("app-{n}")).unwrap();
        let mut watchers = Watchers::new(2 * BYTES_PER_WATCH);
        for n in 0..=SWEEP_INTERVAL {
            watchers.insert(&app(n), PeerId::default(), |name, _| *name == app(0));
        }
        let watched = (0..=SWEEP_INTERVAL).filter(|n| watchers.of(&app(*n)).is_some());
        assert_eq!(watched.collect::<Vec<_>>(), [0, SWEEP_INTERVAL]);
    }
}
