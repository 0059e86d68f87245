//! Registration on the dialling side (specification, section 4.1).

use std::time::Instant;

use nacp_proto::{
    AppId, Body, Close, EnvelopeRef, Outcome, Payload, PeerInfo, Register, Response, Version,
};

use crate::login::UserTag;
use crate::node::Node;
use crate::peer::{Ack, Stage};
use crate::relay_window::RelayWindow;
use crate::report::Reason;
use crate::{Cause, DialError, DialId, PeerId, Settlement, Token};

/// # Dialling
impl Node {
    /// Connects to `target`, or with `None` to any app at the dialled address. If that app is a gateway, this node uses
    /// it from then on.
    ///
    /// The token settles as [`Settlement::Connected`] or [`Settlement::DialFailed`]. `auth` goes out with
    /// the register, but never to an unnamed target. Returns a new attempt, whose connections
    /// [`Event::Dial`](crate::Event::Dial) asks for; `None` if one is under way, or nothing is left to do.
    pub fn connect(
        &mut self,
        now: Instant,
        target: Option<AppId>,
        auth: Option<Payload>,
        token: Option<Token>,
    ) -> Option<DialId> {
        self.out.set_now(now);
        if !self.is_running() {
            self.out
                .settle(token, Settlement::DialFailed(DialError::Terminated));
            return None;
        }
        if let Some(app) = &target {
            self.choose(app);
            if let Some(key) = self.links.key(app) {
                self.choose_gateway(key);
            }
            if self.is_connected(app) {
                self.out.settle(token, Settlement::Connected(app.clone()));
                self.update_touched();
                return None;
            }
            if let Some(id) = self.dials.of(app) {
                self.dials.add_waiters(id, token);
                return None;
            }
        }
        let deadline = self.out.after(self.config.connect_timeout);
        let id = self.dials.insert(auth, deadline);
        self.dials.add_waiters(id, token);
        self.dials.start(id, target, &mut self.out);
        self.update_touched();
        Some(id)
    }

    /// Returns whether an app has its own connection, and we have not unregistered from it.
    fn is_connected(&self, app: &AppId) -> bool {
        self.links
            .of(app)
            .is_some_and(|link| link.own_peer().is_some() && !link.is_leaving())
    }

    /// Reports that the connection for an attempt could not be established. This has no effect on an unnamed attempt
    /// whose address has answered, and which is waiting for another attempt at the same app.
    pub fn handle_dial_failed(&mut self, now: Instant, dial: DialId) {
        self.out.set_now(now);
        if self
            .dials
            .get_mut(dial)
            .is_some_and(|dial| !dial.is_suspended())
        {
            self.fail_dial(dial, DialError::TransportClosed);
        }
        self.update_touched();
    }

    pub(crate) fn dial_due(&mut self, id: DialId) {
        if let Some(error) = self.dials.handle_timeout(id, &mut self.out) {
            self.fail_dial(id, error);
        }
    }

    pub(crate) fn send_register(&mut self, peer: PeerId, id: DialId) {
        let dial = self.dials.get_mut(id);
        let Some(dial) = dial.filter(|dial| dial.peer().is_none() && !dial.is_suspended()) else {
            return self.close_peer(peer, Close::Abort);
        };
        let (target, auth) = (dial.target().cloned(), dial.auth());
        let reserve = |app| self.links.reserve_id(app, &mut self.out);
        let link = target.as_ref().map(reserve);
        let mut info = self.connection_info(link);
        let to = target.unwrap_or_else(AppId::any);
        if self.config.has_alias_at(&to) {
            (info.decl, info.is_generated) = (self.alias_decl.clone(), true);
        }
        if let (Some(known), Some(dial)) = (self.peers.get_mut(peer), self.dials.get_mut(id)) {
            if info.deflate {
                // The response may be compressed already.
                known.accept_compression(&mut self.out);
            }
            let version = Version::CURRENT;
            let body = Body::Register(Box::new(Register {
                version,
                info,
                auth,
            }));
            let register = known.send_control(&to, body, &mut self.out);
            known.enter(Stage::Dialled { dial: id, register }, None, &mut self.out);
            dial.set_peer(peer, self.out.now());
        }
    }

