//! Introductions, which replace the register between apps that reach each other through a gateway.

use std::time::Duration;

use nacp_proto::{
    AppId, Body, Decoded, Instance, MessageId, Native, Payload, PeerInfo, RequestKind, Response,
    Text,
};
use serde::{Deserialize, Serialize};

use super::is_no_route;
use super::refusals::refusal_in;
use crate::extra_keys::extend;
use crate::ids::LinkKey;
use crate::link::{CurrentMessages, Link, RelayLimits, RoundTrip, Route, Stamp};
use crate::login::{KnownAs, UserTag};
use crate::node::gateway::is_watched;
use crate::node::{INTRODUCE, Node};
use crate::out::{NO_PLACE, is_aside};
use crate::peer::Ack;
use crate::report::Reason;
use crate::{Cause, LinkState, PeerId, Terms, User};

/// Limits the list of requests in an introduction. It may wait for a policy, or reach a successor with a lower size limit.
const MAX_INTRODUCTION_BYTES: u64 = 2048;

/// Names the unanswered introduction that this one only repeats (specification, 9.2.1).
#[derive(Serialize, Deserialize)]
struct Repeat {
    repeats: MessageId,
}

/// An introduction that a gateway has relayed to us.
#[derive(Debug, Clone)]
pub(crate) struct Introduced {
    pub(crate) app: AppId,
    id: MessageId,
    pub(crate) gateway: LinkKey,
    pub(crate) peer: PeerId,
    pub(crate) native: Native,
    pub(crate) stamp: Stamp,
    /// The user that the gateway has named.
    pub(crate) sender: Option<Box<User>>,
    user_tag: Option<UserTag>,
    known_as: Option<KnownAs>,
    repeats: Option<MessageId>,
    /// How many of the app's messages its link had discarded when this arrived.
    pub(crate) discarded: u32,
    /// A copy, which does not keep the receive buffer alive. `None` if it is too large.
    payload: Option<Payload>,
}

/// A process behind a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Via {
    pub(crate) gateway: LinkKey,
    /// `None` for a foreign app.
    pub(crate) instance: Option<Instance>,
}

impl Node {
    /// Sends the scheduled introduction, unless a presence notice will say when that is worthwhile.
    pub(crate) fn introduction_due(&mut self, key: LinkKey) {
        let app = self.links.get(key).map(Link::app);
        let until = app.and_then(|app| self.absent_until(self.out.now(), app));
        match self.links.get_mut(key) {
            // The replay behind a retry would restart the ACK timeout, which detects a silent route anyway.
            Some(link) if link.state() == LinkState::Online => {
                link.session_mut().introduction_mut().stop();
            }
            Some(link) if until.is_some() => link.session_mut().introduction_mut().retry_at(until),
            _ => self.send_introduction(key, None),
        }
    }

    /// Returns how long a response through a gateway may take. The app may be as far from the gateway as we are.
    fn response_time_by(&self, key: LinkKey, gateway: LinkKey) -> Duration {
        let time_of = |key| {
            self.links
                .get(key)
                .map_or(Duration::ZERO, Link::response_time)
        };
        let assumed = time_of(gateway)
            .saturating_mul(2)
            .min(self.config.ack_timeout);
        time_of(key).max(assumed)
    }

    /// Sends an introduction through `by`, or else through the next gateway in round-robin order.
    pub(crate) fn send_introduction(&mut self, key: LinkKey, by: Option<LinkKey>) {
        let online = self.gateways.online(&self.links);
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        if self.config.has_alias_at(link.app()) {
            return link.session_mut().introduction_mut().stop();
        }
        let is_scheduled = by.is_none();
        let Some(by) = by.or_else(|| link.session().introduction().next_of(&online)) else {
            // `add_gateway` restarts it.
            return link.session_mut().introduction_mut().stop();
        };
        let (app, id) = (link.app().clone(), link.session().id());
        let repeats = link.session().introduction().repeated_by(by).cloned();
        let mut payload = self.with_users(key, self.native(id).to_payload());
        if let Some(repeats) = repeats.filter(|_| is_scheduled) {
            payload = extend(&payload, &Repeat { repeats }).unwrap_or(payload);
        }
        let payload = self.with_requests(key, by, &payload).unwrap_or(payload);
        let route = self.links.own_peer(by);
        let Some(peer) = route.and_then(|route| self.peers.get_mut(route)) else {
            return;
        };
        let target = Some(Text::from_static(INTRODUCE));
        let body = Body::Request {
            kind: RequestKind::Ability,
            target,
            payload,
            options: None,
        };
        let message = self.out.introduction(&app, body);
        peer.send_bulk_message(&message, &mut self.out);
        let response_time = self.response_time_by(key, by);
        let unanswered = self.links.get_mut(key).and_then(|link| {
            self.out.touch(key);
            if link.gateway() == Some(by) && link.session().is_native() {
                // The app may bind on it after dropping earlier messages, which later ones must not overtake.
                link.replay(&mut self.out);
            }
            let introduction = link.session_mut().introduction_mut();
            let pause = introduction.pause(self.config.longest_backoff);
            introduction.retry_at(self.out.after(pause.max(response_time)));
            introduction.sent(self.out.now(), message.id, by)
        });
        if let Some(gateway) = unanswered {
            self.refusals.remove(&app);
            if self.absences.reported_at(&app, gateway).is_none() {
                self.challenge(gateway);
            }
        }
        self.absences.handle_asked(&app, by);
    }

