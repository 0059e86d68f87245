//! Keeps this node from sending one user's requests as another (specification, 20.3).

use std::time::Instant;

use nacp_proto::{AppId, Text};

use crate::ids::LinkKey;
use crate::link::Link;
use crate::login::{KnownUser, UserTag};
use crate::node::Node;
use crate::{Cause, DialError, DialId, Event, LinkState, Login, Refused, Settlement, Undelivered};

/// # Changing the user
impl Node {
    /// Closes the connections that this node has dialled, and ends its attempts with [`DialError::Reauthenticating`]. The driver
    /// must connect again, with its current credentials.
    ///
    /// The links go offline, and refuse requests as full until they are online again. One whose user has changed is dropped instead.
    pub fn reauthenticate(&mut self, now: Instant) {
        self.out.set_now(now);
        self.logins.reauthenticate();
        for dial in self.dials.ids() {
            self.restart_dial(dial);
        }
        for key in self.links.keys().collect::<Vec<_>>() {
            let peer = self.links.get(key).and_then(Link::connection);
            let peer = peer.and_then(|peer| self.peers.get(peer));
            if let Some(peer) = peer.filter(|peer| peer.is_dialled()) {
                self.close_keeping_session(peer.id(), key, Cause::Reauthenticating);
            }
        }
        for key in self.links.keys().collect::<Vec<_>>() {
            match self.links.get_mut(key) {
                // The response to an earlier introduction would name the previous user.
                Some(link) if link.state() != LinkState::Online => {
                    link.session_mut()
                        .introduction_mut()
                        .restart(self.out.now());
                    self.out.touch(key);
                }
                // No credential of ours has admitted it.
                _ => self.confirm_login(key),
            }
        }
        self.update_touched();
    }

    /// Checks a request that is bound to a [user](Login::of_user). It enters only an online link, which is dropped if its tag changes.
    #[cold]
    pub(crate) fn check_user(&mut self, login: Login, to: &AppId) -> Result<(), Undelivered> {
        let is_online = self.link_state(to) == Some(LinkState::Online);
        let user = self.users().user_at(self.logins.current(), to);
        match user.filter(|_| is_online) {
            Some(user) if Login::of_user(user) == login => Ok(()),
            Some(_) => Err(Undelivered::UserChanged),
            None => {
                // A link that has just been opened behind a gateway must still introduce itself.
                self.update_touched();
                Err(Undelivered::Unreachable)
            }
        }
    }

    /// Lets a request into a link only if it shares the fate of everything in there when the app's next tag arrives.
    pub(crate) fn bind_login(&mut self, key: LinkKey, login: Login) -> Result<(), Refused> {
        let link = self.links.get_mut(key).ok_or(Undelivered::PeerGone)?;
        let (held, is_new) = (link.login(), !link.session().is_identified());
        if is_new && (link.is_idle() || held == login) {
            link.set_login(login);
        } else if self.logins.is_superseded(held) || (is_new && self.logins.is_superseded(login)) {
            return Err(Refused::Full);
        }
        Ok(())
    }

    /// Records that a link is online as the user of the present login.
    pub(crate) fn confirm_login(&mut self, key: LinkKey) {
        if let Some(link) = self.links.get_mut(key) {
            self.logins.confirm(link.app());
            if self.logins.is_superseded(Login::default()) {
                // Since the first reauthentication, `bind_login` may have refused requests.
                self.out.tell(Event::Room(link.app().clone()));
            }
            link.set_login(self.logins.current());
        }
        self.remember_abilities(key);
    }

    /// Leaves out the clients behind a gateway, whose declarations would outlast their share of the memory.
    fn remember_abilities(&mut self, key: LinkKey) {
        if let Some(link) = self.links.get(key).filter(|_| !self.is_guest(key)) {
            let user = self.users().user_at(self.logins.current(), link.app());
            let names = abilities(link).filter(|_| matches!(user, Some(KnownUser::Principal(_))));
            (self.logins).remember_abilities(link.app(), names.cloned().collect());
        }
    }

    /// Records an app's tag, and fails what its link holds for another user. Returns `true` if that has replaced the link, so that the
    /// handshake, which has announced the old one, must be repeated. `dial` is the attempt whose register has been answered.
    pub(crate) fn replace_if_other_user(
        &mut self,
        app: &AppId,
        tag: Option<UserTag>,
        dial: Option<DialId>,
    ) -> bool {
        let Some(tag) = tag else {
            return false;
        };
        let is_in_use = |app: &AppId| self.links.key(app).is_some() || self.gateways.is_chosen(app);
        self.logins
            .trim(self.config.max_links.saturating_mul(2), is_in_use);
        self.logins.handle_tag(app, tag, dial.is_some());
        let found = self.links.find_mut(app);
        let Some((key, link)) = found.filter(|(_, link)| !self.logins.allows(link.login(), app))
        else {
            return false;
        };
        if !link.session().is_identified() {
            // It has transmitted nothing. Replacing it would never end if each admission named a new user.
            link.fail_requests(Undelivered::UserChanged, &mut self.out);
            return false;
        }
        if let Some(dial) = dial {
            // The credential may be a ticket that is valid only once.
            self.restart_dial(dial);
        }
        let is_guest = self.is_guest(key);
        self.drop_link(key, Cause::UserChanged);
        // The new user's requests wait in this link, instead of finding no route.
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

pub(crate) fn abilities(link: &Link) -> impl Iterator<Item = &Text> {
    let declared = link.session().info().map(|info| &info.decl.abilities);
    declared.into_iter().flatten().map(|entry| &entry.name)
}
