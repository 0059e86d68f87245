//! Routing through gateways, and relaying as a gateway (specification, section 9).

use super::*;
use crate::fabric::Place;
use crate::link::HEARTBEAT;
use crate::out::is_aside;
use crate::peer::RECEIPT;
use crate::report::{MessageReport, Reason};
use crate::{Admittance, LinkState, Undelivered};
use nacp_proto::{
    Body, Decoded, EnvelopeRef, Lane, Message, MessageType, Outcome, RequestKind, Response, Text,
};

/// The ability by which apps behind a gateway introduce themselves.
pub(super) const INTRODUCE: &str = "NApp.introduce";

/// A larger message overtakes nothing at a gateway. An ACK for 256 messages is smaller.
const MAX_CONTROL_BYTES: usize = 16 << 10;

impl Node {
    // ---- which gateways are ours

    /// An app is a gateway of ours if it says that it is one and we chose it.
    pub(super) fn choose_gateway(&mut self, key: LinkKey) {
        let link = self.links.get(key);
        if link.is_some_and(|link| self.chosen.contains(link.app())) {
            self.add_gateway(key);
        }
    }

    pub(super) fn add_gateway(&mut self, key: LinkKey) {
        let Some(link) = self.links.get(key) else {
            return;
        };
        if !link.session().is_gateway() {
            // It may have been one before it was restarted.
            return self.gateways.retain(|gateway| *gateway != key);
        }
        if link.own_peer().is_none() {
            return;
        }
        if !self.gateways.contains(&key) {
            self.gateways.push(key);
        }
        let turn = self.open_gateways().iter().position(|open| *open == key);
        for (other, link) in &mut self.links {
            if other != key && link.state() != LinkState::Online {
                link.session_mut().introduction_mut().begin_by(
                    self.out.now(),
                    key,
                    turn.unwrap_or(0),
                );
                self.out.touch(other);
            }
        }
    }

    /// Our gateways that are online.
    fn open_gateways(&self) -> Vec<LinkKey> {
        let is_open = |key: &LinkKey| {
            let link = self.links.get(*key);
            link.is_some_and(|link| link.own_peer().is_some())
        };
        self.gateways.iter().copied().filter(is_open).collect()
    }

    /// The links whose way led by a gateway that is gone.
    pub(super) fn gateway_lost(&mut self, gateway: LinkKey) {
        let behind = self
            .links
            .iter()
            .filter(|(_, link)| link.gateway() == Some(gateway));
        for key in behind.map(|(key, _)| key).collect::<Vec<_>>() {
            self.take_offline(key, Cause::Disconnected);
        }
    }

    // ---- apps behind them

    /// The link to an app that has no connection here: it comes with the first message to or from it.
    pub(super) fn find_or_open_link(&mut self, app: &AppId) -> Result<LinkKey, Undelivered> {
        if *app == self.config.app_id {
            return Err(Undelivered::SelfAddressed);
        }
        if let Some(key) = self.by_app.get(app) {
            return Ok(*key);
        }
        if self.gateways.is_empty() || app.is_any() || !self.is_running() {
            return Err(Undelivered::NoRoute);
        }
        let key = self.open_link(app, false).ok_or(Undelivered::NoRoute)?;
        if let Some(link) = self.links.get_mut(key) {
            link.session_mut().introduction_mut().begin(self.out.now());
            self.out.touch(key);
        }
        Ok(key)
    }

    /// Sends an introduction by this gateway, or by the next in turn.
    pub(super) fn send_introduction(&mut self, key: LinkKey, by: Option<LinkKey>) {
        let open = self.open_gateways();
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let Some(by) = by.or_else(|| link.session().introduction().next_of(&open)) else {
            // Until a gateway is back.
            return link.session_mut().introduction_mut().stop();
        };
        let (app, id) = (link.app().clone(), link.session().id());
        let payload = self.native(id).to_payload();
        let way = self.links.get(by).and_then(|gateway| gateway.own_peer());
        let Some(peer) = way.and_then(|way| self.peers.get_mut(way)) else {
            return;
        };
        let target = Some(Text::from_static(INTRODUCE));
        let body = Body::Request {
            kind: RequestKind::Ability,
            target,
            payload,
            options: None,
        };
        let id = peer.send_bulk(&app, body, &mut self.out);
        let unanswered = self.links.get_mut(key).and_then(|link| {
            self.out.touch(key);
            link.session_mut()
                .introduction_mut()
                .sent(self.out.now(), id, by)
        });
        if let Some(gateway) = unanswered {
            self.challenge(gateway);
        }
    }

