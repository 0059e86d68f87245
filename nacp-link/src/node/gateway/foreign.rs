//! What a gateway does for a foreign sender, which never replays a relayed message (specification, 9.1.6 to 9.1.8).
//!
//! Its messages wait for an offline destination, and it is not read while an online one is behind. If a message must be dropped all the
//! same, its call fails.

use std::time::Instant;

use bytes::Bytes;
use hashbrown::HashMap;
use nacp_proto::{AppId, Body, Decoded, EnvelopeRef, Inbound, Lane, Message, MessageType};
use nacp_queue::Load;

use super::relay::{establishes_route, lane_of};
use crate::PeerId;
use crate::answer::lost_response;
use crate::ids::LinkKey;
use crate::node::Node;
use crate::report::Reason;
use crate::timers::{Alarm, Timer};

/// The most messages that one sender may have held. Notifies get half of them.
const MAX_HELD: usize = 16_384;

#[derive(Debug)]
pub(crate) struct ForeignSenders {
    /// For each offline destination: the sender and the bytes of each message, oldest first.
    held: HashMap<LinkKey, Vec<(LinkKey, Bytes)>>,
    /// What each sender has in there, for all destinations together.
    loads: HashMap<LinkKey, Load>,
    pauses: Vec<Pause>,
    alarm: Alarm,
}

/// A sender that has used up its share of a destination's connection.
#[derive(Debug)]
struct Pause {
    source: LinkKey,
    sender: PeerId,
    route: PeerId,
    /// When the sender is read again in any case, since its messages to all other apps wait too.
    until: Option<Instant>,
}

impl ForeignSenders {
    pub(crate) fn new() -> Self {
        Self {
            held: HashMap::new(),
            loads: HashMap::new(),
            pauses: Vec::new(),
            alarm: Alarm::of(Timer::Pauses),
        }
    }

    #[inline]
    pub(crate) const fn has_pauses(&self) -> bool {
        !self.pauses.is_empty()
    }

    fn load_of(&self, source: LinkKey) -> Load {
        self.loads.get(&source).copied().unwrap_or_default()
    }

    fn insert(&mut self, source: LinkKey, to: LinkKey, bytes: Bytes) {
        let load = self.loads.entry(source).or_default();
        load.count += 1;
        load.bytes += bytes.len() as u64;
        self.held.entry(to).or_default().push((source, bytes));
    }

    fn take(&mut self, to: LinkKey) -> Vec<(LinkKey, Inbound)> {
        let held = self.held.remove(&to).unwrap_or_default();
        for (source, bytes) in &held {
            let load = self.loads.entry(*source).or_default();
            load.count -= 1;
            load.bytes -= bytes.len() as u64;
            if load.count == 0 {
                self.loads.remove(source);
            }
        }
        let decode = |(source, bytes)| {
            let decoded = Message::decode(&bytes).ok()?;
            Some((source, Inbound { bytes, decoded }))
        };
        held.into_iter().filter_map(decode).collect()
    }
}

impl Node {
    /// Returns whether nobody would send a message again. A native app repeats whatever an ACK, a heartbeat or an introduction was for.
    pub(super) fn is_unreplayed(&self, source: LinkKey, decoded: &Decoded, bytes: usize) -> bool {
        let link = self.links.get(source);
        link.is_some_and(|link| link.session().is_foreign())
            && lane_of(decoded, bytes) == Lane::Bulk
            && !establishes_route(decoded)
    }

    // ---- an offline destination

    /// Keeps a message until its destination returns or is dropped.
    pub(super) fn hold(&mut self, source: LinkKey, to: LinkKey, inbound: Inbound) {
        let Inbound { bytes, decoded } = inbound;
        let load = self.foreign.load_of(source);
        let most = match decoded.message_type() {
            Some(MessageType::Notify) => MAX_HELD / 2,
            _ => MAX_HELD,
        };
        if load.count < most && load.bytes < self.share_of(&decoded) && !self.memory.is_short() {
            self.foreign.insert(source, to, bytes);
        } else {
            self.fail_relayed(source, &decoded, Reason::LimitReached);
        }
    }

    /// Forwards what has been held for an app that is now online here.
    pub(crate) fn release_held(&mut self, to: LinkKey) {
        for (source, inbound) in self.foreign.take(to) {
            self.forward(self.links.own_peer(source), source, inbound);
        }
    }

