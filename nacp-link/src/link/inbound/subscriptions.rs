//! The app's subscriptions to our bus, and the batching of their events (specification, sections 7 and 8).

use nacp_proto::{Body, MessageId, Payload, Response, Text};
use nacp_queue::Load;
use serde::{Deserialize, Serialize};

use super::Inbound;
use crate::link::context::Context;
use crate::link::memory::subscription_cost;
use crate::out::Out;
use crate::report::Reason;
use crate::{Event, Undelivered, Wish, exposure};

/// A batch of this size makes its envelope negligible, and the app can read it while we write the next.
const MAX_BATCH_EVENTS: usize = 256;
const MAX_BATCH_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(super) struct Subscription {
    pattern: Text,
    /// The number of its next event.
    seq: u64,
    /// The index of its last batch.
    batch: Option<usize>,
    /// The session's epoch in which it arrived.
    pub(super) epoch: u32,
}

/// The events that are not in the outbox yet, in the order of each batch's first.
#[derive(Debug, Default)]
pub(super) struct Batches {
    list: Vec<Batch>,
    bytes: u64,
}

/// Consecutive events of one name for one subscription.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The index from which all batches up to this one have its name. An event that joins an earlier batch overtakes another name.
    run: usize,
    subscription: MessageId,
    pattern: Text,
    name: Text,
    /// The number of the first.
    seq: u64,
    payloads: Vec<Payload>,
    bytes: usize,
}

/// The payload of the response that confirms a subscribe.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Granted {
    target_sub_id: Text,
}

impl Inbound {
    /// Adds a subscription. Returns the payload of the response.
    pub(crate) fn subscribe(
        &mut self,
        cx: &Context,
        id: &MessageId,
        pattern: &Text,
        out: &mut Out,
    ) -> Result<Payload, Reason> {
        self.check_subscribe(cx, pattern).inspect_err(|reason| {
            if *reason == Reason::Forbidden && out.may_warn() {
                tracing::warn!(app = %cx.app, pattern = pattern.as_str(), "refusing a subscription: to allow it, grant `Allowed::hear`, or add `watch = [\"*\"]` in a configuration file");
            }
        })?;
        // A duplicate whose id has left the deduplication window changes nothing.
        if !self.subscriptions.contains_key(id) {
            let subscription = Subscription {
                pattern: pattern.clone(),
                seq: 0,
                batch: None,
                epoch: cx.session.epoch(),
            };
            self.subscriptions.insert(id.clone(), subscription);
            self.subscribed += subscription_cost(pattern);
            out.tell(Event::Subscribed {
                subscription: cx.subscription_id(id.clone()),
                app: cx.app.clone(),
                pattern: pattern.clone(),
            });
        }
        let target_sub_id = id.to_text();
        Ok(Payload::new(&Granted { target_sub_id }).unwrap_or_default())
    }

    fn check_subscribe(&self, cx: &Context, pattern: &str) -> Result<(), Reason> {
        if pattern.is_empty() {
            Err(Reason::BadTargetSubName)
        } else if pattern.len() > cx.config.max_pattern_bytes
            || self.subscriptions.len() >= cx.config.max_subscriptions
        {
            Err(Reason::LimitReached)
        } else if !exposure::is_exposed(pattern) {
            Err(Reason::NotExposed)
        } else if !cx.may(Wish::Hear(pattern)) {
            Err(Reason::Forbidden)
        } else {
            Ok(())
        }
    }

    /// Removes a subscription. Returns the payload of the response.
    pub(crate) fn unsubscribe(
        &mut self,
        cx: &Context,
        id: &MessageId,
        out: &mut Out,
    ) -> Result<Payload, Reason> {
        let has_ended = self.end_subscription(cx, id, out);
        has_ended
            .then(Payload::empty)
            .ok_or(Reason::UnknownSubscription)
    }

    /// Returns whether the subscription existed.
    pub(super) fn end_subscription(&mut self, cx: &Context, id: &MessageId, out: &mut Out) -> bool {
        let Some(ended) = self.subscriptions.remove(id) else {
            return false;
        };
        self.subscribed -= subscription_cost(&ended.pattern);
        let subscription = cx.subscription_id(id.clone());
        out.tell(Event::Unsubscribed { subscription });
        true
    }