    /// Whether the app of a peer may speak for another that has no connection here.
    pub(super) fn speaks_for(&self, bound: LinkKey, from: &AppId) -> bool {
        self.gateways.contains(&bound) && !from.is_any() && *from != self.config.app_id
    }

    /// The link of an app whose message a gateway has brought; `None` if the message counts for nothing.
    pub(super) fn source_behind(
        &mut self,
        peer: PeerId,
        gateway: LinkKey,
        inbound: &Inbound,
    ) -> Option<LinkKey> {
        let decoded = &inbound.decoded;
        let EnvelopeRef { id, from, .. } = decoded.envelope();
        let known = self.link_of(from);
        if known.is_some_and(|link| link.own_peer().is_some()) {
            // A gateway continues to send receipts after the app has connected directly.
            if !matches!(decoded.body(), Some(Body::Ack { parent_id, .. }) if *parent_id == RECEIPT)
            {
                self.reject(peer, decoded, Reason::SourceMismatch);
            }
            return None;
        }
        let is_free = match decoded.body() {
            Some(Body::Ack { .. }) => known.is_some(),
            Some(Body::Response(response)) => known.is_some_and(|link| {
                is_no_route(&response.outcome)
                    || link.session().introduction().is_ours(&response.parent_id)
            }),
            Some(_) | None => false,
        };
        // What a native app sends, which its ids tell, counts only by the way that both sides know.
        let is_by_way = known.is_some_and(|link| link.peer() == Some(peer));
        let is_native =
            id.sequence().is_some() && !known.is_some_and(|link| link.session().is_foreign());
        if is_native && !is_by_way && !is_free {
            let asks = matches!(
                decoded.body(),
                Some(Body::Request { .. } | Body::Signal { .. } | Body::Subscribe { .. })
            );
            if asks && self.config.admittance == Admittance::All {
                // It knows us, and we have forgotten it.
                let _ = self.find_or_open_link(from);
            }
            if let Some(&key) = self.by_app.get(from)
                && let Some(link) = self.links.get_mut(key)
                && link.session_mut().buffer_early(inbound, &self.config)
            {
                self.out.touch(key);
            }
            self.introduce_if_idle(from, gateway);
            return None;
        }
        if self.config.admittance == Admittance::Ask && !self.by_app.contains_key(from) {
            // A foreign app does not introduce itself, so no policy has seen it.
            self.reject(peer, decoded, Reason::NotRegistered);
            return None;
        }
        if id.sequence().is_some() && !is_free {
            self.introduce_if_idle(from, gateway);
        }
        self.find_or_open_link(from).ok()
    }

    /// An app speaks by another way than we know: it is asked by that one.
    fn introduce_if_idle(&mut self, from: &AppId, by: LinkKey) {
        let Some(key) = self.by_app.get(from).copied() else {
            return;
        };
        let is_idle = self.links.get_mut(key).is_some_and(|link| {
            link.state() != LinkState::Online
                && link.session().introduction().unanswered_by().is_none()
        });
        if is_idle {
            self.send_introduction(key, Some(by));
        }
    }

    /// An app has introduced itself.
    pub(super) fn handle_introduction(&mut self, introduced: Introduced) {
        let Introduced { app, id, peer, .. } = &introduced;
        if let Some(peer) = self.peers.get_mut(*peer) {
            peer.acknowledge(app, id.clone(), Ack::Joined, &mut self.out);
        }
        let known = self.by_app.get(app).copied();
        let Some((key, link)) = known.and_then(|key| Some((key, self.links.get_mut(key)?))) else {
            return self.admit_introduced(introduced);
        };
        if link.own_peer().is_some() {
            // The app has a connection here. Does it not know?
            self.challenge(key);
        } else if link.session().introduction().unanswered_by().is_some() {
            self.accept_introduction(introduced);
        } else {
            self.admit_introduced(introduced);
        }
    }

