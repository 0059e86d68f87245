//! Registration and admission on the accepting side (specification, sections 4.2 and 10).

use std::time::{Duration, Instant};

use nacp_proto::{
    AppId, Body, Close, Decl, Decoded, Inbound, MessageId, Native, Payload, PeerInfo, Register,
    Response, Version,
};

use super::admission::Pending;
use crate::ids::LinkKey;
use crate::login::UserTag;
use crate::node::Node;
use crate::node::capacity::Limit;
use crate::node::routing::Introduced;
use crate::peer::{Ack, Applicant, Stage};
use crate::relay_window::RelayWindow;
use crate::report::Reason;
use crate::{Authorize, AuthorizeId, Event, PeerId, Source, Terms, Verdict};

/// # Admitting apps
impl Node {
    /// Returns how long a listener should accept nothing and then ask again, because a new connection would close one that has yet
    /// to register. Optional. Each delay uses up some [`Patience`](nacp_proto::Patience).
    pub fn defer_accept(&mut self, now: Instant) -> Option<Duration> {
        let is_full = self.admission.unregistered().len() >= self.config.max_unregistered_peers;
        self.admission.patience.poll_delay(now, is_full)
    }

    /// Tracks an unregistered connection. At the limit, evicts the oldest from the busiest source.
    pub(crate) fn admit_unregistered(&mut self, id: PeerId) {
        let unregistered = self.admission.unregistered();
        if unregistered.len() >= self.config.max_unregistered_peers {
            let peers = unregistered.iter().filter_map(|id| self.peers.get(*id));
            let crowding = Source::crowding(peers.clone().map(|peer| peer.source()));
            let oldest = crowding.and_then(|at| peers.clone().nth(at));
            let oldest = oldest.map_or(id, |peer| peer.id());
            self.close_for(oldest, Reason::LimitReached.as_str());
        }
        let limit = self.out.after(self.config.handshake_timeout);
        if let Some(peer) = self.peers.get_mut(id) {
            peer.enter(Stage::New, limit, &mut self.out);
            self.admission.add_peer(id);
        }
    }

    /// Handles the first register of an accepted connection.
    pub(crate) fn handle_register(&mut self, peer: PeerId, inbound: Inbound) {
        let decoded = inbound.decoded;
        let envelope = decoded.envelope();
        let (app, id) = (envelope.from.clone(), envelope.id.clone());
        let to = envelope.to.clone();
        let Some(register) = into_register(decoded) else {
            return self.refuse_register(peer, (&app, &id), Reason::Malformed);
        };
        if let Some(why) = self.register_refusal(&app, &to, &register) {
            if why == Reason::ExpectMismatch && to.is_any() {
                // Asking for our name is the first step of an ordinary connect, not an error.
                self.send_refusal(peer, (&app, &id), why);
                return self.close_peer(peer, Close::Refuse);
            }
            return self.refuse_register(peer, (&app, &id), why);
        }
        let terms = self.terms_of_unasked(peer, &app);
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        if register.info.is_gateway {
            known.set_relay_window(RelayWindow::of(&register.info));
        }
        let applicant = Applicant::new(app, id, *register, terms);
        known.enter(Stage::Applying(Box::new(applicant)), None, &mut self.out);
        match self.config.has_policy() {
            true => self.authorize_register(peer),
            false => self.decide(peer),
        }
    }

    /// Validates a register independently of the policy.
    fn register_refusal(&mut self, app: &AppId, to: &AppId, register: &Register) -> Option<Reason> {
        let Register { version, info, .. } = register;
        if app.is_any() || *app == self.config.app_id {
            Some(Reason::Malformed)
        } else if *to != self.config.app_id || self.config.has_alias_at(app) {
            Some(Reason::ExpectMismatch)
        } else if info.is_gateway && self.config.is_gateway {
            Some(Reason::DualGateway)
        } else if version.major != Version::CURRENT.major || !info.is_supported() {
            Some(Reason::VersionMismatch)
        } else {
            let is_large = self.declares_too_much(app, &info.decl);
            is_large.then_some(Reason::LimitReached)
        }
    }

    fn refuse_register(&mut self, peer: PeerId, (app, id): (&AppId, &MessageId), why: Reason) {
        self.send_refusal(peer, (app, id), why);
        self.out.totals.count(why);
        self.out.register_error(Some(peer), Some(app), why.into());
        self.close_peer(peer, Close::Refuse);
    }

