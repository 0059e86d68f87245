//! Limits the values that one app's watches hold (specification, 17.9.1).
//!
//! A value is encoded for its watch, so unlike another stream's last item it is no memory that the application would hold anyway.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use nacp_proto::AppId;

use super::budget::{MIN_WINDOW, MemoryMax};
use crate::ids::StreamOwner;

#[derive(Debug, Default)]
pub(super) struct Values(HashMap<AppId, Share>);

#[derive(Debug, Default)]
struct Share {
    bytes: u64,
    /// The size of each value that is not yet acknowledged.
    sizes: HashMap<StreamOwner, u64>,
    /// The watches that wait to send a value, by their tickets.
    queue: BTreeMap<u64, StreamOwner>,
    tickets: HashMap<StreamOwner, u64>,
    last_ticket: u64,
}

impl Values {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether a watch may take a value now. Otherwise it is queued.
    pub(super) fn admit(&mut self, app: &AppId, owner: StreamOwner, max: MemoryMax) -> bool {
        let Some(share) = self.0.get_mut(app) else {
            return true;
        };
        share.tickets.entry(owner).or_insert_with(|| {
            share.last_ticket += 1;
            share.queue.insert(share.last_ticket, owner);
            share.last_ticket
        });
        let is_admitted = self.next(app, max) == Some(owner);
        if is_admitted {
            self.dequeue(app, owner);
        }
        is_admitted
    }

    pub(super) fn insert(&mut self, app: &AppId, owner: StreamOwner, bytes: u64) {
        // A smaller one is always charged to its link.
        if bytes > MIN_WINDOW {
            let share = self.0.entry(app.clone()).or_default();
            *share.sizes.entry(owner).or_default() += bytes;
            share.bytes += bytes;
        }
    }

    pub(super) fn release(&mut self, app: &AppId, owner: StreamOwner) {
        self.change(app, |share| {
            share.bytes -= share.sizes.remove(&owner).unwrap_or(0)
        });
    }

    pub(super) fn dequeue(&mut self, app: &AppId, owner: StreamOwner) {
        self.change(app, |share| {
            if let Some(ticket) = share.tickets.remove(&owner) {
                share.queue.remove(&ticket);
            }
        });
    }

    /// Returns the queued watch whose turn has come.
    pub(super) fn next(&self, app: &AppId, max: MemoryMax) -> Option<StreamOwner> {
        let share = self.0.get(app).filter(|it| max.is_modest(it.bytes))?;
        share.queue.values().next().copied()
    }

    fn change(&mut self, app: &AppId, change: impl FnOnce(&mut Share)) {
        if let Some(share) = self.0.get_mut(app) {
            change(share);
            if share.sizes.is_empty() && share.tickets.is_empty() {
                self.0.remove(app);
            }
        }
    }
}