    fn admit_introduced(&mut self, introduced: Introduced) {
        match self.config.admittance {
            Admittance::All => self.accept_introduction(introduced),
            Admittance::Ask => self.ask_about_introduction(introduced),
        }
    }

    /// Accepts an admitted app's introduction. Since it may be stale, it brings the link online
    /// only if its `link` id is known; otherwise the response to our own introduction does.
    pub(super) fn accept_introduction(&mut self, introduced: Introduced) {
        let Introduced {
            app,
            gateway,
            native,
            stamp,
            ..
        } = &introduced;
        let Ok(key) = self.find_or_open_link(app) else {
            return;
        };
        let Some(link) = self
            .links
            .get_mut(key)
            .filter(|link| link.own_peer().is_none())
        else {
            return;
        };
        if link.session_mut().introduction_mut().is_outdated(*stamp) {
            return;
        }
        let ours = link.session().introduction().unanswered_by();
        if ours.is_some_and(|by| by != *gateway) && self.config.app_id < *app {
            // Of two that cross on two gateways only one counts.
            return self.send_introduction(key, Some(*gateway));
        }
        if link.session().matches(native) {
            self.come_online_by(key, *gateway, Some(true));
        } else {
            self.take_offline(key, Cause::Reintroduced);
            let Some(link) = self.links.get_mut(key) else {
                return;
            };
            if link.session().introduction().unanswered_by().is_none() {
                self.send_introduction(key, Some(*gateway));
            }
        }
        if let Some(id) = self.links.get(key).map(|link| link.session().id()) {
            let payload = self.own_info(Some(id)).to_introduction();
            let response = Response::ok(introduced.id.clone(), payload);
            self.answer_introduction(&introduced, response);
        }
    }

    pub(super) fn refuse_introduction(&mut self, to: &Introduced) {
        self.answer_introduction(
            to,
            Response::not_ok(to.id.clone(), Reason::Unauthorized.as_str()),
        );
    }

    fn answer_introduction(&mut self, to: &Introduced, response: Response) {
        let response = Response {
            kind: Some(RequestKind::Ability),
            ..response
        };
        if let Some(peer) = self.peers.get_mut(to.peer) {
            peer.send_bulk(&to.app, Body::Response(response), &mut self.out);
        }
    }

    /// `true` if the response is to an introduction of ours, or says that a gateway does not know the app:
    /// to anything but an introduction that means nothing, the record stays and its call waits on.
    pub(super) fn introduction_answered(
        &mut self,
        gateway: LinkKey,
        key: LinkKey,
        response: &Response,
    ) -> bool {
        let Some(link) = self.links.get_mut(key) else {
            return false;
        };
        if !link.session().introduction().is_ours(&response.parent_id) {
            // Whoever has acknowledged the call is there, and may say so for a reason of its own.
            return gateway != key
                && is_no_route(&response.outcome)
                && link.outbound().is_unacknowledged(&response.parent_id)
                && !link.is_unregister(&response.parent_id);
        }
        link.session_mut().introduction_mut().answered();
        let is_online = link.state() == LinkState::Online;
        if is_no_route(&response.outcome) && !is_online {
            self.no_route(key, gateway);
        } else if let (Outcome::Ok, Ok(info)) = (
            &response.outcome,
            PeerInfo::from_introduction(&response.payload),
        ) {
            // Later ones tell nothing new, unless the app has forgotten us in between, or came by another way.
            let is_known = info
                .native
                .is_none_or(|native| link.session().matches(&native));
            let is_small = info.decl.encoded_len() <= self.config.max_decl_bytes;
            let is_there = is_online && is_known && link.gateway() == Some(gateway);
            if is_small && link.own_peer().is_none() && !is_there {
                self.bind_by(key, gateway, info);
            }
        }
        true
    }

