//! The events of several subscriptions, in the order of their arrival.

use nacp::Undelivered;
use nacp::events::{Notification, StreamEnd, Subscription};

#[derive(Default)]
pub(super) struct Merged {
    subscriptions: Vec<Subscription>,
    /// The index of each subscription's pattern.
    patterns: Vec<usize>,
    /// The patterns that the app left without confirming.
    unconfirmed: Vec<usize>,
}

/// What one of the patterns brings, by its index.
pub(super) enum Heard {
    Event(usize, Notification),
    /// The last of its pattern.
    Ended(usize, StreamEnd),
}

impl Merged {
    /// Takes the subscription of each pattern, or `None` if the app left first.
    pub(super) fn new(subscriptions: impl Iterator<Item = Option<Subscription>>) -> Self {
        let mut merged = Self::default();
        for (pattern, subscription) in subscriptions.enumerate() {
            if let Some(subscription) = subscription {
                merged.subscriptions.push(subscription);
                merged.patterns.push(pattern);
            } else {
                merged.unconfirmed.push(pattern);
            }
        }
        merged
    }

    /// Returns `None` once every pattern has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Heard> {
        if let Some(pattern) = self.unconfirmed.pop() {
            let end = StreamEnd::Undelivered(Undelivered::PeerGone);
            return Some(Heard::Ended(pattern, end));
        }
        if self.subscriptions.is_empty() {
            return None;
        }
        Some(match Subscription::next_of(&mut self.subscriptions).await {
            (index, Some(event)) => Heard::Event(self.patterns[index], event),
            (index, None) => {
                let end = self.subscriptions.remove(index).ended();
                let end = end.unwrap_or(StreamEnd::Undelivered(Undelivered::Terminated));
                Heard::Ended(self.patterns.remove(index), end)
            }
        })
    }
}
