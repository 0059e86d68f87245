use std::collections::BTreeSet;
use std::time::Instant;

use hashbrown::HashMap;
use nacp_proto::MessageId;

use crate::Token;
use crate::link::items::Items;

/// Who waits for an answer of the app.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    waiting: HashMap<MessageId, Call>,
    #[expect(clippy::box_collection, reason = "it keeps an idle link within 2 KiB")]
    limits: Option<Box<BTreeSet<(Instant, MessageId)>>>,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) what: Called,
    pub(crate) token: Option<Token>,
    pub(crate) limit: Option<Instant>,
}

/// What was called, with what its answer needs.
#[derive(Debug)]
pub(crate) enum Called {
    Ability,
    /// With its process items so far.
    Event(Items),
    Subscribe,
    /// Ends this subscription.
    Unsubscribe(MessageId),
    Unregister,
    /// A notice of dropped calls.
    Abandon,
}

impl Calls {
    pub(crate) fn insert(&mut self, id: MessageId, call: Call) {
        if let Some(limit) = call.limit {
            self.limits
                .get_or_insert_default()
                .insert((limit, id.clone()));
        }
        self.waiting.insert(id, call);
    }

    pub(crate) fn remove(&mut self, id: &MessageId) -> Option<Call> {
        let call = self.waiting.remove(id)?;
        if let Some((limit, limits)) = call.limit.zip(self.limits.as_mut()) {
            limits.remove(&(limit, id.clone()));
        }
        Some(call)
    }

    /// Detaches the waiter of a timed-out unsubscribe, which stays pending. Returns `None` for any
    /// other call.
    pub(crate) fn take_unsubscriber(&mut self, id: &MessageId) -> Option<Option<Token>> {
        let call = self.waiting.get_mut(id)?;
        if !matches!(call.what, Called::Unsubscribe(_)) {
            return None;
        }
        if let Some((limit, limits)) = call.limit.take().zip(self.limits.as_mut()) {
            limits.remove(&(limit, id.clone()));
        }
        Some(call.token.take())
    }

    pub(crate) fn is_unregister(&self, id: &MessageId) -> bool {
        let call = self.waiting.get(id);
        call.is_some_and(|call| matches!(call.what, Called::Unregister))
    }

    pub(crate) fn get_mut(&mut self, id: &MessageId) -> Option<&mut Call> {
        self.waiting.get_mut(id)
    }

    /// Resets the item counters of pending calls, whose handlers will start again.
    pub(crate) fn restart_items(&mut self) {
        for call in self.waiting.values_mut() {
            if let Called::Event(items) = &mut call.what {
                *items = Items::default();
            }
        }
    }

    pub(crate) fn next_limit(&self) -> Option<Instant> {
        self.limits.as_ref()?.first().map(|(at, _)| *at)
    }

    /// The call whose limit comes first.
    pub(crate) fn first_limited(&self) -> Option<MessageId> {
        self.limits.as_ref()?.first().map(|(_, id)| id.clone())
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The calls that are meant, in a fixed order.
    pub(crate) fn ids(&self, is_meant: impl Fn(&MessageId) -> bool) -> Vec<MessageId> {
        let ids = self.waiting.keys().filter(|id| is_meant(id));
        let mut ids: Vec<MessageId> = ids.cloned().collect();
        ids.sort_unstable();
        ids
    }
}
