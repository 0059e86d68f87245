use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use nacp_link::LinkChange;

use crate::queue::ItemQueue;

pub(crate) type WatchQueue = ItemQueue<LinkChange>;

/// Changes that a watch holds. The state that matters is the last of each app, and
/// `links` has it.
pub(crate) const CAPACITY: usize = 1024;

/// The changes of all links from now on, in order, as a stream. Ends with the node.
///
/// It holds the newest 1024 changes that are not read.
#[derive(Debug)]
#[must_use = "dropping the watch ends it"]
pub struct LinkWatch {
    pub(crate) queue: Arc<WatchQueue>,
}

impl LinkWatch {
    /// The next change; `None` when the node has ended.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no change.
    pub async fn next(&mut self) -> Option<LinkChange> {
        self.queue.recv().await.map(|(change, _)| change)
    }
}

impl Stream for LinkWatch {
    type Item = LinkChange;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<LinkChange>> {
        let change = ready!(self.queue.poll(cx));
        Poll::Ready(change.map(|(change, _)| change))
    }
}