    /// Returns the message for a subscription's next event, without using up its number.
    pub(crate) fn next_event(
        &mut self,
        cx: &Context,
        id: &MessageId,
        name: &Text,
        payload: &Payload,
    ) -> Result<Body, Undelivered> {
        let subscription = receiving(cx, self.subscriptions.get_mut(id), name)?;
        Ok(Body::Notify {
            parent_id: id.clone(),
            target_sub_name: subscription.pattern.clone(),
            hit_sub_name: name.clone(),
            payload: payload.clone(),
            seq: Some(subscription.seq),
            joined: None,
        })
    }

    pub(crate) fn count_event(&mut self, id: &MessageId) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            subscription.seq += 1;
        }
    }

    /// Adds an event to its subscription's last batch, or starts another. It overtakes no event of another name unless it `may_overtake`.
    #[inline]
    pub(crate) fn batch_event(
        &mut self,
        cx: &Context,
        id: &MessageId,
        name: &Text,
        payload: &Payload,
        may_overtake: impl FnOnce() -> bool,
    ) -> Result<(), Undelivered> {
        let subscription = receiving(cx, self.subscriptions.get_mut(id), name)?;
        let list = &mut self.batches.list;
        let run = list.last().map_or(0, |last| last.run);
        let last = subscription
            .batch
            .filter(|index| *index >= run || may_overtake());
        let last = last.and_then(|index| list.get_mut(index));
        if let Some(batch) = last.filter(|batch| batch.accepts(name, payload)) {
            batch.bytes += payload.len();
            batch.payloads.push(payload.clone());
        } else {
            let continues_run = list.last().is_some_and(|last| last.name == *name);
            subscription.batch = Some(list.len());
            list.push(Batch {
                run: if continues_run { run } else { list.len() },
                subscription: id.clone(),
                pattern: subscription.pattern.clone(),
                name: name.clone(),
                seq: subscription.seq,
                payloads: vec![payload.clone()],
                bytes: payload.len(),
            });
        }
        subscription.seq += 1;
        self.batches.bytes += payload.len() as u64;
        Ok(())
    }

    /// Returns the number of batches, and the size of their payloads.
    pub(crate) const fn batched(&self) -> Load {
        Load {
            count: self.batches.list.len(),
            bytes: self.batches.bytes,
        }
    }

    pub(crate) fn take_batches(&mut self) -> Vec<Batch> {
        let batches = std::mem::take(&mut self.batches).list;
        for batch in &batches {
            if let Some(subscription) = self.subscriptions.get_mut(&batch.subscription) {
                subscription.batch = None;
            }
        }
        batches
    }
}

/// Returns the subscription if it exists and may receive the event `name`.
#[inline]
fn receiving<'a>(
    cx: &Context,
    subscription: Option<&'a mut Subscription>,
    name: &str,
) -> Result<&'a mut Subscription, Undelivered> {
    let is_permitted = cx.may(Wish::Hear(name));
    let is_exposed = |pattern: &str| exposure::may_forward(pattern, name);
    let subscription = subscription.filter(|held| is_permitted && is_exposed(&held.pattern));
    subscription.ok_or(Undelivered::Discarded)
}

/// Returns whether the app and the overflow policy allow an event to wait for others.
pub(crate) fn may_batch(cx: &Context, payload: &Payload) -> bool {
    cx.session.is_native()
        && !cx.config.is_strict()
        && payload.len() <= MAX_BATCH_BYTES
        && cx.max_message_bytes() >= 2 * MAX_BATCH_BYTES as u64
}

impl Batch {
    fn accepts(&self, name: &Text, payload: &Payload) -> bool {
        self.name == *name
            && self.len() < MAX_BATCH_EVENTS
            && self.bytes + payload.len() <= MAX_BATCH_BYTES
    }

    pub(crate) const fn len(&self) -> usize {
        self.payloads.len()
    }

    pub(crate) fn into_body(self) -> Body {
        let (payload, joined) = match self.payloads.as_slice() {
            [payload] => (payload.clone(), None),
            payloads => (Payload::array(payloads), Some(payloads.len() as u64)),
        };
        Body::Notify {
            parent_id: self.subscription,
            target_sub_name: self.pattern,
            hit_sub_name: self.name,
            payload,
            seq: Some(self.seq),
            joined,
        }
    }
}

impl Granted {
    pub(crate) fn is_in(response: &Response) -> bool {
        response.outcome.is_ok()
            && response.kind.is_none()
            && response.payload.decode::<Self>().is_ok()
    }
}
