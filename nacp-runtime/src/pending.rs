//! What this app's own futures wait for: responses, capacity, jobs, streams and subscribed events.

pub(crate) mod inbox;
pub(crate) mod inboxes;
pub(crate) mod streams;
pub(crate) mod subscriptions;
pub(crate) mod wait_queue;
mod watches;

use crate::sync::waiters::Waiters;

/// Independent tables.
#[derive(Default)]
pub(crate) struct Pending {
    pub(crate) tokens: Waiters,
    pub(crate) senders: wait_queue::WaitQueues,
    pub(crate) inboxes: inboxes::Inboxes,
    pub(crate) streams: streams::StreamWakers,
    pub(crate) subscriptions: subscriptions::Subscriptions,
    pub(crate) watched: watches::WatchedApps,
    /// The events received so far. It orders those of different subscriptions.
    pub(crate) arrivals: u64,
}
