//! What a gateway does for a foreign sender, which never replays a relayed message (specification, 9.1.6 to 9.1.8).
//!
//! Its messages wait for an offline destination, and it is not read while an online one is behind. If a message must be dropped all the
//! same, its call fails.

use std::time::Instant;

use bytes::Bytes;
use hashbrown::HashMap;
use nacp_proto::{
    AppId, Body, Decoded, EnvelopeRef, Inbound, Instance, Lane, Message, MessageType,
};
use nacp_queue::Load;

use super::relay::{establishes_route, lane_of, refusal_of};
use crate::answer::lost_response;
use crate::ids::LinkKey;
use crate::node::Node;
use crate::report::Reason;
use crate::timers::{Alarm, Timer};
use crate::{PeerId, Role, User};

/// The most messages that one sender may have held. Notifies get half of them.
const MAX_HELD: usize = 16_384;

#[derive(Debug)]
pub(crate) struct ForeignSenders {
    /// For each offline destination, oldest first.
    held: HashMap<LinkKey, Vec<Held>>,
    /// What each sender has in there, for all destinations together. The senders of a fabric count as one.
    loads: HashMap<LinkKey, Load>,
    pauses: Vec<Pause>,
    alarm: Alarm,
}

#[derive(Debug)]
struct Held {
    source: LinkKey,
    /// The sender's user, or `None` for the gateway's own refusal.
    user: Option<User>,
    bytes: Bytes,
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

    fn insert(&mut self, to: LinkKey, held: Held) {
        let load = self.loads.entry(held.source).or_default();
        load.count += 1;
        load.bytes += held.bytes.len() as u64;
        self.held.entry(to).or_default().push(held);
    }

    fn take(&mut self, to: LinkKey) -> Vec<(Held, Decoded)> {
        let held = self.held.remove(&to).unwrap_or_default();
        for Held { source, bytes, .. } in &held {
            let load = self.loads.entry(*source).or_default();
            load.count -= 1;
            load.bytes -= bytes.len() as u64;
            if load.count == 0 {
                self.loads.remove(source);
            }
        }
        let decode = |it: Held| Message::decode(&it.bytes).ok().map(|decoded| (it, decoded));
        held.into_iter().filter_map(decode).collect()
    }
}

impl Node {
    /// Returns whether nobody would send a message again. A native app repeats whatever an ACK, a heartbeat or an introduction was for.
    pub(super) fn is_unreplayed(&self, source: LinkKey, decoded: &Decoded, bytes: usize) -> bool {
        let sender = self.sender_of(decoded.envelope().from, source);
        sender.is_some_and(|(_, is_native)| !is_native)
            && lane_of(decoded, bytes) == Lane::Bulk
            && !establishes_route(decoded)
    }

    fn user_of_sender(&self, app: &AppId, source: LinkKey) -> User {
        let user = self.sender_of(app, source).and_then(|(user, _)| user);
        user.map_or_else(|| User::of_app(Role::Stranger, app), User::clone)
    }

    /// Returns the other gateway that has an app, or its offline link if this one has none.
    fn gateway_for(&self, app: &AppId) -> Option<Instance> {
        let fabric = self.fabric.as_ref()?;
        let is_elsewhere = self.links.key(app).is_none() || fabric.find(app).is_some();
        fabric.last_place(app).filter(|_| is_elsewhere)
    }

    // ---- an offline destination

    /// Leaves a message with the gateway that has its destination's offline link.
    pub(super) fn relay_to_absent(&mut self, source: LinkKey, inbound: Inbound) {
        let Some(gateway) = self.gateway_for(inbound.decoded.envelope().to) else {
            return self.hold(source, inbound);
        };
        self.carry(gateway, inbound.bytes.into());
        self.relayed(None, &inbound.decoded);
    }

    /// Keeps a message until its destination returns or is dropped.
    pub(super) fn hold(&mut self, source: LinkKey, inbound: Inbound) {
        let Inbound { bytes, decoded } = inbound;
        let Some(to) = self.links.key(decoded.envelope().to) else {
            return self.fail_relayed(source, &decoded, Reason::NoRoute);
        };
        let load = self.foreign.load_of(source);
        let most = match decoded.message_type() {
            Some(MessageType::Notify) => MAX_HELD / 2,
            _ => MAX_HELD,
        };
        if load.count >= most || load.bytes >= self.share_of(&decoded) || self.memory.is_short() {
            return self.fail_relayed(source, &decoded, Reason::LimitReached);
        }
        let user = Some(self.user_of_sender(decoded.envelope().from, source));
        self.foreign.insert(
            to,
            Held {
                source,
                user,
                bytes,
            },
        );
    }

