//! Relays messages between apps without acknowledging or retaining them, so reliability stays end to end. The exception is a
//! [foreign](super::foreign) sender, which replays nothing.

use super::fabric::Place;
use super::presence::promise;
use crate::User;
use crate::link::HEARTBEAT;
use crate::node::*;
use crate::out::is_aside;
use crate::report::{MessageReport, Reason};
use nacp_proto::{Body, Decoded, EnvelopeRef, Excess, Lane, Message, MessageType, Response};

/// A larger message overtakes nothing at a gateway. An ACK for 256 messages is smaller.
const MAX_CONTROL_BYTES: usize = 16 << 10;

impl Node {
    /// Relays a message to another app unchanged, or drops it.
    pub(crate) fn relay(&mut self, peer: PeerId, source: LinkKey, inbound: Inbound) {
        let Inbound { bytes, decoded } = inbound;
        let message_type = decoded.message_type();
        if let Some(link) = self.links.get_mut(source) {
            link.liveness_mut().count_other_input();
        }
        if !self.config.is_gateway || message_type == Some(MessageType::Register) {
            return self.drop_relayed(Some(peer), &decoded);
        }
        if matches!(&decoded, Decoded::Malformed(it) if it.excess == Some(Excess::Size)) {
            // Only its ends have been kept.
            return self.fail_relayed(source, &decoded, Reason::TooLarge);
        }
        let link = self.links.of(decoded.envelope().to);
        let is_known = link.is_some();
        let is_here = link.and_then(Link::own_peer).is_some();
        let is_watching = is_introduction(&decoded) && self.watch(peer, decoded.envelope().to);
        if is_here {
            return self.forward(Some(peer), source, Inbound { bytes, decoded });
        }
        let place = self.place_elsewhere(decoded.envelope().to);
        if let Place::At(gateway) = place {
            self.carry(gateway, bytes.into());
            return self.relayed(None, &decoded);
        }
        // An unregister must not wait for an unreachable app.
        let is_farewell = matches!(decoded.body(), Some(Body::Unregister));
        if !is_farewell && self.is_unreplayed(source, &decoded, bytes.len()) {
            return self.relay_to_absent(source, Inbound { bytes, decoded });
        }
        self.drop_relayed(Some(peer), &decoded);
        let to = decoded.envelope().to;
        // A new gateway of a fabric must be asked again, since no notice says that an app is unknown.
        let is_sure = (self.fabric.as_ref()).is_none_or(|it| !it.is_new(self.out.now()));
        let is_watched = is_watching && is_sure && self.watchers.promise(self.out.now(), to);
        if is_farewell || (!is_known && place == Place::Unknown) {
            self.answer_no_route(peer, &decoded, is_watched);
        } else if is_watched {
            let notice = self.presence_of(to);
            self.send_presence(peer, to, notice);
        }
    }

    /// Forwards a message to a directly connected app, or drops it at capacity.
    pub(crate) fn forward(&mut self, from: Option<PeerId>, source: LinkKey, inbound: Inbound) {
        self.forward_as(from, source, None, inbound);
    }

    /// `held` is the sender's user if the message has been held.
    pub(super) fn forward_as(
        &mut self,
        from: Option<PeerId>,
        source: LinkKey,
        held: Option<&User>,
        inbound: Inbound,
    ) {
        let Inbound { bytes, decoded } = inbound;
        let is_unreplayed = held.is_some() || self.is_unreplayed(source, &decoded, bytes.len());
        let link = self.links.of(decoded.envelope().to);
        if is_unreplayed && link.and_then(Link::own_peer).is_none() {
            return self.hold(source, Inbound { bytes, decoded });
        }
        let is_too_large = link.is_some_and(|link| bytes.len() as u64 > link.max_message_bytes());
        let route = link
            .filter(|_| !is_too_large)
            .and_then(|link| link.own_peer())
            .filter(|route| Some(*route) != from);
        let route = route.filter(|route| self.has_memory_to_relay(source, *route, &decoded));
        let (lane, share) = (lane_of(&decoded, bytes.len()), self.share_of(&decoded));
        // A sender at another gateway cannot be slowed down.
        let pushes_back =
            is_unreplayed && from.is_some() && decoded.message_type() != Some(MessageType::Notify);
        let peer = route.and_then(|route| self.peers.get(route));
        let peer = peer
            .filter(|peer| pushes_back || held.is_some() || peer.may_relay(lane, source, share));
        let Some(route) = peer.map(|peer| peer.id()) else {
            return match (is_unreplayed, is_too_large) {
                (true, true) => self.fail_relayed(source, &decoded, Reason::TooLarge),
                (true, false) => self.fail_relayed(source, &decoded, Reason::LimitReached),
                (false, _) => self.drop_relayed(from, &decoded),
            };
        };
        let naming = match lane {
            Lane::Control => Ok(None),
            Lane::Bulk => self.name_sender(route, &decoded, source, held),
        };
        let (Ok(naming), Some(peer)) = (naming, self.peers.get_mut(route)) else {
            return self.drop_relayed(from, &decoded);
        };
        let sender = decoded.envelope().from;
        match lane {
            Lane::Control => peer.relay_control(source, bytes.into(), &mut self.out),
            Lane::Bulk => peer.relay_bulk((sender, source), bytes.into(), naming, &mut self.out),
        }
        let link = peer.bound().and_then(|link| self.links.get_mut(link));
        if let Some((link, body)) = link.zip(decoded.body()) {
            link.handle_relayed(body);
        }
        if establishes_route(&decoded) {
            self.watch(route, sender);
        }
        if pushes_back {
            self.push_back(source, route);
        }
        self.relayed(Some(route), &decoded);
    }

