//! Batching of events into one message (specification, section 7).

use nacp_proto::{Body, MessageId, Payload, Text};
use nacp_queue::Rank;

use crate::link::Link;
use crate::link::served::Subscription;
use crate::out::Out;
use crate::{LinkState, Refused};

/// Events in one message, and the bytes of their payloads: a message's head is lost among them, and the reader
/// has the first while we write the next.
const MOST_EVENTS: usize = 256;
const MOST_BYTES: usize = 16 << 10;

/// Events that one subscription was hit by, under one name and one after the other.
#[derive(Debug)]
pub(crate) struct Joined {
    subscription: MessageId,
    pattern: Text,
    name: Text,
    /// The place of the first in the stream.
    seq: u64,
    payloads: Vec<Payload>,
    bytes: usize,
}

/// What waits on one link, in the order of the first events.
#[derive(Debug, Default)]
pub(crate) struct Joining {
    joined: Vec<Joined>,
    bytes: usize,
}

impl Joining {
    /// Lets an event wait. It goes out before anything that is sent behind it.
    pub(super) fn add(
        &mut self,
        (subscription, held): (&MessageId, &mut Subscription),
        name: &Text,
        payload: &Payload,
    ) {
        let fits = |joined: &&mut Joined| {
            joined.name == *name
                && joined.payloads.len() < MOST_EVENTS
                && joined.bytes + payload.len() <= MOST_BYTES
        };
        let seq = held.items;
        held.items += 1;
        self.bytes += payload.len();
        let before = held.joining.and_then(|at| self.joined.get_mut(at));
        if let Some(joined) = before.filter(fits) {
            joined.bytes += payload.len();
            return joined.payloads.push(payload.clone());
        }
        held.joining = Some(self.joined.len());
        self.joined.push(Joined {
            subscription: subscription.clone(),
            pattern: held.pattern.clone(),
            name: name.clone(),
            seq,
            payloads: vec![payload.clone()],
            bytes: payload.len(),
        });
    }
}

impl Link {
    /// Whether an event may wait for others: the app can take them apart, and there is room for all.
    pub(super) fn may_join(&self, payload: &Payload) -> bool {
        self.knows_additions()
            && !self.config.is_strict()
            && payload.len() <= MOST_BYTES
            && self.max_message_bytes() >= 2 * MOST_BYTES as u64
            && self.has_spare_room(payload.len())
    }

    /// Whether so many bytes more leave half of the backlog to what must not be skipped.
    pub(super) fn has_spare_room(&self, bytes: usize) -> bool {
        let (backlog, waiting) = (self.outbox.backlog(), &self.joining);
        let count = backlog.count + waiting.joined.len();
        let bytes = backlog.bytes + (waiting.bytes + bytes) as u64;
        self.state == LinkState::Online
            && !self.is_leaving()
            && (self.outbox.is_empty() || self.has_memory())
            && (count == 0
                || (count < backlog.caps.count() / 2 && bytes < backlog.caps.bytes() / 2))
    }

    /// Nothing more is waited for.
    #[inline]
    pub(crate) fn send_joined(&mut self, out: &mut Out) {
        if !self.joining.joined.is_empty() {
            self.queue_joined(out);
        }
    }

    fn queue_joined(&mut self, out: &mut Out) {
        for joined in std::mem::take(&mut self.joining).joined {
            if let Some(held) = self.served.subscriptions.get_mut(&joined.subscription) {
                held.joining = None;
            }
            let count = joined.payloads.len() as u64;
            let body = Body::Notify {
                parent_id: joined.subscription,
                target_sub_name: joined.pattern,
                hit_sub_name: joined.name,
                payload: match joined.payloads.as_slice() {
                    [payload] => payload.clone(),
                    payloads => Payload::array(payloads),
                },
                seq: Some(joined.seq),
                joined: (count > 1).then_some(count),
            };
            // There was room for it when the first event came. Should a message be lost all the same, the
            // numbers of the next tell the reader.
            if self.send(body, Rank::Droppable, None, out) == Err(Refused::Full) {
                (0..count).for_each(|_| self.report_dropped_notify(out));
            }
        }
    }
}
