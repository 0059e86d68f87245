//! Registering, the dialling side (specification, section 4.1).

use super::*;
use crate::Settlement;
use crate::dial::Due as DialDue;
use crate::report::Reason;
use nacp_proto::{Body, EnvelopeRef, Outcome, Payload, Response, Version};

impl Node {
    /// Connects to `target`, or with `None` to any app at the dialled address. If that app is a gateway, this node uses
    /// it from then on.
    ///
    /// The token settles as [`Settlement::Connected`] or [`Settlement::DialFailed`]. `auth` goes out with
    /// the register, but never to an unnamed target. Returns a new attempt, whose connections
    /// [`Event::Dial`] asks for; `None` if one is under way, or nothing is left to do.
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
            self.chosen.insert(app.clone());
            if let Some(key) = self.by_app.get(app).copied() {
                self.choose_gateway(key);
            }
            if self.is_connected(app) {
                self.out.settle(token, Settlement::Connected(app.clone()));
                self.update_touched();
                return None;
            }
            let known = self.dial_of.get(app).and_then(|id| self.dials.get_mut(*id));
            if let Some(dial) = known {
                dial.tokens.extend(token);
                return None;
            }
        }
        let named = target.clone();
        let id = self.dials.insert_with_key(|id| Dial::new(id, target, auth));
        if let Some(app) = named {
            self.dial_of.insert(app, id);
        }
        if let Some(dial) = self.dials.get_mut(id) {
            dial.tokens.extend(token);
            dial.begin(self.out.after(self.config.connect_timeout), &mut self.out);
        }
        self.update_touched();
        Some(id)
    }

    /// Whether an app has a connection of its own that is to stay.
    fn is_connected(&self, app: &AppId) -> bool {
        self.link_of(app)
            .is_some_and(|link| link.own_peer().is_some() && !link.is_leaving())
    }

    /// Reports that the connection for an attempt could not be established.
    pub fn handle_dial_failed(&mut self, now: Instant, dial: DialId) {
        self.out.set_now(now);
        self.fail_dial(dial, DialError::TransportClosed);
        self.update_touched();
    }

    pub(super) fn dial_due(&mut self, id: DialId) {
        let Some(dial) = self.dials.get_mut(id) else {
            return;
        };
        match dial.due(&mut self.out) {
            None => {}
            Some(DialDue::Again) => dial.dial(&mut self.out),
            Some(DialDue::End) if dial.was_refused() => {
                self.fail_dial(id, Reason::AppIdInUse.into())
            }
            Some(DialDue::End) => self.fail_dial(id, DialError::ResponseTimeout),
        }
    }

    /// A connection of an attempt is there: our register goes out.
    pub(super) fn send_register(&mut self, peer: PeerId, id: DialId) {
        let dial = self.dials.get(id).filter(|dial| dial.peer.is_none());
        let Some((target, auth)) = dial.map(|dial| (dial.target.clone(), dial.auth.clone())) else {
            return self.close_peer(peer, Close::Abort);
        };
        let link = target.as_ref().map(|app| self.link_id(app));
        let register = Register {
            version: Version::CURRENT,
            info: self.own_info(link),
            auth: auth.filter(|_| target.is_some()),
        };
        let to = target.unwrap_or_else(AppId::any);
        let session = self.link_of(&to).and_then(Link::legacy_session);
        let extended = session.and_then(|session| session.add_to_register(&register.to_payload()));
        let body = Body::Register(Box::new(register));
        if let (Some(known), Some(dial)) = (self.peers.get_mut(peer), self.dials.get_mut(id)) {
            let register = match extended {
                Some(payload) => known.send_extended(&to, body, &payload, &mut self.out),
                None => known.send_control(&to, body, &mut self.out),
            };
            known.enter(Stage::Dialled { dial: id, register }, None, &mut self.out);
            dial.peer = Some(peer);
        }
    }

    /// The answer to our register.
    pub(super) fn register_answered(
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
        let Some(target) = dial.target.clone() else {
            return self.name_dial(peer, id, from.clone());
        };
        if target != *from {
            return self.fail_dial(
                id,
                DialError::ExpectMismatch {
                    found: from.clone(),
                },
            );
        }
        match &response.outcome {
            Outcome::Ok => self.register_accepted(peer, id, &target, &response.payload),
            Outcome::NotOk { why } if why.as_deref() == Some(Reason::AppIdInUse.as_str()) => {
                dial.pause(&mut self.out);
                self.close_peer(peer, Close::Flush);
            }
            Outcome::NotOk { why } => {
                let malformed = Reason::Malformed.into();
                let why = why.clone().map(|why| DialError::Refused { why });
                self.fail_dial(id, why.unwrap_or(malformed));
            }
        }
    }

    /// Redials an unnamed target by the id that it has revealed.
    fn name_dial(&mut self, peer: PeerId, id: DialId, app: AppId) {
        self.close_peer(peer, Close::Flush);
        if app.is_any() || app == self.config.app_id {
            return self.fail_dial(id, Reason::Malformed.into());
        }
        self.chosen.insert(app.clone());
        let named = self.dial_of.get(&app).copied();
        let is_connected = self.is_connected(&app);
        let Some(dial) = self.dials.get_mut(id) else {
            return;
        };
        if is_connected {
            dial.target = Some(app.clone());
            if let Some(key) = self.by_app.get(&app).copied() {
                self.choose_gateway(key);
            }
            return self.end_dial(id, &Settlement::Connected(app));
        }
        if let Some(named) = named {
            let tokens = std::mem::take(&mut dial.tokens);
            dial.end(&mut self.out);
            self.dials.remove(id);
            if let Some(named) = self.dials.get_mut(named) {
                named.tokens.extend(tokens);
            }
            return;
        }
        dial.target = Some(app.clone());
        dial.dial(&mut self.out);
        self.dial_of.insert(app, id);
    }

    fn register_accepted(&mut self, peer: PeerId, id: DialId, app: &AppId, payload: &Payload) {
        let Ok(info) = PeerInfo::from_payload(payload) else {
            return self.fail_dial(id, Reason::Malformed.into());
        };
        if info.is_gateway && self.config.is_gateway {
            return self.fail_dial(id, Reason::DualGateway.into());
        }
        if self.finish_leaving(app) || self.drop_if_displaced(app, info.native) {
            // The app was told the id of that link: the attempt dials anew.
            return;
        }
        if info.decl.encoded_len() > self.config.max_decl_bytes {
            return self.fail_dial(id, Reason::LimitReached.into());
        }
        match self.open_link(app, true) {
            Some(key) => {
                self.bind(peer, key, info, true);
                if let Some(link) = self.links.get_mut(key) {
                    link.session_mut().read_legacy(payload);
                }
                self.handle_kept(peer);
            }
            None => self.fail_dial(id, Reason::LimitReached.into()),
        }
    }

    /// Ends an attempt without success. Whatever the link was before, it still is.
    pub(super) fn fail_dial(&mut self, id: DialId, error: DialError) {
        if let Some(dial) = self.dials.get(id) {
            let (peer, target) = (dial.peer, dial.target.as_ref());
            self.out.register_error(peer, target, error.clone());
            self.end_dial(id, &Settlement::DialFailed(error));
        }
    }

    fn end_dial(&mut self, id: DialId, settlement: &Settlement) {
        let Some(mut dial) = self.dials.remove(id) else {
            return;
        };
        dial.end(&mut self.out);
        if let Some(app) = dial
            .target
            .as_ref()
            .filter(|app| self.dial_of.get(*app) == Some(&id))
        {
            self.dial_of.remove(app);
        }
        if let Some(peer) = dial.peer {
            self.close_peer(peer, Close::Flush);
        }
        for token in dial.tokens {
            self.out.settle(Some(token), settlement.clone());
        }
    }

    /// An app has come online by this peer: the attempt at it has succeeded.
    pub(super) fn finish_dial(&mut self, app: &AppId, peer: PeerId) {
        let Some(id) = self.dial_of.get(app).copied() else {
            return;
        };
        if let Some(dial) = self.dials.get_mut(id) {
            dial.peer = dial.peer.filter(|own| *own != peer);
        }
        self.end_dial(id, &Settlement::Connected(app.clone()));
    }

    /// Redials because the link announced in a pending register has been dropped.
    pub(super) fn dial_anew(&mut self, app: &AppId) {
        let dial = self.dial_of.get(app).and_then(|id| self.dials.get_mut(*id));
        if let Some(dial) = dial.filter(|_| matches!(self.phase, Phase::Running))
            && let Some(peer) = dial.peer
        {
            dial.dial(&mut self.out);
            self.close_peer(peer, Close::Abort);
        }
    }

    /// Whether our own register to an app is on its way.
    pub(super) fn is_registering(&self, app: &AppId) -> bool {
        let dial = self.dial_of.get(app).and_then(|id| self.dials.get(*id));
        dial.is_some_and(|dial| dial.peer.is_some())
    }
}