    /// Returns how many of a sender's bytes may wait ahead of this message.
    pub(super) fn share_of(&self, decoded: &Decoded) -> u64 {
        match decoded.message_type() {
            Some(MessageType::Notify) => self.config.relay_max_bytes / 2,
            _ => self.config.relay_max_bytes,
        }
    }

    pub(super) fn relayed(&mut self, route: Option<PeerId>, decoded: &Decoded) {
        self.out.totals.sent(None);
        let (kind, reason) = (MessageReport::GatewaySuccess, Reason::Forwarded);
        self.out.report_message(kind, route, reason, decoded);
    }

    pub(crate) fn drop_relayed(&mut self, peer: Option<PeerId>, decoded: &Decoded) {
        let (kind, reason) = (MessageReport::GatewayError, Reason::Dropped);
        self.out.report_message(kind, peer, reason, decoded);
    }

    /// Responds `no-route` on behalf of an unknown destination.
    fn answer_no_route(&mut self, peer: PeerId, decoded: &Decoded, is_watched: bool) {
        let Some(mut response) = refusal_of(decoded, Reason::NoRoute) else {
            return;
        };
        if is_watched {
            response.payload = promise();
        }
        let EnvelopeRef { from, to, .. } = decoded.envelope();
        let id = self.out.id();
        let message = self
            .out
            .message_from(id, (to, from), Body::Response(response));
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.send_control_message(&message, &mut self.out);
        }
    }
}

/// Returns the response that refuses a message, if its sender awaits one.
pub(super) fn refusal_of(decoded: &Decoded, why: Reason) -> Option<Response> {
    let kind = match (decoded, decoded.body()) {
        (Decoded::Malformed(it), _) if it.message_type == MessageType::Request => it.kind,
        (_, Some(Body::Request { kind, .. })) => Some(*kind),
        (_, Some(Body::Subscribe { .. } | Body::Unregister)) => None,
        _ => return None,
    };
    let refusal = Response::not_ok(decoded.envelope().id.clone(), why.as_str());
    Some(Response { kind, ..refusal })
}

fn is_introduction(decoded: &Decoded) -> bool {
    matches!(decoded.body(), Some(Body::Request { target, .. }) if target.as_deref() == Some(INTRODUCE))
}

/// Whether this is an introduction or may be the response to one, which makes us the receiver's route to the sender.
pub(super) fn establishes_route(decoded: &Decoded) -> bool {
    is_introduction(decoded)
        || matches!(decoded.body(), Some(Body::Response(response)) if is_aside(&response.parent_id))
}

/// Returns a message's lane. ACKs and heartbeats overtake, so that large messages cause no timeouts.
pub(crate) fn lane_of(decoded: &Decoded, bytes: usize) -> Lane {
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
            // A decode that fails is slow, since it tries to repair the payload.
            is_aside(&response.parent_id)
                && response.payload.len() == 1
                && response.payload.decode::<bool>().is_ok()
        }
        Some(_) | None => false,
    };
    if is_control && bytes <= MAX_CONTROL_BYTES {
        Lane::Control
    } else {
        Lane::Bulk
    }
}
