//! The terms on which each link was admitted.

use nacp_proto::Text;
use slotmap::SecondaryMap;

use crate::ids::LinkKey;
use crate::node::routing::Via;
use crate::{PolicyValue, Terms};

/// Introductions rotate through the gateways. Beyond this many, the policy is asked again.
const MAX_OFFERS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Admitted(SecondaryMap<LinkKey, Entry>);

#[derive(Debug, Default)]
struct Entry {
    principal: Option<Text>,
    value: Option<PolicyValue>,
    /// The policy's latest terms for processes behind gateways, newest first. They apply if the link comes online with one.
    offers: Vec<(Via, Terms)>,
}

impl Admitted {
    fn entry(&mut self, key: LinkKey) -> Option<&mut Entry> {
        Some(self.0.entry(key)?.or_default())
    }

    pub(super) fn apply(&mut self, key: LinkKey, terms: Terms) {
        if let Some(entry) = self.entry(key) {
            (entry.principal, entry.value) = (terms.principal, terms.value);
            entry.offers = Vec::new();
        }
    }

    pub(crate) fn remove(&mut self, key: LinkKey) {
        self.0.remove(key);
    }

    pub(super) fn principal(&self, key: LinkKey) -> Option<&Text> {
        self.0.get(key)?.principal.as_ref()
    }

    pub(super) fn value(&self, key: LinkKey) -> Option<&PolicyValue> {
        self.0.get(key)?.value.as_ref()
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
}