    fn send_refusal(&mut self, peer: PeerId, (app, id): (&AppId, &MessageId), why: Reason) {
        if let Some(known) = self.peers.get_mut(peer) {
            if known.applicant().is_none_or(|held| !held.is_acked) {
                known.acknowledge(app, id.clone(), Ack::AtOnce, &mut self.out);
            }
            let response = Response::not_ok(id.clone(), why.as_str());
            known.send_control(app, Body::Response(response), &mut self.out);
        }
    }

    /// Refuses the register that waits on a peer.
    pub(crate) fn refuse_applicant(&mut self, peer: PeerId, why: Reason) {
        let applicant = self.peers.get(peer).and_then(|peer| peer.applicant());
        if let Some((app, id)) = applicant.map(|known| (known.app.clone(), known.id.clone())) {
            self.refuse_register(peer, (&app, &id), why);
        }
    }

    // ---- the policy

    fn authorize_register(&mut self, peer: PeerId) {
        let id = self.admission.hold_register(peer);
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        known.acknowledge_applicant(&mut self.out);
        let Some(applicant) = known.applicant_mut() else {
            return;
        };
        applicant.asked = Some(id);
        let authorize = Authorize {
            id,
            peer,
            gateway: None,
            app: applicant.app.clone(),
            info: applicant.register.info.clone(),
            auth: applicant.register.auth.take(),
        };
        self.out.tell(Event::Authorize(Box::new(authorize)));
    }

    /// Asks the policy about an app behind a gateway.
    pub(crate) fn authorize_introduction(&mut self, introduced: Introduced) {
        let Introduced {
            gateway,
            peer,
            native,
            ..
        } = introduced;
        let app = introduced.app.clone();
        if let Some(id) = self.admission.hold_introduction(introduced) {
            self.ask_about_relayed(id, (gateway, peer), app, Some(native));
        }
    }

    pub(super) fn ask_about_relayed(
        &mut self,
        id: AuthorizeId,
        (gateway, peer): (LinkKey, PeerId),
        app: AppId,
        native: Option<Native>,
    ) {
        let Some(gateway) = self.links.get(gateway) else {
            self.admission.take(id);
            return;
        };
        let info = PeerInfo::new(false, Decl::default(), native);
        let authorize = Authorize {
            id,
            peer,
            gateway: Some(gateway.app().clone()),
            app,
            info,
            auth: None,
        };
        self.out.tell(Event::Authorize(Box::new(authorize)));
    }

    /// Applies the policy's verdict. Does nothing if the peer has disconnected.
    pub fn handle_authorized(&mut self, now: Instant, id: AuthorizeId, verdict: Verdict) {
        self.apply_verdict(now, id, verdict, Terms::default());
    }

    pub(super) fn apply_verdict(
        &mut self,
        now: Instant,
        id: AuthorizeId,
        verdict: Verdict,
        mut terms: Terms,
    ) {
        self.out.set_now(now);
        let pending = self.admission.take(id);
        terms.sender = pending.as_ref().and_then(Pending::sender);
        let verdict = match pending.as_ref().and_then(|it| self.app_of(it)).cloned() {
            Some(app) if verdict == Verdict::Refuse && self.is_vouched_for(&app, &terms) => {
                self.identify_user(&app, Verdict::Admit, &mut terms)
            }
            Some(app) => self.identify_user(&app, verdict, &mut terms),
            None => verdict,
        };
        let is_deferred = verdict == Verdict::Later || terms.has_expired(self.out.now());
        match pending {
            None => {}
            Some(Pending::Register(peer)) => {
                let known = self.peers.get_mut(peer);
                if let Some(applicant) = known.and_then(|peer| peer.applicant_mut()) {
                    applicant.asked = None;
                    if !applicant.is_revised {
                        applicant.terms = terms;
                    }
                    applicant.is_our_gateway = verdict == Verdict::AdmitAsGateway;
                }
                match verdict {
                    Verdict::Refuse => self.refuse_applicant(peer, Reason::Unauthorized),
                    Verdict::Later => self.refuse_applicant(peer, Reason::LimitReached),
                    Verdict::Admit | Verdict::AdmitAsGateway => self.decide(peer),
                }
            }
            Some(Pending::Introduction(introduced)) if verdict == Verdict::Refuse => {
                self.introducer_refused(*introduced)
            }
            Some(Pending::Responder(key, via, sender)) if verdict == Verdict::Refuse => {
                self.responder_refused(key, via, sender)
            }
            Some(Pending::Introduction(introduced)) if verdict == Verdict::Later => {
                if self.out.may_warn() {
                    tracing::warn!(app = %introduced.app, "the policy cannot decide about an app behind a gateway");
                }
                self.refuse_introduction(&introduced, Reason::LimitReached);
            }
            // The introduction is retried.
            Some(Pending::Introduction(_) | Pending::Responder(..)) if is_deferred => {}
            Some(Pending::Introduction(introduced)) => self.accept_introduction(*introduced, terms),
            Some(Pending::Responder(key, via, _)) => self.responder_admitted(key, via, terms),
        }
        self.update_touched();
    }

