//! The terms on which each link was admitted, apart from its user.

use std::time::Instant;

use slotmap::SecondaryMap;

use crate::ids::LinkKey;
use crate::node::routing::Via;
use crate::{PolicyValue, Terms, User};

/// Introductions rotate through the gateways. Beyond this many, the policy is asked again.
const MAX_OFFERS: usize = 4;

/// Most links need no entry.
#[derive(Debug, Default)]
pub(crate) struct Admitted(SecondaryMap<LinkKey, Box<Entry>>);

#[derive(Debug, Default)]
struct Entry {
    value: Option<PolicyValue>,
    sender: Option<Box<User>>,
    /// The policy's latest terms for processes behind gateways, newest first. They apply if the link comes online with one.
    offers: Vec<(Via, Terms)>,
    /// Until when the last refusal stands for an app that is online without a user.
    refused_until: Option<Instant>,
}

impl Admitted {
    fn entry(&mut self, key: LinkKey) -> Option<&mut Entry> {
        Some(self.0.entry(key)?.or_default())
    }

    pub(super) fn apply(&mut self, key: LinkKey, terms: Terms) {
        let is_needed = terms.value.is_some() || terms.sender.is_some() || self.0.contains_key(key);
        if is_needed && let Some(entry) = self.entry(key) {
            (entry.value, entry.sender) = (terms.value, terms.sender);
            entry.offers = Vec::new();
        }
    }

    pub(crate) fn set_value(&mut self, key: LinkKey, value: Option<PolicyValue>) {
        if (value.is_some() || self.0.contains_key(key))
            && let Some(entry) = self.entry(key)
        {
            entry.value = value;
        }
    }

    pub(crate) fn remove(&mut self, key: LinkKey) {
        self.0.remove(key);
    }

    #[inline]
    pub(super) fn value(&self, key: LinkKey) -> Option<&PolicyValue> {
        self.0.get(key)?.value.as_ref()
    }

    /// Returns the user that the link's gateway had named when it came online.
    pub(crate) fn sender(&self, key: LinkKey) -> Option<&User> {
        self.0.get(key)?.sender.as_deref()
    }

    pub(super) fn set_offer(&mut self, key: LinkKey, via: Via, terms: Terms) {
        if let Some(entry) = self.entry(key) {
            entry.offers.retain(|(held, _)| *held != via);
            entry.offers.truncate(MAX_OFFERS - 1);
            entry.offers.insert(0, (via, terms));
        }
    }

    pub(super) fn offer(&self, key: LinkKey, via: Via) -> Option<&Terms> {
        let mut offers = self.0.get(key)?.offers.iter();
        offers.find_map(|(held, terms)| (*held == via).then_some(terms))
    }

    pub(crate) fn withdraw_offers(&mut self, key: LinkKey) {
        if let Some(entry) = self.0.get_mut(key) {
            entry.offers.clear();
        }
    }

    pub(super) fn refuse_until(&mut self, key: LinkKey, until: Option<Instant>) {
        if let Some(entry) = self.entry(key) {
            entry.refused_until = until;
        }
    }

    pub(super) fn is_refused(&self, key: LinkKey, now: Instant) -> bool {
        let until = self.0.get(key).and_then(|entry| entry.refused_until);
        until.is_some_and(|until| now < until)
    }
}