    /// Describes the outbox in an introduction that may resume a session, since the app then asks for no response of ours.
    fn with_requests(&self, key: LinkKey, by: LinkKey, payload: &Payload) -> Option<Payload> {
        let link = self.links.get(key)?;
        let max_bytes = MAX_INTRODUCTION_BYTES
            .min(link.session().native()?.max_message_bytes)
            .min(self.links.get(by)?.max_message_bytes());
        let requests = link.outbound().requests();
        CurrentMessages::describe(payload, requests, self.out.unix_ms(), max_bytes)
    }

    /// Tries the gateway through which an offline app has just reached us.
    pub(super) fn introduce_if_idle(&mut self, from: &AppId, by: LinkKey) {
        if let Some((key, link)) = self.links.find(from)
            && link.state() != LinkState::Online
            && !self.is_introducing(key)
        {
            self.send_introduction(key, Some(by));
        }
    }

    /// Introduces us through the gateway of the app's introduction. If one of ours is unanswered, its retry takes that gateway instead.
    fn introduce_in_return(&mut self, key: LinkKey, by: LinkKey) {
        if !self.is_introducing(key) {
            return self.send_introduction(key, Some(by));
        }
        let turn = self.gateways.turn_of(by, &self.links);
        if let Some(link) = self.links.get_mut(key) {
            link.session_mut().introduction_mut().set_turn(turn);
        }
    }

    pub(crate) fn handle_introduction(&mut self, mut introduced: Introduced) {
        introduced.sender = self.sender_at(introduced.gateway, &introduced.app);
        let link = self.links.of(&introduced.app);
        introduced.discarded = link.map_or(0, |it| it.session().introduction().discarded());
        let Introduced { app, id, peer, .. } = &introduced;
        if let Some(peer) = self.peers.get_mut(*peer) {
            peer.acknowledge(app, id.clone(), Ack::Joined, &mut self.out);
        }
        if !introduced.native.is_supported() {
            return self.refuse_introduction(&introduced, Reason::VersionMismatch);
        }
        let was_absent = self.absences.remove(app);
        let Some(key) = self.links.key(app) else {
            return self.admit_introduced(introduced);
        };
        let response_time = self.response_time_by(key, introduced.gateway);
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        if was_absent && link.state() != LinkState::Online {
            // The notice of its return was lost, and must not be waited for.
            link.session_mut().introduction_mut().begin(self.out.now());
            self.out.touch(key);
        }
        // On a long route a retry crosses our response, and a replay would send everything twice.
        if let Some(repeats) = &introduced.repeats
            && introduced.would_replay(link)
            && (link.session_mut().introduction_mut()).take_repeat(
                id,
                repeats,
                response_time,
                self.out.now(),
            )
        {
            return;
        }
        if link.own_peer().is_some() {
            // The app would not use a gateway if its direct connection still worked.
            self.challenge(key);
        } else {
            self.admit_introduced(introduced);
        }
    }

    fn admit_introduced(&mut self, introduced: Introduced) {
        if self.config.has_policy() {
            return self.authorize_introduction(introduced);
        }
        let sender = introduced.sender.clone();
        match self.terms_of_sender(&introduced.app, introduced.gateway, sender) {
            Some(terms) => self.accept_introduction(introduced, terms),
            None => self.refuse_introduction(&introduced, Reason::Unauthorized),
        }
    }

