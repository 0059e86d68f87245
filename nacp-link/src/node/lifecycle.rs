//! Creation, state transitions and removal of links (specification, section 4).

use std::sync::Arc;

use nacp_proto::{AppId, Close, Native};

use super::Node;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::peer::Stage;
use crate::{Cause, PeerId};

impl Node {
    /// Returns an app's link, creating it if there is capacity. `is_connected`: the app has its own connection.
    pub(super) fn open_link(&mut self, app: &AppId, is_connected: bool) -> Option<LinkKey> {
        if let Some(key) = self.links.key(app) {
            return Some(key);
        }
        if self.links.len() >= self.config.max_links && !self.make_room(is_connected) {
            return None;
        }
        let id = self.links.reserve_id(app, &mut self.out);
        let (account, config) = (self.memory.of_app(app), Arc::clone(&self.config));
        let grace = self.out.after(config.reconnect_grace);
        let create = |key| Link::new((key, id), app.clone(), grace, &account, config);
        Some(self.links.insert(app, create))
    }

    /// Drops the link if the app returns with a session that another instance has replaced, because only a new link id
    /// shows it that its requests are forgotten. Returns whether it did.
    pub(super) fn drop_if_displaced(&mut self, app: &AppId, theirs: Option<Native>) -> bool {
        let found = self.links.find(app).zip(theirs);
        let displaced = found.filter(|((_, link), theirs)| link.session().has_displaced(theirs));
        let Some(((key, _), _)) = displaced else {
            return false;
        };
        self.drop_link(key, Cause::Reintroduced);
        true
    }

    /// Handles the loss of a link's route.
    pub(super) fn take_offline(&mut self, key: LinkKey, cause: Cause) {
        self.close_silent(key, cause);
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        if link.is_visit() {
            return self.drop_link_and_close(key, cause, Close::Abort);
        }
        let (own, gateway, is_leaving) = (link.own_peer(), link.gateway(), link.is_leaving());
        if !link.go_offline(cause, &mut self.out) {
            return;
        }
        let silent = link.connection().and_then(|peer| self.peers.get_mut(peer));
        let is_silent = silent.map(|peer| peer.set_silent(true)).is_some();
        if cause != Cause::Reintroduced {
            // The app may return as another principal.
            self.admitted.withdraw_offers(key);
        }
        let stage = own.and_then(|peer| Some(self.peers.get(peer)?.stage()));
        let has_unregistered = matches!(stage, Some(Stage::Unregistered { .. }));
        if let Some(peer) = own {
            if !is_silent {
                // Data in the socket buffer must not be delivered later.
                self.close_peer(peer, Close::Abort);
            }
            self.member_left(key);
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
        if self.gateways.contains(key) {
            self.gateway_lost(key);
        }
        if let Some(link) = self.links.get_mut(key) {
            let claims = link.session_mut().take_claims();
            self.decide_all(claims);
        }
    }

    /// Brings a link online again if its app has sent something on its silent connection (specification, 4.3.5). `from` is `None` for a
    /// part of a message.
    #[cold]
    pub(super) fn end_silence(&mut self, peer: PeerId, from: Option<&AppId>) {
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        let Some((key, link)) = known
            .bound()
            .and_then(|key| Some((key, self.links.get_mut(key)?)))
        else {
            return;
        };
        // A gateway that has given up on us still forwards, and only a register would mend that.
        if !from.map_or_else(|| !link.session().is_gateway(), |from| from == link.app()) {
            return;
        }
        known.set_silent(false);
        link.end_silence(&mut self.out);
        let app = link.app().clone();
        if self.gateways.contains(key) {
            self.add_gateway(key);
        }
        // The app may have timed us out as well, and so have moved to the connection of a register that we have sent.
        if !self.is_registering(&app) {
            self.finish_dial(&app, peer);
        }
        self.handle_direct(&app);
        self.release_held(key);
    }

    /// Closes a link's silent connection, if it has one.
    pub(super) fn close_silent(&mut self, key: LinkKey, cause: Cause) {
        let link = self.links.get_mut(key);
        if let Some(peer) = link.and_then(|link| link.give_up_silent(cause, &mut self.out)) {
            self.close_peer(peer, Close::Abort);
        }
    }

    /// Forgets a link, and settles everything that waits for its app.
    pub(super) fn drop_link(&mut self, key: LinkKey, cause: Cause) {
        self.drop_link_and_close(key, cause, Close::Flush);
    }

    pub(super) fn drop_link_and_close(&mut self, key: LinkKey, cause: Cause, how: Close) {
        self.close_silent(key, Cause::Fault);
        let Some(mut link) = self.links.remove(key) else {
            return;
        };
        self.discard_held(key);
        self.admitted.remove(key);
        self.departed.insert(key, &link);
        let app = link.app().clone();
        if cause != Cause::NoRoute {
            self.absences.remove(&app);
        }
        let was_gateway = self.gateways.contains(key);
        self.gateways.remove(key);
        let (own, claims) = (link.own_peer(), link.session_mut().take_claims());
        let account = link.memory().account().clone();
        let is_member = own.is_some() && !link.is_visit();
        link.drop_all(cause, &mut self.out);
        self.memory.dropped(&app, account);
        if let Some(peer) = own {
            self.close_peer(peer, how);
        }
        if is_member {
            self.member_changed(&app, false);
            self.announce(&app);
        }
        if was_gateway {
            self.gateway_lost(key);
        }
        // A pending register has announced the dropped link's id.
        self.redial(&app);
        self.decide_all(claims);
        self.link_dropped();
    }
}
