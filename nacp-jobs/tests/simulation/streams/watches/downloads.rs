//! What the second sweep adds to a plan. It has its own generator, so that a seed keeps its faults and its other requests.

use super::plan::{Action, Actions, Cluster, Kind, Leave, Plan, near};
use crate::rng::Rng;

/// The most that an item takes to travel, if it exceeds the window.
const TRAVEL: u64 = 500;

/// A resumed download. Its items are numbered from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Download {
    /// Distinguishes its items from those of the others.
    tag: u64,
    pub(super) items: u64,
    /// Each item whose number is a multiple of this exceeds the first window.
    pub(super) large_every: u64,
    pub(super) write_time: u64,
    pub(super) read_time: u64,
    /// Whether the handler fails after the last item.
    pub(super) fails: bool,
    /// Whether the handler returns `Ok` as soon as it learns of a shutdown.
    pub(super) is_hasty: bool,
}

impl Download {
    fn new(rng: &mut Rng, tag: u64) -> Self {
        Self {
            tag,
            items: rng.pick(&[0, 1, 5, 20, 20]),
            large_every: rng.pick(&[1, 4, u64::MAX, u64::MAX]),
            write_time: rng.pick(&[0, 10, 150, 600]),
            read_time: rng.pick(&[0, 0, 40, 600]),
            fails: rng.one_in(6),
            is_hasty: rng.one_in(2),
        }
    }

    pub(super) const fn value(self, number: u64) -> u64 {
        self.tag << 32 | number
    }
}

pub(super) fn add(
    rng: &mut Rng,
    cluster: &mut Cluster,
    plans: &mut Vec<Plan>,
    actions: &mut Actions,
) {
    cluster.leaves = std::array::from_fn(|_| !rng.one_in(4));
    cluster.drain_limit = rng.pick(&[1000, 8000]);
    // The other actions gather around the faults.
    let moments: Vec<_> = actions.iter().map(|(at, ..)| *at.max(&500)).collect();
    for _ in 0..rng.index(4) {
        let downtime = rng.pick(&[1, 100, 1500]);
        let awaited = (!rng.one_in(3)).then(|| rng.index(cluster.clients.end));
        let stop = rng.pick(&[
            Action::Terminate { downtime, awaited },
            Action::Drain { downtime },
        ]);
        actions.push((near(rng, &moments), cluster.server(rng), stop));
    }
    for _ in 0..6 {
        let (index, client) = (plans.len(), rng.index(cluster.clients.end));
        plans.push(Plan {
            client,
            server: (!rng.one_in(3)).then(|| cluster.server(rng)),
            kind: Kind::Resumed(Download::new(rng, index as u64)),
            awaits_start: false,
            middleware: rng.pick(&[0, 0, 20, 200]),
        });
        let at = near(rng, &moments).saturating_sub(rng.pick(&[0, 200, 1500]));
        actions.push((at, client, Action::Open(index)));
        if rng.one_in(8) {
            let leave = Action::Leave(index, Leave::Release);
            actions.push((near(rng, &moments).max(at), client, leave));
        }
    }
}

/// Returns the time that the downloads take on a sound network if they run one after another, or `None` if there are none.
pub(super) fn longest(plans: &[Plan]) -> Option<u64> {
    let times = plans.iter().filter_map(|plan| match plan.kind {
        Kind::Resumed(it) => Some((it.items + 1) * (it.write_time + it.read_time + TRAVEL)),
        _ => None,
    });
    times.reduce(|sum, time| sum + time)
}