    /// Accepts an admitted app's introduction. Since it may be stale, it brings the link online
    /// only if its `link` id is known and not in doubt; otherwise the response to our own introduction does.
    pub(crate) fn accept_introduction(&mut self, introduced: Introduced, terms: Terms) {
        let Introduced {
            app,
            gateway,
            native,
            stamp,
            ..
        } = &introduced;
        let is_new = self.links.key(app).is_none();
        if is_new && !self.make_room_behind_gateway(terms.user.as_ref()) {
            return self.refuse_introduction(&introduced, Reason::LimitReached);
        }
        let Ok(key) = self.find_or_open_link(app) else {
            return;
        };
        if is_new {
            self.require_admission(key);
        }
        let link = self.links.get_mut(key);
        let Some(link) = link.filter(|link| link.own_peer().is_none()) else {
            return;
        };
        if link.session_mut().introduction_mut().is_outdated(*stamp) {
            return;
        }
        let has_crossed = link.session_mut().introduction_mut().cross(*gateway);
        let (is_known, state) = (link.session().matches(native), link.state());
        // The tag of an introduction can be older than our login. That of a response cannot.
        // Nor does it show that an app which has refused us admits us now.
        let is_in_doubt = link.session().introduction().is_in_doubt()
            || self.logins.is_unconfirmed(app)
            || self.refusals.get(app).is_some();
        // The app was sending while the policy decided. Its next message would overtake those, which only a response makes it replay.
        let has_gap = link.gateway() != Some(*gateway)
            && link.session().introduction().discarded() != introduced.discarded;
        let keeps_link = self.offer_terms(key, introduced.via(), &terms);
        if !keeps_link && state != LinkState::Online {
            self.drop_link(key, Cause::PrincipalChanged);
            return self.accept_introduction(introduced, terms);
        }
        let resumes = is_known && keeps_link && !is_in_doubt && !has_gap;
        if !resumes {
            self.doubt(key, native);
        }
        if has_crossed && self.config.app_id < *app {
            // Introductions have crossed on two gateways, and both sides must choose the same.
            self.send_introduction(key, Some(*gateway));
        }
        if resumes {
            if self.turn_down_other_user(app, introduced.user_tag.clone(), *gateway) {
                return;
            }
            self.apply_terms(key, terms);
            if let Some((link, payload)) = self.links.get_mut(key).zip(introduced.payload.as_ref())
            {
                link.session_mut().read_requests(payload);
            }
            self.check_known_as(key, introduced.known_as.as_ref());
            self.come_online_by(key, *gateway, Some(true));
            if let Some(link) = self.links.get_mut(key) {
                let timing = RoundTrip::Timing(self.out.now());
                link.liveness_mut().set_round_trip(timing);
            }
        } else {
            self.introduce_in_return(key, *gateway);
        }
        // Another principal must not start a session with the link that its response will end.
        if keeps_link && let Some(link) = self.links.get(key) {
            let payload = self.own_info(Some(link.session().id())).to_introduction();
            let payload = self.with_users(key, payload);
            let relayed = self.links.get(*gateway).map_or(0, Link::max_message_bytes);
            let max_bytes = relayed.min(native.max_message_bytes);
            // These will fail with the session, after which a late copy must not start.
            let requests = link.outbound().requests();
            let requests = requests.filter(|request| is_known || !request.is_spent());
            let extended =
                CurrentMessages::describe(&payload, requests, self.out.unix_ms(), max_bytes);
            let response = Response::ok(introduced.id.clone(), extended.unwrap_or(payload));
            self.answer_introduction(&introduced, response);
            // A known app introduces itself after a fault, which may also cost this response. Its retries must then get another.
            if !is_known && let Some(link) = self.links.get_mut(key) {
                link.session_mut()
                    .introduction_mut()
                    .responded_to(&introduced.id, self.out.now());
            }
        }
    }

    /// Takes the link offline until a response shows which one is current.
    fn doubt(&mut self, key: LinkKey, claimed: &Native) {
        self.take_offline(key, Cause::Reintroduced);
        if let Some(link) = self.links.get_mut(key) {
            link.session_mut().introduction_mut().doubt(claimed.link);
        }
    }

    /// Returns whether one of our introductions awaits its response.
    pub(crate) fn is_introducing(&self, key: LinkKey) -> bool {
        let link = self.links.get(key);
        link.is_some_and(|link| link.session().introduction().unanswered_by().is_some())
    }

