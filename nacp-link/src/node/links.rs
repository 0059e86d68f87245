//! Creation, state transitions and removal of links (specification, section 4).

use super::*;
use crate::Admittance;

impl Node {
    pub(super) fn find(&self, app: &AppId) -> Option<(LinkKey, &Link)> {
        let key = *self.by_app.get(app)?;
        Some((key, self.links.get(key)?))
    }

    pub(super) fn link_of(&self, app: &AppId) -> Option<&Link> {
        self.find(app).map(|(_, link)| link)
    }

    /// The id of the link to an app, or the one that it will have.
    pub(super) fn link_id(&mut self, app: &AppId) -> LinkId {
        if let Some(link) = self.link_of(app) {
            return link.session().id();
        }
        let out = &mut self.out;
        *self
            .link_ids
            .entry(app.clone())
            .or_insert_with(|| out.link_id())
    }

    /// The link to an app, which is made if there is room for it. `is_connected`: it comes by a connection
    /// of its own.
    pub(super) fn open_link(&mut self, app: &AppId, is_connected: bool) -> Option<LinkKey> {
        if let Some(key) = self.by_app.get(app) {
            return Some(*key);
        }
        if self.links.len() >= self.config.max_links && !self.make_room(is_connected) {
            return None;
        }
        let id = self.link_id(app);
        self.link_ids.remove(app);
        let (app, config) = (app.clone(), Arc::clone(&self.config));
        let named = app.clone();
        let account = self.memory.of_app(&app);
        let grace = self.out.after(config.reconnect_grace);
        let make = |key| Box::new(Link::new((key, id), app, grace, &account, config));
        let key = self.links.insert_with_key(make);
        self.by_app.insert(named, key);
        Some(key)
    }

    /// A link on which nothing waits gives way, one without a connection first, and one with a connection
    /// only to another; else one of those who have most. Gateways stay.
    pub(super) fn make_room(&mut self, for_connected: bool) -> bool {
        let gives_way = |key: LinkKey, has_peer: bool| {
            let link = self.links.get(key).filter(|link| link.is_idle());
            let is_meant = link.is_some_and(|link| link.own_peer().is_some() == has_peer);
            is_meant && !self.gateways.contains(&key)
        };
        let idle = |has_peer| self.links.keys().find(|key| gives_way(*key, has_peer));
        let victim = idle(false).or_else(|| idle(true).filter(|_| for_connected));
        if let Some(victim) = victim {
            self.drop_link(victim, Cause::Disconnecting);
            return true;
        }
        for_connected && self.thin_out(|_| true)
    }

    /// Drops one matching link of the owner with the most links, if it has several. Returns whether
    /// a link was dropped.
    pub(super) fn thin_out(&mut self, is_meant: impl Fn(&Link) -> bool) -> bool {
        if self.config.admittance == Admittance::Ask {
            // Each app pays for itself.
            return false;
        }
        let links = self.links.iter().filter_map(|(key, link)| {
            let parts = link.memory().account().payer()?.parts();
            let is_meant = parts > 1 && is_meant(link) && !self.gateways.contains(&key);
            is_meant.then_some((parts, key))
        });
        let most = links.max_by_key(|(parts, _)| *parts);
        if let Some((_, key)) = most {
            self.expel(key);
        }
        most.is_some()
    }

    /// Returns our register information. Extensions are omitted for an unnamed target.
    pub(super) fn own_info(&self, link: Option<LinkId>) -> PeerInfo {
        PeerInfo {
            is_gateway: self.config.is_gateway,
            decl: self.config.decl.clone(),
            native: link.map(|link| self.native(link)),
        }
    }

    pub(super) fn native(&self, link: LinkId) -> Native {
        Native {
            instance: self.instance,
            link,
            wire: self.out.wire.0,
            max_message_bytes: self
                .config
                .max_message_bytes
                .min(self.config.memory_limit() / 8),
        }
    }

    /// Drops the link if the app returns with a session that another instance has replaced, because only a new link id
    /// shows it that its requests are forgotten. Returns whether it did.
    pub(super) fn drop_if_displaced(&mut self, app: &AppId, theirs: Option<Native>) -> bool {
        let found = self.find(app).zip(theirs);
        let displaced = found.filter(|((_, link), theirs)| link.session().has_displaced(theirs));
        let Some(((key, _), _)) = displaced else {
            return false;
        };
        self.drop_link(key, Cause::Reintroduced);
        true
    }