    /// An app has answered our introduction through this gateway.
    fn bind_by(&mut self, key: LinkKey, gateway: LinkKey, info: PeerInfo) {
        let Some(app) = self.links.get(key).map(|link| link.app().clone()) else {
            return;
        };
        if self.drop_if_displaced(&app, info.native) {
            if let Ok(key) = self.find_or_open_link(&app) {
                self.send_introduction(key, Some(gateway));
            }
        } else if let Some(link) = self.links.get_mut(key) {
            let resumed = link.identify(info, &mut self.out);
            self.come_online_by(key, gateway, resumed);
        }
    }

    /// Messages to an app leave by this gateway from now on, the oldest first.
    fn come_online_by(&mut self, key: LinkKey, gateway: LinkKey, resumed: Option<bool>) {
        let way = self.links.get(gateway).and_then(|by| {
            let max_message_bytes = by.max_message_bytes();
            Some(Route {
                peer: by.own_peer()?,
                gateway: Some(gateway),
                max_message_bytes,
            })
        });
        let interval = self.config.heartbeat_interval;
        let first = interval.and_then(|interval| self.out.after(interval));
        if let (Some(way), Some(link)) = (way, self.links.get_mut(key)) {
            link.come_online(way, resumed, first, &mut self.out);
            for decoded in link.session_mut().take_early() {
                self.handle(way.peer, gateway, key, decoded, false);
            }
        }
    }

    /// A gateway does not know the app. If none does, a link that was never online ends.
    fn no_route(&mut self, key: LinkKey, gateway: LinkKey) {
        let (open, all) = (self.open_gateways(), self.gateways.clone());
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        link.session_mut().introduction_mut().has_no_route(gateway);
        let may_lead = |other: &LinkKey| link.session().introduction().may_lead(*other);
        let next = open.into_iter().find(may_lead);
        let is_nowhere = !all.iter().any(may_lead) && !link.session().is_identified();
        if next.is_some() {
            self.send_introduction(key, next);
        } else if is_nowhere {
            self.drop_link(key, Cause::NoRoute);
        }
    }

    // ---- we are a gateway: a switch

    /// Relays a message to another app unchanged, or drops it.
    pub(super) fn relay(&mut self, peer: PeerId, source: LinkKey, inbound: Inbound) {
        let Inbound { bytes, decoded } = inbound;
        let message_type = decoded.message_type();
        if let Some(link) = self.links.get_mut(source) {
            link.liveness_mut().count_other_input();
        }
        if !self.config.is_gateway || message_type == Some(MessageType::Register) {
            return self.drop_relayed(Some(peer), &decoded);
        }
        let link = self.link_of(decoded.envelope().to);
        let (is_known, is_here) = (
            link.is_some(),
            link.is_some_and(|link| link.own_peer().is_some()),
        );
        if is_introduction(&decoded) {
            self.watch(peer, decoded.envelope().to);
        }
        if is_here {
            return self.pass_on(Some(peer), source, Inbound { bytes, decoded });
        }
        let place = self.place_elsewhere(decoded.envelope().to);
        if let Place::At(gateway) = place {
            self.carry(gateway, bytes.into());
            return self.relayed(None, &decoded);
        }
        self.drop_relayed(Some(peer), &decoded);
        // Whoever leaves an app that is away is not to wait for it.
        let is_farewell = matches!(decoded.body(), Some(Body::Unregister));
        if is_farewell || (!is_known && place == Place::Unknown) {
            self.answer_no_route(peer, &decoded);
        }
    }

    /// A message goes to an app that is online here, unless that takes no more.
    pub(super) fn pass_on(&mut self, from: Option<PeerId>, source: LinkKey, inbound: Inbound) {
        let Inbound { bytes, decoded } = inbound;
        let link = self.link_of(decoded.envelope().to);
        let link = link.filter(|link| bytes.len() as u64 <= link.max_message_bytes());
        let way = link
            .and_then(|link| link.own_peer())
            .filter(|way| Some(*way) != from);
        let way = way.filter(|way| self.has_memory_to_relay(source, *way, &decoded));
        let share = match decoded.message_type() {
            Some(MessageType::Notify) => self.config.relay_max_bytes / 2,
            _ => self.config.relay_max_bytes,
        };
        let out = &mut self.out;
        let way_out = way.and_then(|way| self.peers.get_mut(way));
        let lane = lane_of(&decoded, bytes.len());
        let is_taken =
            way_out.is_some_and(|way| way.relay(lane, bytes.into(), (source, share), out));
        if is_taken {
            if let Some(way) = way
                && establishes_route(&decoded)
            {
                self.watch(way, decoded.envelope().from);
            }
            self.relayed(way, &decoded);
        } else {
            self.drop_relayed(from, &decoded);
        }
    }