    /// Passes on what has been held for an app, if the same user is now at another gateway.
    pub(super) fn carry_held(&mut self, app: &AppId) {
        let member = self.fabric.as_ref().and_then(|fabric| fabric.find(app));
        let Some(((to, link), (gateway, member))) = self.links.find(app).zip(member) else {
            return;
        };
        if member.user != link.user().map(|user| self.with_owner(user)) {
            return self.discard_held(to);
        }
        for (_, Inbound { bytes, decoded }) in self.foreign.take(to) {
            self.carry(gateway, bytes.into());
            self.relayed(None, &decoded);
        }
    }

    /// Drops what has been held for an app that will not get it, and fails those requests.
    pub(crate) fn discard_held(&mut self, to: LinkKey) {
        for (source, Inbound { decoded, .. }) in self.foreign.take(to) {
            self.drop_and_refuse(source, &decoded, Reason::NoRoute);
        }
    }

    // ---- a destination that is behind

    /// Stops reading a sender if it has just used up its share of `route`.
    pub(super) fn push_back(&mut self, source: LinkKey, route: PeerId) {
        let is_known = |it: &Pause| (it.source, it.route) == (source, route);
        if let Some(sender) = self.links.own_peer(source)
            && self.is_behind(source, route)
            && !self.foreign.pauses.iter().any(is_known)
        {
            let until = self.out.after(self.config.ack_timeout);
            self.foreign.pauses.push(Pause {
                source,
                sender,
                route,
                until,
            });
            self.review_pauses();
        }
    }

    fn is_behind(&self, source: LinkKey, route: PeerId) -> bool {
        let (peer, share) = (self.peers.get(route), self.config.relay_max_bytes);
        peer.is_some_and(|peer| !peer.may_relay(Lane::Bulk, source, share))
    }

    /// Reads each sender unless it has a pause that has not run out. One that has is kept until its destination catches up, so that it
    /// is not renewed.
    pub(crate) fn review_pauses(&mut self) {
        let (mut pauses, now) = (std::mem::take(&mut self.foreign.pauses), self.out.now());
        let senders = Vec::from_iter(pauses.iter().map(|it| it.sender));
        pauses
            .retain(|it| self.peers.contains_key(it.sender) && self.is_behind(it.source, it.route));
        let running = || (pauses.iter()).filter(|it| it.until.is_none_or(|at| now < at));
        for sender in senders {
            if let Some(peer) = self.peers.get_mut(sender) {
                peer.set_held(running().any(|it| it.sender == sender), &mut self.out);
            }
        }
        let next = running().filter_map(|it| it.until).min();
        self.out.timers.clear(&mut self.foreign.alarm);
        self.out.timers.set(&mut self.foreign.alarm, next);
        self.foreign.pauses = pauses;
    }

    // ---- a message that is lost

    /// Drops a message, and fails the call that it starts or answers.
    pub(super) fn fail_relayed(&mut self, source: LinkKey, decoded: &Decoded, why: Reason) {
        self.drop_and_refuse(source, decoded, why);
        let (request, kind) = match (decoded, decoded.body()) {
            (_, Some(Body::Response(it))) => (Some(it.parent_id.clone()), it.kind),
            (Decoded::Malformed(it), _) if it.message_type == MessageType::Response => {
                (it.parent_id.clone(), it.kind)
            }
            _ => (None, None),
        };
        if let Some(request) = request {
            let EnvelopeRef { id, from, to, .. } = decoded.envelope();
            let why = format!("{} at the gateway", why.as_str());
            let body = Body::Response(lost_response(request, kind, &why));
            let message = self.out.message_from(id.clone(), (from, to), body);
            self.relay_substitute(source, &message);
        }
    }

    fn drop_and_refuse(&mut self, source: LinkKey, decoded: &Decoded, why: Reason) {
        let sender = self.links.own_peer(source);
        self.drop_relayed(sender, decoded);
        if let Some(sender) = sender {
            self.refuse_relayed(sender, decoded, why, None);
        }
    }

    /// Sends a small message in the place of a dropped one. The limits that have dropped that do not apply, but those on counts do.
    fn relay_substitute(&mut self, source: LinkKey, message: &Message) {
        let (link, encoded) = (self.links.find(&message.to), message.encode());
        let route = link.and_then(|(_, link)| link.own_peer());
        let elsewhere = self.fabric.as_ref().and_then(|it| it.find(&message.to));
        if let Some(peer) = route.and_then(|route| self.peers.get_mut(route)) {
            if peer.may_relay(Lane::Control, source, u64::MAX) {
                peer.relay_control(source, encoded, &mut self.out);
            }
        } else if let Some((gateway, _)) = elsewhere {
            self.carry(gateway, encoded);
        } else if let Some((to, _)) = link
            && self.foreign.load_of(source).count < 2 * MAX_HELD
        {
            self.foreign.insert(source, to, encoded.to_bytes());
        }
    }
}
