//! Slots that several handlers share (specification, 16.2.8).

use std::collections::BTreeMap;

use nacp_proto::Text;

use crate::ids::HandlerId;
use crate::wire::Shared;

/// A limit on the jobs that several handlers run together, from [`Endpoint::shared_slots`](crate::Endpoint::shared_slots).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharedSlots {
    pub(crate) id: u64,
    pub(crate) count: usize,
}

/// The shared slots and the name of each handler that has any. One that has been removed may still use them.
#[derive(Debug, Default)]
pub(super) struct Sharing(BTreeMap<HandlerId, (SharedSlots, Text)>);

impl Sharing {
    pub(super) fn insert(&mut self, handler: HandlerId, slots: SharedSlots, name: Text) {
        self.0.insert(handler, (slots, name));
    }

    pub(super) fn slots_of(&self, handler: HandlerId) -> Option<SharedSlots> {
        Some(self.0.get(&handler)?.0)
    }

    /// Forgets a handler, and returns another that may use the slots that it had.
    pub(super) fn remove(&mut self, handler: HandlerId) -> Option<HandlerId> {
        let (slots, _) = self.0.remove(&handler)?;
        self.handlers(slots).next()
    }

    /// Describes the shared slots to a hub.
    pub(super) fn describe(&self) -> Vec<Shared> {
        let mut groups = BTreeMap::<_, Vec<Text>>::new();
        for (slots, name) in self.0.values() {
            groups.entry(slots).or_default().push(name.clone());
        }
        let groups = groups.into_iter().map(|(slots, names)| Shared {
            slots: slots.count as u64,
            names,
        });
        groups.collect()
    }

    /// Returns the handlers that share slots with this one, including itself, or none.
    pub(super) fn sharers(&self, handler: HandlerId) -> impl Iterator<Item = HandlerId> {
        let slots = self.slots_of(handler).into_iter();
        slots.flat_map(|slots| self.handlers(slots))
    }

    fn handlers(&self, slots: SharedSlots) -> impl Iterator<Item = HandlerId> {
        let members = self.0.iter().filter(move |(_, (own, _))| *own == slots);
        members.map(|(handler, _)| *handler)
    }
}
