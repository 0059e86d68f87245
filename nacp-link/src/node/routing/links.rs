//! The table of links.

use hashbrown::HashMap;
use nacp_proto::{AppId, LinkId};
use slotmap::SlotMap;

use crate::ids::{LinkKey, PeerId};
use crate::link::Link;
use crate::out::Out;

#[derive(Debug, Default)]
pub(crate) struct Links {
    /// Boxed, so that spare capacity costs little.
    by_key: SlotMap<LinkKey, Box<Link>>,
    by_app: HashMap<AppId, LinkKey>,
    /// The link that was last opened or sent to, which is found without hashing.
    recent: LinkKey,
    /// The ids that our registers have announced for links that do not exist yet.
    reserved: HashMap<AppId, LinkId>,
}

impl Links {
    /// Returns the id of an app's link, or reserves the one that it will have.
    pub(crate) fn reserve_id(&mut self, app: &AppId, out: &mut Out) -> LinkId {
        if let Some(link) = self.of(app) {
            return link.session().id();
        }
        let reserved = self.reserved.entry(app.clone());
        *reserved.or_insert_with(|| out.link_id())
    }

    pub(crate) fn release_id(&mut self, app: &AppId) {
        self.reserved.remove(app);
    }

    pub(crate) fn insert(&mut self, app: &AppId, create: impl FnOnce(LinkKey) -> Link) -> LinkKey {
        self.release_id(app);
        let key = self.by_key.insert_with_key(|key| Box::new(create(key)));
        self.by_app.insert(app.clone(), key);
        self.recent = key;
        key
    }

    pub(crate) fn remove(&mut self, key: LinkKey) -> Option<Box<Link>> {
        let link = self.by_key.remove(key)?;
        self.by_app.remove(link.app());
        Some(link)
    }

    pub(crate) fn get(&self, key: LinkKey) -> Option<&Link> {
        self.by_key.get(key).map(Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, key: LinkKey) -> Option<&mut Link> {
        self.by_key.get_mut(key).map(Box::as_mut)
    }

    #[inline]
    pub(crate) fn key(&self, app: &AppId) -> Option<LinkKey> {
        if self.get(self.recent).is_some_and(|link| link.app() == app) {
            return Some(self.recent);
        }
        self.by_app.get(app).copied()
    }

    /// As [`key`](Self::key), for an app that is likely to be looked up again.
    pub(crate) fn select(&mut self, app: &AppId) -> Option<LinkKey> {
        self.recent = self.key(app)?;
        Some(self.recent)
    }

    pub(crate) fn of(&self, app: &AppId) -> Option<&Link> {
        self.get(self.key(app)?)
    }

    pub(crate) fn find(&self, app: &AppId) -> Option<(LinkKey, &Link)> {
        self.key(app).and_then(|key| Some((key, self.get(key)?)))
    }

    pub(crate) fn find_mut(&mut self, app: &AppId) -> Option<(LinkKey, &mut Link)> {
        let key = self.key(app)?;
        Some((key, self.get_mut(key)?))
    }

    /// Returns an app's link if it is online on its own connection.
    pub(crate) fn direct(&self, app: &AppId) -> Option<LinkKey> {
        self.key(app).filter(|key| self.own_peer(*key).is_some())
    }

    pub(crate) fn own_peer(&self, key: LinkKey) -> Option<PeerId> {
        self.get(key)?.own_peer()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LinkKey, &Link)> {
        self.by_key.iter().map(|(key, link)| (key, &**link))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (LinkKey, &mut Link)> {
        self.by_key.iter_mut().map(|(key, link)| (key, &mut **link))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = LinkKey> {
        self.by_key.keys()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }
}