    pub(crate) fn handle_register_response(
        &mut self,
        peer: PeerId,
        id: DialId,
        answer: EnvelopeRef<'_>,
        response: &Response,
    ) {
        let from = answer.from;
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.acknowledge(from, answer.id.clone(), Ack::AtOnce, &mut self.out);
        }
        let Some(dial) = self.dials.get_mut(id) else {
            return;
        };
        let Some(target) = dial.target().cloned() else {
            return self.name_dial(peer, id, from.clone());
        };
        if target != *from {
            let found = from.clone();
            return self.fail_dial(id, DialError::ExpectMismatch { found });
        }
        match &response.outcome {
            Outcome::Ok => self.register_accepted(peer, id, &target, &response.payload),
            Outcome::NotOk { why } if why.as_deref() == Some(Reason::AppIdInUse.as_str()) => {
                self.handle_id_in_use(peer, id, &target);
            }
            Outcome::NotOk { why } => {
                let malformed = Reason::Malformed.into();
                let why = why.clone().map(|why| DialError::Refused { why });
                self.fail_dial(id, why.unwrap_or(malformed));
            }
        }
    }

    fn handle_id_in_use(&mut self, peer: PeerId, id: DialId, app: &AppId) {
        if let Some(own) = self.links.of(app).and_then(|link| link.own_peer()) {
            // It has woken on its silent connection.
            return self.finish_dial(app, own);
        }
        let was_refused = self
            .dials
            .get_mut(id)
            .is_some_and(|dial| dial.was_refused());
        if let Some(key) = self.links.key(app).filter(|_| was_refused) {
            // The app has been running for a while, so a connection that is still silent is dead. A reset may tell it so.
            self.close_silent(key, Cause::Fault);
        }
        // Where dials are costly, the driver's backoff must set their pace.
        if was_refused && !self.config.longest_backoff.is_zero() {
            return self.fail_dial(id, Reason::AppIdInUse.into());
        }
        if let Some(dial) = self.dials.get_mut(id) {
            dial.back_off(&mut self.out);
        }
        self.close_peer(peer, Close::Flush);
    }

    /// Redials an unnamed target by the id that it has revealed.
    fn name_dial(&mut self, peer: PeerId, id: DialId, app: AppId) {
        self.close_peer(peer, Close::Flush);
        if app.is_any() || app == self.config.app_id {
            return self.fail_dial(id, Reason::Malformed.into());
        }
        self.choose(&app);
        if self.is_connected(&app) {
            if let Some(key) = self.links.key(&app) {
                self.choose_gateway(key);
            }
            self.end_dial(id, None, &Settlement::Connected(app));
        } else {
            self.dials.reveal(id, app, &mut self.out);
        }
    }

    fn register_accepted(&mut self, peer: PeerId, id: DialId, app: &AppId, payload: &Payload) {
        let Ok(info) = PeerInfo::from_payload(payload) else {
            return self.fail_dial(id, Reason::Malformed.into());
        };
        if info.is_gateway && self.config.is_gateway {
            return self.fail_dial(id, Reason::DualGateway.into());
        }
        if !info.is_supported() {
            return self.fail_dial(id, Reason::VersionMismatch.into());
        }
        if self.replace_if_other_user(app, UserTag::of(&info), Some(id)) {
            return;
        }
        let terms = self.terms_of_unasked(peer, app);
        if self.drop_if_other_principal(app, &terms)
            || self.finish_leaving(app)
            || self.drop_if_displaced(app, info.native)
        {
            // Our register announced the dropped link, so the attempt redials.
            return;
        }
        if self.declares_too_much(app, &info.decl) {
            let (bytes, limit) = (info.decl.encoded_len(), self.config.max_decl_bytes);
            return self.fail_dial(id, DialError::LargeDeclarations { bytes, limit });
        }
        match self.open_link(app, true) {
            Some(key) => {
                if self.links.own_peer(key).is_some() {
                    // It has woken on its silent connection, and then moved to this one.
                    self.take_offline(key, Cause::Reintroduced);
                }
                self.warn_if_evicted(app, &info);
                if let Some(known) = self.peers.get_mut(peer).filter(|_| info.is_gateway) {
                    known.set_relay_window(RelayWindow::of(&info));
                }
                if info.native.is_some()
                    && info.deflate
                    && self.config.compress
                    && let Some(known) = self.peers.get_mut(peer)
                {
                    known.compress(&mut self.out);
                }
                let sent = self.dials.get_mut(id).and_then(|dial| dial.registered_at());
                self.bind(peer, key, info, terms, sent);
                self.release_held(key);
                self.handle_kept(peer);
            }
            None => self.fail_dial(id, Reason::LimitReached.into()),
        }
    }

    fn warn_if_evicted(&mut self, app: &AppId, response: &PeerInfo) {
        let known = self.links.of(app).and_then(|link| link.session().native());
        if known.is_some_and(|known| response.evicted == Some(known.link)) {
            self.out.register_warning(app, Reason::MemoryMax);
        }
    }

    /// Fails an attempt. An existing link is not affected.
    pub(crate) fn fail_dial(&mut self, id: DialId, error: DialError) {
        if let Some(dial) = self.dials.get_mut(id) {
            let peer = dial.peer();
            self.out.register_error(peer, dial.target(), error.clone());
            self.end_dial(id, peer, &Settlement::DialFailed(error));
        }
    }

    pub(super) fn end_dial(&mut self, id: DialId, unused: Option<PeerId>, settlement: &Settlement) {
        if let Some(peer) = unused {
            self.close_peer(peer, Close::Flush);
        }
        let Some(dial) = self.dials.get_mut(id) else {
            return;
        };
        let (target, followers) = (dial.target().cloned(), dial.take_followers());
        for token in self.dials.remove(id, &mut self.out) {
            self.out.settle(Some(token), settlement.clone());
        }
        let has_failed =
            matches!(settlement, Settlement::DialFailed(error) if *error != DialError::Terminated);
        for follower in followers {
            if has_failed && let Some(app) = target.clone() {
                let deadline = self.out.after(self.config.connect_timeout);
                self.dials.resume(follower, app, deadline, &mut self.out);
            } else {
                self.end_dial(follower, None, settlement);
            }
        }
    }

    /// Completes the attempt for an app that has come online on `peer`, whichever side dialled.
    pub(crate) fn finish_dial(&mut self, app: &AppId, peer: PeerId) {
        if let Some(id) = self.dials.of(app)
            && let Some(dial) = self.dials.get_mut(id)
        {
            let unused = dial.peer().filter(|own| *own != peer);
            self.end_dial(id, unused, &Settlement::Connected(app.clone()));
        }
    }

    /// Redials because the link announced in a pending register has been dropped.
    pub(crate) fn redial(&mut self, app: &AppId) {
        if self.is_running()
            && let Some(dial) = self.dials.of(app).and_then(|id| self.dials.get_mut(id))
            && let Some(peer) = dial.peer()
        {
            dial.dial(&mut self.out);
            self.close_peer(peer, Close::Abort);
        }
    }
}