    pub(crate) fn refuse_introduction(&mut self, to: &Introduced, why: Reason) {
        self.out.totals.count(why);
        self.answer_introduction(to, Response::not_ok(to.id.clone(), why.as_str()));
    }

    fn answer_introduction(&mut self, to: &Introduced, response: Response) {
        let response = Response {
            kind: Some(RequestKind::Ability),
            ..response
        };
        if let Some(peer) = self.peers.get_mut(to.peer) {
            let id = self.out.tagged_id(NO_PLACE);
            let message = self.out.message(id, &to.app, Body::Response(response));
            peer.send_bulk_message(&message, &mut self.out);
        }
    }

    /// Returns `true` if it has consumed the response: one to our introduction, or a gateway's `no-route`. That fails no
    /// other call, because the app may return within the grace period.
    #[inline]
    pub(crate) fn introduction_answered(
        &mut self,
        gateway: LinkKey,
        key: LinkKey,
        id: &MessageId,
        response: &Response,
    ) -> bool {
        let Some(link) = self.links.get_mut(key) else {
            return false;
        };
        if !link.session().introduction().is_ours(&response.parent_id) {
            // The app's own `no-route` follows its ACK and comes from an outbox. A slow gateway's can follow the ACK of the replay.
            return gateway != key
                && is_no_route(&response.outcome)
                && (is_aside(id) || link.outbound().is_unacknowledged(&response.parent_id))
                && !link.is_unregister(&response.parent_id);
        }
        self.handle_introduction_response(gateway, key, id, response);
        true
    }

    fn handle_introduction_response(
        &mut self,
        gateway: LinkKey,
        key: LinkKey,
        id: &MessageId,
        response: &Response,
    ) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        link.session_mut()
            .introduction_mut()
            .handle_response(&response.parent_id);
        let is_online = link.state() == LinkState::Online;
        let info = PeerInfo::from_introduction(&response.payload).ok();
        let info = info.filter(|_| response.outcome.is_ok());
        let refusal = match &info {
            Some(info) if !info.is_supported() => Some(Reason::VersionMismatch),
            Some(_) | None => refusal_in(&response.outcome),
        };
        // The app's own introduction may have brought the link online, before its policy has decided.
        let is_refusable = !is_online
            || (link.gateway() == Some(gateway)
                && refusal.is_some_and(|why| why != Reason::LimitReached));
        if is_refusable && let Some(why) = self.refusals.update(link.app(), refusal) {
            self.out.register_warning(link.app(), why);
            return self.take_offline(key, Cause::Reintroduced);
        }
        if is_no_route(&response.outcome) && !is_online {
            if is_watched(&response.payload) {
                let app = link.app().clone();
                self.handle_absent(&app, gateway);
            }
            self.no_route(key, gateway);
        } else if let Some(info) = info.filter(PeerInfo::is_supported) {
            let introduction = link.session_mut().introduction_mut();
            let responder = info.native.map(|native| native.link);
            if introduction.forget_if_contradicted(&response.parent_id, responder) {
                return self.send_introduction(key, Some(gateway));
            }
            introduction.forget_before(&response.parent_id);
            if let Some(sent) = introduction.sent_at(&response.parent_id) {
                let time = self.out.now().saturating_duration_since(sent);
                link.liveness_mut()
                    .set_round_trip(RoundTrip::Measured(time));
            }
            // A further response matters only if the session or the route has changed.
            let is_known = info
                .native
                .is_none_or(|native| link.session().matches(&native));
            let is_there = is_online && is_known && link.gateway() == Some(gateway);
            let (app, is_unbound) = (link.app().clone(), link.own_peer().is_none() && !is_there);
            if !self.declares_too_much(&app, &info.decl) && is_unbound {
                self.bind_by(key, gateway, info, id, &response.payload);
            }
        }
    }

    /// Identifies an app from its response to our introduction.
    fn bind_by(
        &mut self,
        key: LinkKey,
        gateway: LinkKey,
        info: PeerInfo,
        id: &MessageId,
        response: &Payload,
    ) {
        let Some(app) = self.links.get(key).map(|link| link.app().clone()) else {
            return;
        };
        if !self.admit_responder(&app, gateway, info.native)
            || self.turn_down_other_user(&app, UserTag::of(&info), gateway)
        {
            return;
        }
        let is_guest = self.is_guest(key);
        if self.drop_if_displaced(&app, info.native) {
            if let Some(key) = self.reopen_link(&app, is_guest) {
                self.send_introduction(key, Some(gateway));
            }
        } else if let Some(link) = self.links.get_mut(key) {
            let was_crossed = link.session().introduction().was_crossed();
            let resumed = link.identify(info, &mut self.out);
            link.session_mut().read_current(id, response);
            self.check_known_as(key, KnownAs::read(response).as_ref());
            self.come_online_by(key, gateway, resumed);
            if was_crossed {
                // The response may be older than the app's introduction through the other gateway, where it would then stay.
                self.send_introduction(key, Some(gateway));
            }
        }
    }

    /// Returns `true` if the link must not come online, because the app may know us as another user there. A new link may take its place.
    fn turn_down_other_user(
        &mut self,
        app: &AppId,
        tag: Option<UserTag>,
        gateway: LinkKey,
    ) -> bool {
        if self.logins.needs_register(app, tag.as_ref()) {
            if let Some((_, link)) = self.links.find_mut(app) {
                link.session_mut().introduction_mut().disregard_response();
            }
            return true;
        }
        let is_replaced = self.replace_if_other_user(app, tag, None);
        if let Some(key) = self.links.key(app).filter(|_| is_replaced) {
            self.send_introduction(key, Some(gateway));
        }
        is_replaced
    }

    /// Routes a link through this gateway.
    fn come_online_by(&mut self, key: LinkKey, gateway: LinkKey, resumed: Option<bool>) {
        self.close_silent(key, Cause::Registered);
        let route = self.links.get(gateway).and_then(|by| {
            let peer = by.own_peer()?;
            Some(Route {
                peer,
                gateway: Some(gateway),
                limits: Some(RelayLimits {
                    // Framing allows no larger message.
                    max_message_bytes: by.max_message_bytes().try_into().unwrap_or(u32::MAX),
                    window: self.peers.get(peer)?.relay_window(),
                }),
            })
        });
        let interval = self.config.heartbeat_interval;
        let first = interval.and_then(|interval| self.out.after(interval));
        if let (Some(route), Some(link)) = (route, self.links.get_mut(key)) {
            let is_leading = self.config.app_id < *link.app();
            link.come_online(route, resumed, first, is_leading, &mut self.out);
            self.absences.remove(link.app());
            self.confirm_login(key);
        }
    }

    /// Tries another gateway. If none knows the app, drops a link that was never online.
    fn no_route(&mut self, key: LinkKey, gateway: LinkKey) {
        let (online, all) = (self.gateways.online(&self.links), self.gateways.all());
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        link.session_mut().introduction_mut().has_no_route(gateway);
        let may_lead = |other: &LinkKey| link.session().introduction().may_lead(*other);
        let next = online.into_iter().find(may_lead);
        let is_nowhere = !all.iter().any(may_lead) && !link.session().is_identified();
        if next.is_some() {
            self.send_introduction(key, next);
        } else if is_nowhere {
            self.drop_link(key, Cause::NoRoute);
        }
    }
}

