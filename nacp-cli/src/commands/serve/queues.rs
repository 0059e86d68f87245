use std::collections::HashMap;
use std::{fmt, mem};

use nacp::monitor::{LinkInfo, LinkState};
use nacp::proto::AppId;
use serde::Serialize;

use crate::ui::depth::Depth;

/// What one link holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Queues {
    backlog: Depth,
    in_flight: Depth,
    ack_pending: Depth,
    subscriptions: usize,
    replayed: u64,
}

/// Finds the links whose queues have changed between snapshots. The library has no event for that.
#[derive(Debug, Default)]
pub(super) struct Sampler {
    links: HashMap<AppId, Sampled>,
}

/// A link of the last snapshot.
#[derive(Debug)]
struct Sampled {
    state: LinkState,
    shown: Option<Queues>,
}

impl Sampler {
    /// Returns the changed queues, ordered by app.
    pub(super) fn changes(&mut self, links: Vec<LinkInfo>) -> Vec<(AppId, Queues)> {
        let before = mem::take(&mut self.links);
        let mut changes = Vec::new();
        for link in links {
            let last = before.get(&link.app);
            let mut shown = last.and_then(|last| last.shown);
            // After a change of state it waits for the next snapshot, so that the line about that change comes first.
            let is_steady = last.is_some_and(|last| last.state == link.state);
            let queues = Queues::from(&link);
            if is_steady && shown != Some(queues) {
                shown = Some(queues);
                changes.push((link.app.clone(), queues));
            }
            let state = link.state;
            self.links.insert(link.app, Sampled { state, shown });
        }
        changes.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        changes
    }
}

impl From<&LinkInfo> for Queues {
    fn from(link: &LinkInfo) -> Self {
        Self {
            backlog: link.backlog.into(),
            in_flight: link.in_flight.into(),
            ack_pending: link.ack_pending.into(),
            subscriptions: link.subscriptions,
            replayed: link.replayed,
        }
    }
}

impl fmt::Display for Queues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "backlog {}", self.backlog.count)?;
        if self.in_flight.count > 0 {
            write!(f, ", in flight {}", self.in_flight.count)?;
        }
        write!(f, ", ack-pending {}", self.ack_pending.count)?;
        write!(f, ", subscriptions {}", self.subscriptions)?;
        if self.replayed > 0 {
            write!(f, ", replayed {}", self.replayed)?;
        }
        Ok(())
    }
}