    /// An app has registered on a peer, or has answered our register there.
    pub(super) fn bind(&mut self, peer: PeerId, key: LinkKey, info: PeerInfo, was_dialled: bool) {
        let (Some(link), Some(known)) = (self.links.get_mut(key), self.peers.get_mut(peer)) else {
            return;
        };
        if known.source().is_elsewhere() && self.config.admittance == Admittance::All {
            // Whoever may have any name may have many.
            let source = known.source();
            let account = self.memory.of_source(source);
            link.belongs_to(source, &account, self.memory.outboxes_of(source));
        }
        known.belongs_to(link.memory().account());
        self.unregistered.retain(|other| *other != peer);
        known.enter(Stage::Bound(key), None, &mut self.out);
        let native = info.native.is_some();
        self.out.transmit(Transmit::Registered { peer, native });
        link.session_mut().begin_epoch();
        let resumed = link.identify(info, &mut self.out);
        // The app resends these on its own connection.
        drop(link.session_mut().take_early());
        let interval = self.config.heartbeat_interval;
        let first = interval.and_then(|interval| {
            // The acceptor's heartbeats fall between the dialler's.
            let wait = if was_dialled {
                Duration::ZERO
            } else {
                interval / 2
            };
            self.out.after(wait)
        });
        let route = Route {
            peer,
            gateway: None,
            max_message_bytes: u64::MAX,
        };
        link.come_online(route, resumed, first, &mut self.out);
        let app = link.app().clone();
        // A gateway's connection also carries ACKs for the apps behind it.
        if link.is_compact(&self.out) && !link.session().is_gateway() {
            known.use_compact_acks();
        }
        self.finish_dial(&app, peer);
        self.choose_gateway(key);
        self.tell_of(&app, true);
        self.announce(&app);
    }

    /// A link has lost its way.
    pub(super) fn take_offline(&mut self, key: LinkKey, cause: Cause) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let (own, gateway, is_leaving) = (link.own_peer(), link.gateway(), link.is_leaving());
        if !link.go_offline(cause, &mut self.out) {
            return;
        }
        let stage = own.and_then(|peer| Some(self.peers.get(peer)?.stage()));
        let has_unregistered = matches!(stage, Some(Stage::Unregistered { .. }));
        if let Some(peer) = own {
            // What lies in the kernel must not be delivered later.
            self.close_peer(peer, Close::Abort);
            self.tell_of_link(key);
        }
        if has_unregistered {
            return self.drop_link(key, Cause::Unregistered);
        }
        let is_timeout = matches!(cause, Cause::AckTimeout | Cause::HeartbeatTimeout);
        if let Some(gateway) = gateway.filter(|_| is_timeout) {
            self.challenge(gateway);
        }
        if is_leaving {
            return self.drop_link(key, Cause::Disconnecting);
        }
        if self.gateways.contains(&key) {
            self.gateway_lost(key);
        }
        let claims = self
            .links
            .get_mut(key)
            .map(|link| link.session_mut().take_claims());
        self.decide_all(claims.unwrap_or_default());
    }

    /// Forgets a link, and settles everything that waits for its app.
    pub(super) fn drop_link(&mut self, key: LinkKey, cause: Cause) {
        self.drop_link_and_close(key, cause, Close::Flush);
    }

    pub(super) fn drop_link_and_close(&mut self, key: LinkKey, cause: Cause, how: Close) {
        let Some(mut link) = self.links.remove(key) else {
            return;
        };
        let app = link.app().clone();
        self.by_app.remove(&app);
        self.link_ids.remove(&app);
        let was_gateway = self.gateways.contains(&key);
        self.gateways.retain(|gateway| *gateway != key);
        let (own, claims) = (link.own_peer(), link.session_mut().take_claims());
        let account = link.memory().account().clone();
        link.drop_all(cause, &mut self.out);
        self.memory.dropped(&app, account);
        if let Some(peer) = own {
            self.close_peer(peer, how);
            self.tell_of(&app, false);
            self.announce(&app);
        }
        if was_gateway {
            self.gateway_lost(key);
        }
        // It has told the id of the link that is no more.
        self.dial_anew(&app);
        self.decide_all(claims);
        self.link_dropped();
    }
}