impl Introduced {
    pub(crate) const fn via(&self) -> Via {
        Via {
            gateway: self.gateway,
            instance: Some(self.native.instance),
        }
    }

    /// Returns whether this would change nothing for the link, except to send its unacknowledged records again.
    fn would_replay(&self, link: &Link) -> bool {
        link.state() == LinkState::Online
            && link.gateway() == Some(self.gateway)
            && link.session().matches(&self.native)
            && link.outbound().awaits_ack()
    }

    /// Parses a native app's introduction.
    pub(crate) fn read(gateway: LinkKey, peer: PeerId, decoded: &Decoded) -> Option<Self> {
        let Decoded::Message(message) = decoded else {
            return None;
        };
        let Body::Request {
            target, payload, ..
        } = &message.body
        else {
            return None;
        };
        if target.as_deref() != Some(INTRODUCE) {
            return None;
        }
        let info = PeerInfo::from_introduction(payload).ok()?;
        let native = info.native?;
        Some(Self {
            app: message.from.clone(),
            id: message.id.clone(),
            gateway,
            peer,
            native,
            sender: None,
            user_tag: UserTag::of(&info),
            known_as: KnownAs::read(payload),
            discarded: 0,
            repeats: payload.decode().ok().map(|it: Repeat| it.repeats),
            payload: Some(payload.as_cbor())
                .filter(|it| it.len() as u64 <= MAX_INTRODUCTION_BYTES)
                .and_then(|it| Payload::from_cbor(it.to_vec()).ok()),
            stamp: Stamp {
                by: native.instance,
                at: message.time,
            },
        })
    }
}
