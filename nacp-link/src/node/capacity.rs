//! The choice of whom to evict at `max_links` and `max_peers` (specification, 6.3.1).

use hashbrown::HashMap;
use nacp_proto::AppId;

use super::Node;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::{Cause, LinkState, Role, User};

/// What a node can have too many of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    Links,
    Peers,
}

impl Limit {
    fn counts(self, link: &Link) -> bool {
        self == Self::Links || link.connection().is_some()
    }

    const fn option(self) -> &'static str {
        match self {
            Self::Links => "max_links",
            Self::Peers => "max_peers",
        }
    }
}

impl Node {
    /// Evicts an idle link without a connection. For a connected app, falls back to any idle link, and then to one of
    /// the source with the most. Gateways are never evicted.
    pub(super) fn make_room(&mut self, for_connected: bool) -> bool {
        let idle = |has_peer| {
            let mut links = self.evictable();
            links.find(|(_, link)| link.is_idle() && link.own_peer().is_some() == has_peer)
        };
        let victim = idle(false).or_else(|| idle(true).filter(|_| for_connected));
        if let Some((victim, _)) = victim {
            self.drop_link(victim, Cause::Disconnecting);
            return true;
        }
        for_connected && self.evict_from_largest_source(Limit::Links)
    }

    /// Drops one link of the source with the most, if it has several. Returns whether a link was dropped.
    pub(super) fn evict_from_largest_source(&mut self, limit: Limit) -> bool {
        if self.config.has_policy() {
            // Each app pays for itself.
            return false;
        }
        let links = self.evictable().filter_map(|(key, link)| {
            let parts = link.memory().account().payer()?.parts();
            (parts > 1 && limit.counts(link)).then_some((parts, key))
        });
        let most = links.max_by_key(|(parts, _)| *parts);
        if let Some((_, key)) = most {
            self.expel(key);
        }
        most.is_some()
    }

    /// Returns whether an admitted user may have one more link or connection, after an eviction if that is needed.
    pub(super) fn make_room_for_user(&mut self, newcomer: &User, limit: Limit) -> bool {
        // A register that has waited for the victim's id can take its place at once.
        while self.usage(limit) >= self.max(limit) {
            if !self.evict_for(newcomer, limit) {
                return false;
            }
        }
        true
    }

    fn usage(&self, limit: Limit) -> usize {
        match limit {
            Limit::Links => self.links.len(),
            // Only a register shows whose a connection is. The unregistered ones have a limit of their own.
            Limit::Peers => (self.peers.len()).saturating_sub(self.admission.unregistered().len()),
        }
    }

    fn max(&self, limit: Limit) -> usize {
        match limit {
            Limit::Links => self.config.max_links,
            Limit::Peers => self.config.max_peers,
        }
    }

    /// Drops one link for a user's new app. Returns `false` if none has to give way.
    fn evict_for(&mut self, newcomer: &User, limit: Limit) -> bool {
        let victim = self.choose_victim(newcomer, limit);
        let Some((key, link)) = victim.and_then(|key| Some((key, self.links.get(key)?))) else {
            if self.out.may_warn() {
                let limit = limit.option();
                tracing::warn!(target: "nacp::refused", user = %newcomer.name, limit, "no room for another app of this user");
            }
            return false;
        };
        if !(link.is_visit() && link.is_idle()) && self.out.may_warn() {
            let (app, limit) = (link.app(), limit.option());
            let user = link.user().map(|it| tracing::field::display(&it.name));
            tracing::warn!(target: "nacp::refused", %app, user, limit, "disconnected to make room for another app");
        }
        if link.is_idle() {
            self.drop_link(key, Cause::Disconnecting);
        } else {
            self.expel(key);
        }
        true
    }

    /// Returns whether an admitted app behind a gateway may have a link, after an eviction if that is needed.
    pub(super) fn make_room_behind_gateway(&mut self, user: Option<&User>) -> bool {
        match user.filter(|it| it.role == Role::Verified) {
            Some(user) => self.make_room_for_user(user, Limit::Links),
            None => self.links.len() < self.config.max_links || self.make_room(false),
        }
    }

    /// Chooses the link that makes room for a user (specification, 6.3.1).
    fn choose_victim(&self, newcomer: &User, limit: Limit) -> Option<LinkKey> {
        let share = self.max(limit) / 4;
        let candidates = || {
            let links = self.evictable().filter(|(_, link)| limit.counts(link));
            links.filter(|(_, link)| !self.gateways.is_chosen(link.app()))
        };
        let mut counts = HashMap::<&AppId, usize>::new();
        for user in candidates().filter_map(|(_, link)| link.user()) {
            *counts.entry(&user.name).or_default() += 1;
        }
        let count =
            |user: Option<&User>| user.and_then(|it| counts.get(&it.name)).map_or(0, |it| *it);
        let own = count(Some(newcomer));
        let ranked = candidates().filter_map(|(key, link)| {
            // One that has never been online may be another newcomer's, in the middle of its introductions.
            let is_offline = link.state() != LinkState::Online && link.session().is_identified();
            let theirs = count(link.user());
            // With only one more, the two users would take the place from each other for ever.
            let has_more = theirs > own + 1;
            let is_crowding = theirs > share && has_more;
            // The redials of a crowding user would otherwise keep disconnecting the idle apps of all others.
            let may_take_idle = limit == Limit::Links
                && (own <= share
                    || has_more
                    || link.user().is_some_and(|it| it.name == newcomer.name));
            let urgency = match link.is_idle() {
                true if is_offline || link.is_visit() => 3,
                true if is_crowding => 2,
                false if is_crowding => 1,
                // Last, since a request may be on its way, and idle apps displace each other when they redial.
                true if may_take_idle => 0,
                _ => return None,
            };
            let size = link.memory().account().used();
            Some(((urgency, theirs, is_offline, size), key))
        });
        ranked.max_by_key(|(rank, _)| *rank).map(|(_, key)| key)
    }

    fn evictable(&self) -> impl Iterator<Item = (LinkKey, &Link)> {
        let links = self.links.iter();
        links.filter(|(key, _)| !self.gateways.contains(*key))
    }
}
