//! The gateways that this node routes through.

use hashbrown::HashSet;
use nacp_proto::AppId;

use super::Links;
use crate::ids::LinkKey;

/// A gateway may send on behalf of any app, so claiming to be one is not enough: we must have chosen it.
#[derive(Debug, Default)]
pub(crate) struct Gateways {
    /// The apps that `connect` was called for.
    chosen: HashSet<AppId>,
    /// Oldest first.
    keys: Vec<LinkKey>,
}

impl Gateways {
    pub(crate) fn choose(&mut self, app: &AppId) {
        self.chosen.insert(app.clone());
    }

    pub(crate) fn forget_choice(&mut self, app: &AppId) {
        self.chosen.remove(app);
    }

    pub(crate) fn is_chosen(&self, app: &AppId) -> bool {
        self.chosen.contains(app)
    }

    pub(crate) fn insert(&mut self, key: LinkKey) {
        if !self.contains(key) {
            self.keys.push(key);
        }
    }

    pub(crate) fn remove(&mut self, key: LinkKey) {
        self.keys.retain(|other| *other != key);
    }

    pub(crate) fn contains(&self, key: LinkKey) -> bool {
        self.keys.contains(&key)
    }

    pub(crate) fn all(&self) -> &[LinkKey] {
        &self.keys
    }

    pub(crate) fn online(&self, links: &Links) -> Vec<LinkKey> {
        let keys = self.keys.iter().copied();
        keys.filter(|key| links.own_peer(*key).is_some()).collect()
    }

    /// Returns a gateway's position in the round robin.
    pub(crate) fn turn_of(&self, key: LinkKey, links: &Links) -> usize {
        let position = self.online(links).iter().position(|other| *other == key);
        position.unwrap_or(0)
    }
}
