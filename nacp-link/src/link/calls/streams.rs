//! Our subscriptions to the app's bus (specification, section 8).

use hashbrown::{HashMap, HashSet};
use nacp_proto::{MessageId, Outcome, Payload, Response, Text};

use super::Items;
use crate::link::context::Context;
use crate::out::Out;
use crate::{Event, StreamEnd};

/// The limit on unconfirmed unsubscribes. Beyond it, events for unknown subscriptions trigger no unsubscribe.
const MAX_CLOSING: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Streams {
    /// By the id of the subscribe, which changes when a subscription is renewed.
    by_id: HashMap<MessageId, Stream>,
    ids: HashMap<u64, MessageId>,
    /// Those whose unsubscribe is unanswered. Their late events must not cause another. Boxed to keep an idle link small.
    closing: Option<Box<HashSet<MessageId>>>,
    last_number: u64,
}

#[derive(Debug)]
pub(crate) struct Stream {
    /// Identifies it to the application.
    number: u64,
    pattern: Text,
    items: Items,
    /// Whether the app has ever confirmed it. Only then does it have a reader.
    is_confirmed: bool,
}

impl Streams {
    /// Adds a subscription, and returns its number.
    pub(crate) fn open(&mut self, id: MessageId, pattern: Text) -> u64 {
        self.last_number += 1;
        let stream = Stream {
            number: self.last_number,
            pattern,
            items: Items::default(),
            is_confirmed: false,
        };
        self.insert(id, stream);
        self.last_number
    }

    /// Restores a removed subscription under a new id. Its next event reports a gap.
    pub(crate) fn renew(&mut self, id: MessageId, mut stream: Stream) {
        stream.items = Items::after_gap();
        self.insert(id, stream);
    }

    fn insert(&mut self, id: MessageId, stream: Stream) {
        self.ids.insert(stream.number, id.clone());
        self.by_id.insert(id, stream);
    }

    pub(crate) fn remove(&mut self, id: &MessageId) -> Option<Stream> {
        let stream = self.by_id.remove(id)?;
        self.ids.remove(&stream.number);
        Some(stream)
    }

    pub(super) fn handle_response(&mut self, cx: &Context, response: &Response, out: &mut Out) {
        let id = &response.parent_id;
        if let Outcome::NotOk { why } = &response.outcome {
            self.end(cx, id, StreamEnd::Refused { why: why.clone() }, out);
        } else if let Some(stream) = self.get_mut(id) {
            stream.is_confirmed = true;
        }
    }

    pub(super) fn end(&mut self, cx: &Context, id: &MessageId, reason: StreamEnd, out: &mut Out) {
        if let Some(stream) = self.remove(id) {
            stream.end(cx, reason, out);
        }
    }

    /// Marks a subscription as being unsubscribed, even if it was never known here.
    pub(crate) fn close(&mut self, id: MessageId) {
        self.remove(&id);
        self.closing.get_or_insert_default().insert(id);
    }

    pub(super) fn closed(&mut self, id: &MessageId) {
        if let Some(closing) = &mut self.closing {
            closing.remove(id);
        }
    }

    pub(super) fn forget_closing(&mut self) {
        self.closing = None;
    }

    pub(super) fn is_closing(&self, id: &MessageId) -> bool {
        self.closing.as_ref().is_some_and(|ids| ids.contains(id))
    }

    pub(crate) fn may_close_orphan(&self) -> bool {
        self.closing.as_ref().map_or(0, |ids| ids.len()) < MAX_CLOSING
    }

    pub(crate) fn knows(&self, id: &MessageId) -> bool {
        self.by_id.contains_key(id) || self.is_closing(id)
    }

    pub(super) fn get_mut(&mut self, id: &MessageId) -> Option<&mut Stream> {
        self.by_id.get_mut(id)
    }

    pub(crate) fn id_of(&self, number: u64) -> Option<MessageId> {
        self.ids.get(&number).cloned()
    }

    /// Returns those that have a reader, oldest first.
    pub(crate) fn confirmed(&self) -> Vec<MessageId> {
        self.select(|stream| stream.is_confirmed)
    }

    /// Returns those whose pattern is meant, oldest first.
    pub(crate) fn with_pattern(&self, is_meant: fn(&str) -> bool) -> Vec<MessageId> {
        self.select(|stream| is_meant(&stream.pattern))
    }

    fn select(&self, is_meant: impl Fn(&Stream) -> bool) -> Vec<MessageId> {
        let mut open = Vec::from_iter(self.by_id.iter().filter(|(_, stream)| is_meant(stream)));
        open.sort_unstable_by_key(|(_, stream)| stream.number);
        open.into_iter().map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }
}

impl Stream {
    pub(crate) const fn pattern(&self) -> &Text {
        &self.pattern
    }

    /// Passes the events that are not duplicates to the reader.
    pub(super) fn deliver(
        &mut self,
        cx: &Context,
        name: &Text,
        events: impl Iterator<Item = (Option<u64>, Payload)>,
        out: &mut Out,
    ) {
        let stream = cx.stream_id(self.number);
        for (seq, payload) in events {
            if let Some(item) = self.items.take(seq) {
                out.tell(Event::Notified {
                    stream,
                    from: cx.app.clone(),
                    hit_sub_name: name.clone(),
                    payload,
                    missed: item.missed,
                });
            }
        }
    }

    pub(crate) fn end(self, cx: &Context, reason: StreamEnd, out: &mut Out) {
        if self.is_confirmed {
            out.stream_ended(cx.stream_id(self.number), reason);
        }
    }
}
