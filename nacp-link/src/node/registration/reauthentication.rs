//! Keeps this node from sending one user's requests as another (specification, 20.3).

use super::*;
use crate::login::UserTag;
use crate::{Login, Refused, Settlement, Undelivered};

impl Node {
    /// Closes the connections that this node has dialled, and ends its attempts with [`DialError::Reauthenticating`]. The driver
    /// must connect again, with its current credentials.
    ///
    /// The links go offline. One to an app that isolates its users refuses requests as full until it is online again, and is
    /// dropped if the user has changed.
    pub fn reauthenticate(&mut self, now: Instant) {
        self.out.set_now(now);
        self.logins.reauthenticate();
        for dial in self.dials.ids() {
            self.restart_dial(dial);
        }
        for key in self.links.keys().collect::<Vec<_>>() {
            let peer = self
                .links
                .own_peer(key)
                .and_then(|peer| self.peers.get(peer));
            if let Some(peer) = peer.filter(|peer| peer.is_dialled()) {
                self.end_admission(peer.id(), key, Cause::Reauthenticating);
            }
        }
        self.update_touched();
    }

    /// Returns the login to which a request that is made now belongs.
    pub const fn login(&self) -> Login {
        self.logins.current()
    }

    /// Call this before sending a request that has waited outside the node, and before repeating one.
    ///
    /// # Errors
    ///
    /// [`Undelivered::UserChanged`] if the request could run as another user than the one that has made it.
    #[inline]
    pub fn check_login(&self, login: Login, to: &AppId) -> Result<(), Undelivered> {
        let is_allowed = self.logins.allows(login, to);
        is_allowed.then_some(()).ok_or(Undelivered::UserChanged)
    }

    /// Keeps a new request out of a link that may be the previous user's.
    #[inline]
    pub(crate) fn check_user_confirmed(&self, to: &AppId) -> Result<(), Refused> {
        match self.logins.is_unconfirmed(to) && self.links.key(to).is_some() {
            true => Err(Refused::Full),
            false => Ok(()),
        }
    }

    /// Records an app's tag. If its link is another user's, replaces it and returns `true`: the handshake has announced the old link, and
    /// must be repeated. `dial` is the attempt whose register has been answered.
    pub(crate) fn replace_if_other_user(
        &mut self,
        app: &AppId,
        tag: Option<UserTag>,
        dial: Option<DialId>,
    ) -> bool {
        let is_in_use = |app: &AppId| self.links.key(app).is_some() || self.gateways.is_chosen(app);
        self.logins
            .trim(self.config.max_links.saturating_mul(2), is_in_use);
        let has_changed = tag.is_some_and(|tag| self.logins.handle_tag(app, tag, dial.is_some()));
        // An unused link stays, or a new principal at each admission would repeat the handshake without end.
        let used = self
            .links
            .find(app)
            .filter(|(_, link)| link.session().is_identified() || !link.is_idle());
        let Some((key, _)) = used.filter(|_| has_changed) else {
            return false;
        };
        if let Some(dial) = dial {
            // The credential may be a ticket that is valid only once.
            self.restart_dial(dial);
        }
        let is_guest = self.is_guest(key);
        self.drop_link(key, Cause::UserChanged);
        // The new user's requests wait for this link, instead of finding no route.
        match dial {
            Some(_) => self.open_link(app, true),
            None => self.reopen_link(app, is_guest),
        };
        true
    }

    fn restart_dial(&mut self, id: DialId) {
        let peer = self.dials.get_mut(id).and_then(|dial| dial.peer());
        self.end_dial(
            id,
            peer,
            &Settlement::DialFailed(DialError::Reauthenticating),
        );
    }
}