    fn relayed(&mut self, way: Option<PeerId>, decoded: &Decoded) {
        self.out.totals.sent(None);
        let (kind, reason) = (MessageReport::GatewaySuccess, Reason::Forwarded);
        self.out.report_message(kind, way, reason, decoded);
    }

    pub(super) fn drop_relayed(&mut self, peer: Option<PeerId>, decoded: &Decoded) {
        let (kind, reason) = (MessageReport::GatewayError, Reason::Dropped);
        self.out.report_message(kind, peer, reason, decoded);
    }

    /// Responds `no-route` on behalf of an unknown destination.
    fn answer_no_route(&mut self, peer: PeerId, decoded: &Decoded) {
        let kind = match decoded.body() {
            Some(Body::Request { kind, .. }) => Some(*kind),
            Some(Body::Subscribe { .. } | Body::Unregister) => None,
            Some(_) | None => return,
        };
        let EnvelopeRef { id, from, to, .. } = decoded.envelope();
        let response = Response {
            kind,
            ..Response::not_ok(id.clone(), Reason::NoRoute.as_str())
        };
        let id = self.out.id();
        let message = self
            .out
            .message_from(id, (to, from), Body::Response(response));
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.send_control_message(&message, &mut self.out);
        }
    }
}

fn is_no_route(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::NotOk { why: Some(why) } if why == Reason::NoRoute.as_str())
}

fn is_introduction(decoded: &Decoded) -> bool {
    matches!(decoded.body(), Some(Body::Request { target, .. }) if target.as_deref() == Some(INTRODUCE))
}

/// Whether this is an introduction or may be the response to one, which makes us the receiver's route to the sender.
fn establishes_route(decoded: &Decoded) -> bool {
    is_introduction(decoded)
        || matches!(decoded.body(), Some(Body::Response(response)) if is_aside(&response.parent_id))
}

/// ACKs, heartbeats and their responses overtake at a gateway, too.
pub(super) fn lane_of(decoded: &Decoded, bytes: usize) -> Lane {
    // A heartbeat from an outbox is an ordinary call. If it overtook the response to an introduction, it would be dropped.
    if let Decoded::Message(Message { id, body, .. }) = decoded
        && matches!(body, Body::Request { .. })
        && id.sequence().is_some()
        && !is_aside(id)
    {
        return Lane::Bulk;
    }
    let is_control = match decoded.body() {
        Some(Body::Ack { .. }) => true,
        Some(Body::Request { target, .. }) => target.as_deref() == Some(HEARTBEAT),
        Some(Body::Response(response)) => {
            is_aside(&response.parent_id) && response.payload.decode::<bool>().is_ok()
        }
        Some(_) | None => false,
    };
    if is_control && bytes <= MAX_CONTROL_BYTES {
        Lane::Control
    } else {
        Lane::Bulk
    }
}

impl Introduced {
    /// The introduction of a native app that a gateway has brought.
    pub(super) fn read(gateway: LinkKey, peer: PeerId, decoded: &Decoded) -> Option<Self> {
        let Decoded::Message(Message {
            id,
            from,
            time,
            body,
            ..
        }) = decoded
        else {
            return None;
        };
        let Body::Request {
            target, payload, ..
        } = body
        else {
            return None;
        };
        let native =
            Native::from_payload(payload).filter(|_| target.as_deref() == Some(INTRODUCE))?;
        let (app, id) = (from.clone(), id.clone());
        Some(Self {
            app,
            id,
            gateway,
            peer,
            native,
            stamp: Stamp {
                by: native.instance,
                at: *time,
            },
        })
    }
}
