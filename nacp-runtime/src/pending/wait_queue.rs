//! The senders that wait for capacity on each link.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Wake, Waker};

use hashbrown::HashMap;
use nacp_proto::AppId;
use tokio::sync::{Mutex, Notify};

/// The first sender holds `front` and retries on each notification. Tokio's mutex keeps the others in order.
#[derive(Debug, Default)]
pub(crate) struct WaitQueue {
    pub(crate) front: Mutex<()>,
    pub(crate) changed: Notify,
    /// How often the app's name has passed to another principal. It changes only under the driver's lock.
    principal: AtomicU32,
}

impl WaitQueue {
    /// Returns a number that must be the same when a send leaves as when it began to wait (specification, 10.1.2).
    pub(crate) fn principal(&self) -> u32 {
        self.principal.load(Ordering::Relaxed)
    }
}

impl Wake for WaitQueue {
    fn wake(self: Arc<Self>) {
        self.changed.notify_one();
    }
}

#[derive(Debug, Default)]
pub(crate) struct WaitQueues(HashMap<AppId, (Arc<WaitQueue>, usize)>);

impl WaitQueues {
    #[inline]
    pub(crate) fn len(&self, app: &AppId) -> usize {
        if self.0.is_empty() {
            return 0;
        }
        self.0.get(app).map_or(0, |(_, len)| *len)
    }

    pub(crate) fn waker(&self, app: &AppId) -> Option<Waker> {
        self.0.get(app).map(|(queue, _)| Arc::clone(queue).into())
    }

    pub(crate) fn wakers(&self) -> impl Iterator<Item = Waker> {
        self.0.values().map(|(queue, _)| Arc::clone(queue).into())
    }

    pub(crate) fn handle_principal_changed(&self, app: &AppId) {
        if let Some((queue, _)) = self.0.get(app) {
            queue.principal.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the queue and its [`principal`](WaitQueue::principal).
    pub(crate) fn enter(&mut self, app: &AppId) -> (Arc<WaitQueue>, u32) {
        let (queue, len) = self.0.entry(app.clone()).or_default();
        *len += 1;
        (Arc::clone(queue), queue.principal())
    }

    pub(crate) fn leave(&mut self, app: &AppId) {
        self.0
            .entry(app.clone())
            .and_replace_entry_with(|_, (queue, len)| (len > 1).then(|| (queue, len - 1)));
    }
}