    fn app_of<'a>(&'a self, pending: &'a Pending) -> Option<&'a AppId> {
        match pending {
            Pending::Register(peer) => Some(&self.peers.get(*peer)?.applicant()?.app),
            Pending::Introduction(introduced) => Some(&introduced.app),
            Pending::Responder(key, ..) => Some(self.links.get(*key)?.app()),
        }
    }

    // ---- takeover

    /// Resumes the registers that waited for a takeover probe.
    pub(crate) fn decide_all(&mut self, claims: Vec<PeerId>) {
        for peer in claims {
            self.decide(peer);
        }
    }

    /// Binds an admitted app, unless its id is in use or our own register takes precedence.
    pub(crate) fn decide(&mut self, peer: PeerId) {
        let Some(applicant) = self.peers.get(peer).and_then(|peer| peer.applicant()) else {
            return;
        };
        if applicant.terms.has_expired(self.out.now()) {
            // Unlike `unauthorized` this lets the app retry, and unlike a close it keeps its backoff growing.
            return self.refuse_applicant(peer, Reason::LimitReached);
        }
        if let Some(user) = applicant.terms.user.as_ref()
            && !applicant.is_our_gateway
            && self.is_reserved_directly(&applicant.app, user)
            // Two apps that admit everybody and dial each other would otherwise both wait for their own dial.
            && (user.has_principal() || !self.dials.is_turned_away(&applicant.app))
        {
            // A stranger may be the app itself, which must keep trying until our dial has reached it.
            let why = match user.has_principal() {
                true => Reason::Unauthorized,
                false => Reason::AppIdInUse,
            };
            return self.refuse_applicant(peer, why);
        }
        let app = applicant.app.clone();
        let native = applicant.register.info.native;
        if let Some(key) = self.links.direct(&app) {
            self.claim(peer, &app, key);
        } else if native.is_some() && self.dials.is_registering(&app) && self.config.app_id < app {
            // In a simultaneous open, the attempt of the smaller id wins.
            self.refuse_applicant(peer, Reason::AppIdInUse);
        } else if let Some(gateway) = self.remote_holder(&app, native.as_ref()) {
            if self.begin_takeover(peer, &app) {
                self.probe_remote(peer, &app, gateway);
            }
        } else {
            self.accept(peer, &app);
        }
    }

    /// Probes the app's existing connection, which may be half-open.
    fn claim(&mut self, peer: PeerId, app: &AppId, key: LinkKey) {
        if self.begin_takeover(peer, app)
            && let Some(link) = self.links.get_mut(key)
        {
            link.session_mut().claim(peer);
            self.challenge(key);
        }
    }

    /// Makes a register wait for a probe of its id's holder. If takeover is disabled, refuses it and returns `false`.
    fn begin_takeover(&mut self, peer: PeerId, app: &AppId) -> bool {
        if self.config.takeover_probe.is_zero() {
            self.refuse_applicant(peer, Reason::AppIdInUse);
            return false;
        }
        if let Some(known) = self.peers.get_mut(peer) {
            known.acknowledge_applicant(&mut self.out);
            let expiry = known.applicant().and_then(|it| it.terms.expiry);
            known.set_limit(expiry, &mut self.out);
        }
        self.out.register_warning(app, Reason::TakeoverProbe);
        true
    }