    /// Forwards what has been held for an app that is now online here.
    pub(crate) fn release_held(&mut self, to: LinkKey) {
        for (held, decoded) in self.foreign.take(to) {
            let Held {
                source,
                user,
                bytes,
            } = held;
            match user {
                Some(user) => {
                    let from = self.links.own_peer(source);
                    self.forward_as(from, source, Some(&user), Inbound { bytes, decoded });
                }
                None => self.relay_substitute(source, None, decoded.envelope().to, bytes),
            }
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
        for (held, decoded) in self.foreign.take(to) {
            // That gateway takes the message for one of whoever has the sender's id now.
            let from = decoded.envelope().from;
            let is_member = || {
                let sender = self.links.direct(from).unwrap_or_default();
                self.sender_of(from, sender)
                    .is_some_and(|(user, _)| user == held.user.as_ref())
            };
            if held.user.is_none() || is_member() {
                self.carry(gateway, held.bytes.into());
                self.relayed(None, &decoded);
            } else {
                self.drop_and_refuse(held.source, &decoded, Reason::NoRoute);
            }
        }
    }

    /// Drops what has been held for an app that will not get it, and fails those requests.
    pub(crate) fn discard_held(&mut self, to: LinkKey) {
        for (held, decoded) in self.foreign.take(to) {
            self.drop_and_refuse(held.source, &decoded, Reason::NoRoute);
        }
    }

    // ---- a destination that is behind

    /// Stops reading a sender if it has just used up its share of `route`.
    pub(super) fn push_back(&mut self, source: LinkKey, route: PeerId) {
        let is_known = |it: &Pause| (it.source, it.route) == (source, route);
        if let Some(sender) = self.links.own_peer(source)
            && self.has_waiting(source, route, self.config.relay_max_bytes)
        {
            if !self.foreign.pauses.iter().any(is_known) {
                let until = self.out.after(self.config.ack_timeout);
                self.foreign.pauses.push(Pause {
                    source,
                    sender,
                    route,
                    until,
                });
            }
            self.review_pauses();
        }
    }

    /// Returns whether at least so many of a sender's bytes await acceptance on `route`.
    fn has_waiting(&self, source: LinkKey, route: PeerId, bytes: u64) -> bool {
        let peer = self.peers.get(route);
        peer.is_some_and(|peer| !peer.may_relay(Lane::Bulk, source, bytes))
    }

    /// Reads each sender unless it is over its share, with a pause that has not run out. A pause lasts until its destination has caught up
    /// wholly, so that a slow reader cannot renew it with each message.
    pub(crate) fn review_pauses(&mut self) {
        let (mut pauses, now) = (std::mem::take(&mut self.foreign.pauses), self.out.now());
        let senders = Vec::from_iter(pauses.iter().map(|it| it.sender));
        pauses.retain(|it| {
            self.peers.contains_key(it.sender) && self.has_waiting(it.source, it.route, 1)
        });
        let running = Vec::from_iter(pauses.iter().filter(|it| {
            it.until.is_none_or(|at| now < at)
                && self.has_waiting(it.source, it.route, self.config.relay_max_bytes)
        }));
        for sender in senders {
            if let Some(peer) = self.peers.get_mut(sender) {
                peer.set_held(running.iter().any(|it| it.sender == sender), &mut self.out);
            }
        }
        let next = running.iter().filter_map(|it| it.until).min();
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
            let bytes = self
                .out
                .message_from(id.clone(), (from, to), body)
                .encode()
                .to_bytes();
            let user = self.user_of_sender(from, source);
            self.relay_substitute(source, Some(user), to, bytes);
        }
    }

    fn drop_and_refuse(&mut self, source: LinkKey, decoded: &Decoded, why: Reason) {
        self.drop_relayed(self.links.own_peer(source), decoded);
        let EnvelopeRef { id, from, to, .. } = decoded.envelope();
        if let Some(refusal) = refusal_of(decoded, why) {
            // An id of ours would make it a native app's message, which no gateway relays without an introduction.
            let message = self
                .out
                .message_from(id.clone(), (to, from), Body::Response(refusal));
            self.relay_substitute(source, None, from, message.encode().to_bytes());
        }
    }

    /// Sends a small message in the place of a dropped one. The limits that have dropped that do not apply, but those on counts do.
    fn relay_substitute(&mut self, source: LinkKey, user: Option<User>, to: &AppId, bytes: Bytes) {
        let link = self.links.key(to);
        let route = link.and_then(|key| self.links.own_peer(key));
        if let Some(peer) = route.and_then(|route| self.peers.get_mut(route)) {
            if peer.may_relay(Lane::Control, source, u64::MAX) {
                peer.relay_control(source, bytes.into(), &mut self.out);
            }
        } else if let Some(gateway) = self.gateway_for(to) {
            self.carry(gateway, bytes.into());
        } else if let Some(to) = link.filter(|_| self.foreign.load_of(source).count < 2 * MAX_HELD)
        {
            self.foreign.insert(
                to,
                Held {
                    source,
                    user,
                    bytes,
                },
            );
        }
    }
}
