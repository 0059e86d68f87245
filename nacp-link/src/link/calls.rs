use std::collections::BTreeSet;
use std::time::Instant;

use hashbrown::HashMap;
use nacp_proto::MessageId;

use crate::Token;
use crate::link::items::Items;

/// Beyond this many calls, limits are sorted at once, so that a short one never causes repeated passes over all of them.
const MAX_UNSORTED: usize = 256;

/// Who waits for an answer of the app.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    waiting: HashMap<MessageId, Call>,
    /// `None` until a call has a limit, which keeps an idle link small.
    limits: Option<Box<Limits>>,
}

/// Most calls end long before their limit, so limits are only sorted when the earliest comes.
#[derive(Debug, Default)]
struct Limits {
    sorted: BTreeSet<(Instant, MessageId)>,
    /// No limit that is missing from `sorted` is earlier.
    unsorted: Option<Instant>,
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
            let limits = self.limits.get_or_insert_default();
            if self.waiting.len() < MAX_UNSORTED {
                limits.unsorted = earlier(limits.unsorted, Some(limit));
            } else {
                limits.sorted.insert((limit, id.clone()));
            }
        }
        self.waiting.insert(id, call);
    }

    pub(crate) fn remove(&mut self, id: &MessageId) -> Option<Call> {
        let call = self.waiting.remove(id)?;
        self.forget_limit(call.limit, id);
        Some(call)
    }

    fn forget_limit(&mut self, limit: Option<Instant>, id: &MessageId) {
        if let Some((limit, limits)) = limit.zip(self.limits.as_mut()) {
            if !limits.sorted.is_empty() {
                limits.sorted.remove(&(limit, id.clone()));
            }
            limits.unsorted.take_if(|_| self.waiting.is_empty());
        }
    }

    /// Detaches the waiter of a timed-out unsubscribe, which stays pending. Returns `None` for any
    /// other call.
    pub(crate) fn take_unsubscriber(&mut self, id: &MessageId) -> Option<Option<Token>> {
        let call = self.waiting.get_mut(id)?;
        if !matches!(call.what, Called::Unsubscribe(_)) {
            return None;
        }
        let (limit, token) = (call.limit.take(), call.token.take());
        self.forget_limit(limit, id);
        Some(token)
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
        let limits = self.limits.as_ref()?;
        earlier(limits.sorted.first().map(|(at, _)| *at), limits.unsorted)
    }

    /// Returns the call whose limit is the [next](Self::next_limit), unless it has ended.
    pub(crate) fn first_limited(&mut self) -> Option<MessageId> {
        let next = self.next_limit()?;
        let Limits { sorted, unsorted } = &mut **self.limits.as_mut()?;
        if unsorted.take_if(|at| *at == next).is_some() {
            let calls = self.waiting.iter();
            let limits = calls.filter_map(|(id, call)| Some((call.limit?, id.clone())));
            sorted.extend(limits);
        }
        let (_, id) = sorted.first().filter(|(at, _)| *at == next)?;
        Some(id.clone())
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

fn earlier(a: Option<Instant>, b: Option<Instant>) -> Option<Instant> {
    a.zip(b).map(|(a, b)| a.min(b)).or(a).or(b)
}
