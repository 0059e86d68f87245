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

/// An ordered stream of link state changes, which ends when the node terminates.
///
/// It buffers the newest 1024 unread changes.
#[derive(Debug)]
#[must_use = "dropping the watch ends it"]
pub struct LinkWatch {
    pub(crate) queue: Arc<WatchQueue>,
}

impl LinkWatch {
    /// Receives the next change, or `None` once the app has terminated.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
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
