//! Apps take turns in the bulk lane of a connection to or from a gateway (specification, 7.1).
//!
//! A transport writes in order, so it gets only enough to keep it busy. The rest waits here, in one queue for each app.

use std::collections::VecDeque;

use hashbrown::HashMap;
use nacp_proto::{AppId, Encoded, Lane};

use super::notices::Naming;
use super::{Peer, Submitted, Submitter, transfers};
use crate::out::Out;

/// The transport gets no further message while this many bytes await acceptance. They fill one of its writes.
const AHEAD: u64 = 128 << 10;

/// The bytes of one turn.
const QUANTUM: u64 = 4 << 10;

/// A message of the bulk lane that the transport does not have yet.
#[derive(Debug)]
pub(super) struct Bulk {
    pub(super) encoded: Encoded,
    pub(super) of: Submitter,
    pub(super) naming: Option<Box<Naming>>,
}

/// A deficit round robin, so that apps get equal bytes whatever the size of their messages. No queue is empty.
#[derive(Debug, Default)]
pub(super) struct Turns {
    queues: HashMap<AppId, Queue>,
    order: VecDeque<AppId>,
}

#[derive(Debug, Default)]
struct Queue {
    messages: VecDeque<Bulk>,
    /// The bytes that it has sent in this turn. What exceeds the turn is taken from the next ones.
    spent: u64,
}

impl Turns {
    fn push(&mut self, app: &AppId, message: Bulk) {
        let queue = self.queues.entry(app.clone()).or_insert_with(|| {
            self.order.push_back(app.clone());
            Queue::default()
        });
        queue.messages.push_back(message);
    }

    fn pop(&mut self) -> Option<Bulk> {
        loop {
            let app = self.order.front()?;
            let queue = self.queues.get_mut(app)?;
            if self.order.len() == 1 {
                queue.spent = 0;
            } else if queue.spent >= QUANTUM {
                queue.spent -= QUANTUM;
                self.order.rotate_left(1);
                continue;
            }
            let message = queue.messages.pop_front()?;
            queue.spent += message.encoded.len() as u64;
            if queue.messages.is_empty() {
                self.queues.remove(app);
                self.order.pop_front();
            }
            return Some(message);
        }
    }
}

impl Peer {
    /// Sends a message after the earlier ones of `app`, which is its sender if it is relayed, and otherwise its subject or receiver.
    #[inline]
    pub(super) fn queue_bulk(&mut self, app: &AppId, message: Bulk, out: &mut Out) {
        let bytes = message.encoded.len() as u64;
        self.count_waiting(message.of, bytes);
        if bytes >= transfers::LARGE {
            self.watch_large(out);
        }
        if self.is_shared && (self.unaccepted_bytes >= AHEAD || self.turns.is_some()) {
            self.turns.get_or_insert_default().push(app, message);
        } else {
            self.hand_over(message, out);
        }
    }

    /// Refills the transport after it has accepted messages.
    #[inline]
    pub(crate) fn take_turns(&mut self, out: &mut Out) {
        if self.turns.is_some() {
            self.release(AHEAD, out);
        }
    }

    /// Hands all waiting messages to the transport, so that the end of the connection follows them.
    pub(crate) fn end_turns(&mut self, out: &mut Out) {
        self.release(u64::MAX, out);
    }

    fn release(&mut self, up_to: u64, out: &mut Out) {
        while self.unaccepted_bytes < up_to
            && let Some(message) = self.turns.as_mut().and_then(|turns| turns.pop())
        {
            self.hand_over(message, out);
        }
        self.turns.take_if(|turns| turns.order.is_empty());
    }

    #[inline]
    fn hand_over(&mut self, message: Bulk, out: &mut Out) {
        if let Some(naming) = message.naming
            && let Some(notice) = self.notice_for(*naming, out)
        {
            self.count_waiting(message.of, notice.len() as u64);
            self.transmit_bulk(notice, message.of, out);
        }
        self.transmit_bulk(message.encoded, message.of, out);
    }

    #[inline]
    fn transmit_bulk(&mut self, encoded: Encoded, of: Submitter, out: &mut Out) {
        let bytes = encoded.len() as u64;
        self.unaccepted_bytes += bytes;
        self.count_carried(bytes);
        self.bulk.push_back(Submitted { bytes, of });
        self.transmit(Lane::Bulk, encoded, out);
    }
}