    /// Refuses the waiting registers, because the existing connection has proved alive.
    pub(crate) fn refuse_claims(&mut self, key: LinkKey) {
        let link = self.links.get_mut(key);
        let claims = link.map(|link| link.session_mut().take_claims());
        for peer in claims.into_iter().flatten() {
            self.refuse_applicant(peer, Reason::AppIdInUse);
        }
        self.confirm_alive(key);
    }

    /// Binds the app, answers its register, and sends what waits for it.
    fn accept(&mut self, peer: PeerId, app: &AppId) {
        let Some(applicant) = self.peers.get(peer).and_then(|peer| peer.applicant()) else {
            return;
        };
        let (mut terms, native) = (applicant.terms.clone(), applicant.register.info.native);
        self.mark_web(peer, &mut terms);
        // First, because after any other cause the requests of the old link may be sent again.
        self.drop_if_other_principal(app, &terms);
        self.drop_if_displaced(app, native);
        self.finish_leaving(app);
        let is_new = self.links.key(app).is_none();
        // Evicting a connection also frees a link.
        let user = terms.user.as_ref().filter(|_| self.config.has_policy());
        let has_room = user.is_none_or(|user| {
            self.make_room_for_user(user, Limit::Peers)
                && (!is_new || self.make_room_for_user(user, Limit::Links))
        });
        let Some(key) = has_room.then(|| self.open_link(app, true)).flatten() else {
            return self.refuse_applicant(peer, Reason::LimitReached);
        };
        if is_new {
            self.require_admission(key);
        }
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        let stage = known.enter(Stage::New, None, &mut self.out);
        let Stage::Applying(applicant) = stage else {
            return;
        };
        let Applicant {
            id,
            register,
            is_acked,
            is_our_gateway,
            ..
        } = *applicant;
        if self.config.compress && native.is_some() {
            known.accept_compression(&mut self.out);
            if register.info.deflate {
                known.compress(&mut self.out);
            }
        }
        self.bind(peer, key, register.info, terms, None);
        self.admission.patience.earn();
        if is_our_gateway {
            self.add_gateway(key);
        } else if !self.gateways.is_chosen(app) {
            self.gateways.remove(key);
        }
        let link = self.links.get(key).filter(|_| native.is_some());
        let mut info = self.connection_info(link.map(|link| link.session().id()));
        if let Some(native) = native {
            info.user_tag = self.user_tag(key).map(UserTag::into_text);
            info.evicted = self.evicted.find(native.link);
        }
        if let Some(known) = self.peers.get_mut(peer) {
            if !is_acked {
                known.acknowledge(app, id.clone(), Ack::AtOnce, &mut self.out);
            }
            let response = Response::ok(id, info.to_payload());
            known.send_control(app, Body::Response(response), &mut self.out);
        }
        self.release_held(key);
        self.handle_kept(peer);
    }

    /// Handles a repeated register, which changes only the declarations.
    pub(crate) fn refresh_register(&mut self, peer: PeerId, key: LinkKey, decoded: Decoded) {
        let envelope = decoded.envelope();
        let (app, id) = (envelope.from.clone(), envelope.id.clone());
        let response = match into_register(decoded) {
            None => Response::not_ok(id.clone(), Reason::Malformed.as_str()),
            Some(register) if self.declares_too_much(&app, &register.info.decl) => {
                Response::not_ok(id.clone(), Reason::LimitReached.as_str())
            }
            Some(register) => {
                let is_native = register.info.native.is_some();
                let link = self.links.get_mut(key);
                let link = link.map(|link| {
                    link.session_mut().set_decl(register.info.decl);
                    link.session().id()
                });
                self.member_changed(&app, true);
                let payload: Payload = self.own_info(link.filter(|_| is_native)).to_payload();
                Response::ok(id.clone(), payload)
            }
        };
        if let Some(known) = self.peers.get_mut(peer) {
            known.acknowledge(&app, id, Ack::AtOnce, &mut self.out);
            known.send_control(&app, Body::Response(response), &mut self.out);
        }
    }
}

fn into_register(decoded: Decoded) -> Option<Box<Register>> {
    let Body::Register(register) = decoded.into_message()?.body else {
        return None;
    };
    Some(register)
}
