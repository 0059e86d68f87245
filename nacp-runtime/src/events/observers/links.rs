use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use nacp_link::LinkChange;

use crate::sync::queue::ItemQueue;
use crate::sync::wakes::Wakes;

/// The unread changes that a watch holds.
const CAPACITY: usize = 1024;

/// An ordered stream of link state changes, which ends when the node terminates.
///
/// It buffers the newest 1024 unread changes.
#[derive(Debug)]
#[must_use = "dropping the watch ends it"]
pub struct LinkWatch {
    pub(crate) queue: Arc<ItemQueue<LinkChange>>,
}

impl LinkWatch {
    /// Receives the next change, or `None` once the app has terminated.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<LinkChange> {
        futures_util::StreamExt::next(self).await
    }
}

impl Stream for LinkWatch {
    type Item = LinkChange;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<LinkChange>> {
        let change = ready!(self.queue.poll(cx));
        Poll::Ready(change.map(|(change, _)| change))
    }
}

#[derive(Default)]
pub(crate) struct Watches(Vec<Weak<ItemQueue<LinkChange>>>);

impl Watches {
    pub(crate) fn add(&mut self) -> LinkWatch {
        if self.0.len() == self.0.capacity() {
            self.0.retain(|watch| watch.strong_count() > 0);
        }
        let queue = Arc::new(ItemQueue::new(CAPACITY));
        self.0.push(Arc::downgrade(&queue));
        LinkWatch { queue }
    }

    pub(crate) fn push(&mut self, change: &LinkChange, wakes: &mut Wakes) {
        self.0.retain(|watch| watch.strong_count() > 0);
        let watches = self.0.iter().filter_map(Weak::upgrade);
        wakes.wake(watches.filter_map(|watch| watch.push(change.clone(), None).reader));
    }

    pub(crate) fn end(&mut self, wakes: &mut Wakes) {
        wakes.wake(
            self.0
                .drain(..)
                .filter_map(|watch| watch.upgrade()?.end(())),
        );
    }
}
