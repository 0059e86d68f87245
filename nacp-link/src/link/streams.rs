use hashbrown::{HashMap, HashSet};
use nacp_proto::{MessageId, Text};

use crate::link::items::Items;

/// Our subscriptions at the app, by the ids of the messages that made them.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    streams: HashMap<MessageId, Stream>,
    /// The current message id of each subscription, which changes on resubscription.
    current: HashMap<u64, MessageId>,
    /// Those without a user, until the unsubscribe is answered: late hits must not cause another.
    ended: HashSet<MessageId>,
    count: u64,
}

#[derive(Debug)]
pub(crate) struct Stream {
    /// The user's name for it, which stays the same.
    pub(crate) number: u64,
    pub(crate) pattern: Text,
    pub(crate) items: Items,
    /// Whether it was ever answered: from then on its end concerns the user.
    pub(crate) is_live: bool,
}

impl Streams {
    /// A new subscription of the user's; its number.
    pub(crate) fn open(&mut self, id: MessageId, pattern: Text) -> u64 {
        self.count += 1;
        let stream = Stream {
            number: self.count,
            pattern,
            items: Items::default(),
            is_live: false,
        };
        self.insert(id, stream);
        self.count
    }

    pub(crate) fn insert(&mut self, id: MessageId, stream: Stream) {
        self.current.insert(stream.number, id.clone());
        self.streams.insert(id, stream);
    }

    pub(crate) fn get_mut(&mut self, id: &MessageId) -> Option<&mut Stream> {
        self.streams.get_mut(id)
    }

    pub(crate) fn remove(&mut self, id: &MessageId) -> Option<Stream> {
        let stream = self.streams.remove(id)?;
        self.current.remove(&stream.number);
        Some(stream)
    }

    /// Where the user's subscription of this number is now.
    pub(crate) fn current(&self, number: u64) -> Option<MessageId> {
        self.current.get(&number).cloned()
    }

    /// Marks a subscription as ended, even if it was never known here.
    pub(crate) fn end(&mut self, id: MessageId) {
        drop(self.remove(&id));
        self.ended.insert(id);
    }

    /// The user's, in the order in which they were opened.
    pub(crate) fn open_ones(&self) -> Vec<MessageId> {
        let mut open: Vec<_> = self.current.iter().collect();
        open.sort_unstable_by_key(|(number, _)| **number);
        open.into_iter().map(|(_, id)| id.clone()).collect()
    }

    /// The app has confirmed the end of a subscription.
    pub(crate) fn end_confirmed(&mut self, id: &MessageId) {
        self.ended.remove(id);
    }

    /// The app has forgotten all that had ended.
    pub(crate) fn forget_ended(&mut self) {
        self.ended.clear();
    }

    /// Those whose end the app has not confirmed.
    pub(crate) const fn ended(&self) -> &HashSet<MessageId> {
        &self.ended
    }

    pub(crate) fn len(&self) -> usize {
        self.streams.len()
    }
}
