//! The receive path (specification, section 8).

use std::time::{Duration, Instant};

use bytes::Bytes;
use nacp_proto::{
    Body, Compact, Decoded, EnvelopeRef, Inbound, Message, MessageId, MessageType, Payload,
    RequestKind, Response,
};

use super::gateway::lane_of;
use super::routing::{Introduced, is_no_route};
use super::{INTRODUCE, Node};
use crate::farewell::Farewell;
use crate::ids::LinkKey;
use crate::link::{HEARTBEAT, KEEPALIVE, SEGMENT};
use crate::peer::{Ack, RECEIPT, Stage};
use crate::report::{MessageReport, Reason};
use crate::{Cause, DialError, DialId, PeerId};

/// How long the answer to an unregister may take to be accepted.
const FAREWELL: Duration = Duration::from_secs(1);

/// # Receiving
impl Node {
    /// Handles a complete message from a peer.
    ///
    /// An invalid message affects at most that peer. Messages from unknown peers are ignored.
    #[inline]
    pub fn handle_message(&mut self, now: Instant, peer: PeerId, inbound: Inbound) {
        self.out.set_now(now);
        if self.peers.get(peer).is_some_and(|known| known.is_silent()) {
            self.end_silence(peer, Some(inbound.decoded.envelope().from));
        }
        if let Some(known) = self.peers.get_mut(peer) {
            known.completed(|| lane_of(&inbound.decoded, inbound.bytes.len()));
            let bound = known.bound();
            if let Some(link) = bound {
                let is_progress = is_reply(&inbound.decoded) && known.is_progress_due(now);
                if known.count_received(inbound.bytes.len() as u64, now) {
                    self.follow_queues(peer, link);
                }
                if is_progress {
                    self.report_progress(peer, link, &inbound.decoded);
                }
            }
            self.out.inbound(peer, &inbound.decoded);
            let is_compact = Compact::matches(&inbound.bytes);
            // An ACK may free memory that the next request needs.
            let is_small = is_compact
                && inbound.bytes.len() <= Compact::MAX_PAYLOAD
                && inbound.decoded.message_type() != Some(MessageType::Ack);
            // `sort` would reach the same calls, but move the message several times.
            if let Some(link) = bound
                && self.is_direct(link, &inbound.decoded)
            {
                if self.screen(peer, link, link, &inbound, is_compact)
                    && let Decoded::Message(message) = inbound.decoded
                {
                    self.pass_to_link(peer, link, message);
                }
                drop(inbound.bytes);
            } else {
                self.sort(peer, inbound);
            }
            self.update_or_defer(is_small);
        }
    }

    /// Returns whether a message is from the link's own app, for this node, and no register.
    #[inline]
    fn is_direct(&self, link: LinkKey, decoded: &Decoded) -> bool {
        let Decoded::Message(Message { from, to, body, .. }) = decoded else {
            return false;
        };
        !matches!(body, Body::Register(_))
            && to == self.config.id_at(from)
            && self.links.get(link).is_some_and(|link| link.app() == from)
    }

    /// Handles what was kept beside a register, now that it is answered.
    pub(super) fn handle_kept(&mut self, peer: PeerId) {
        let kept = self.peers.get_mut(peer).map(|peer| peer.take_kept());
        for bytes in kept.into_iter().flatten() {
            if let Ok(decoded) = Message::decode(&bytes) {
                self.sort(peer, Inbound { bytes, decoded });
            }
        }
    }

    /// Who may speak on a peer depends on how far it has come.
    fn sort(&mut self, peer: PeerId, inbound: Inbound) {
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        let is_register = inbound.decoded.message_type() == Some(MessageType::Register);
        match known.stage() {
            Stage::Bound(link) => {
                let link = *link;
                self.receive(peer, link, inbound);
            }
            Stage::Unregistered { .. } => {}
            Stage::New if is_register => self.handle_register(peer, inbound),
            Stage::New => self.reject(peer, &inbound.decoded, Reason::NotRegistered),
            Stage::Dialled { dial, register } => {
                let (dial, register) = (*dial, register.clone());
                self.sort_beside(peer, dial, &register, inbound);
            }
            // Whoever has not been answered may say more; so does one that registers twice.
            Stage::Applying(_) => self.keep(peer, inbound),
        }
    }

    /// Beside our unanswered register only its ACK and its answer count.
    fn sort_beside(&mut self, peer: PeerId, dial: DialId, register: &MessageId, inbound: Inbound) {
        match inbound.decoded.body() {
            Some(Body::Ack { parent_id, .. }) if parent_id == register => {}
            Some(Body::Response(response)) if response.parent_id == *register => {
                self.handle_register_response(peer, dial, inbound.decoded.envelope(), response);
            }
            Some(_) | None => self.keep(peer, inbound),
        }
    }

    /// Foreign apps speak before the register is answered. That waits, within bounds.
    fn keep(&mut self, peer: PeerId, inbound: Inbound) {
        let from = inbound.decoded.envelope().from;
        let (expected, dial) = match self.peers.get(peer).map(|peer| peer.stage()) {
            Some(Stage::Applying(applicant)) => (Some(&applicant.app), None),
            Some(Stage::Dialled { dial, .. }) => (self.dials.target(*dial), Some(*dial)),
            Some(Stage::New | Stage::Bound(_) | Stage::Unregistered { .. }) | None => (None, None),
        };
        if expected != Some(from) {
            return self.reject(peer, &inbound.decoded, Reason::NotRegistered);
        }
        let has_room = self
            .peers
            .get_mut(peer)
            .is_some_and(|peer| peer.keep(inbound.bytes));
        if !has_room {
            self.close_for(peer, Reason::LimitReached.as_str());
            if let Some(dial) = dial {
                self.fail_dial(dial, DialError::TransportClosed);
            }
        }
    }

    pub(super) fn reject(&mut self, peer: PeerId, decoded: &Decoded, reason: Reason) {
        let kind = MessageReport::InboundError;
        self.out.report_message(kind, Some(peer), reason, decoded);
    }

    /// A message that a bound peer has brought.
    fn receive(&mut self, peer: PeerId, bound: LinkKey, inbound: Inbound) {
        let EnvelopeRef { from, to, .. } = inbound.decoded.envelope();
        let is_own = self.links.get_mut(bound).is_some_and(|link| {
            link.liveness_mut().hear(self.out.now());
            link.app() == from
        });
        let is_ours = to == self.config.id_at(from);
        let is_register = inbound.decoded.message_type() == Some(MessageType::Register);
        let is_compact = Compact::matches(&inbound.bytes);
        match (is_own, is_ours) {
            (true, true) if is_register => {
                self.refresh_register(peer, bound, inbound.decoded);
            }
            (true, true) => self.handle(peer, bound, bound, inbound, is_compact),
            // The destination might not read it, and would close its connection.
            (true, false) if is_compact => self.drop_relayed(Some(peer), &inbound.decoded),
            (true, false) => self.relay(peer, bound, inbound),
            (false, _) if is_register || !self.speaks_for(bound, from) => {
                self.reject(peer, &inbound.decoded, Reason::SourceMismatch);
            }
            (false, false) => self.drop_relayed(Some(peer), &inbound.decoded),
            (false, true) => {
                let introduced = Introduced::read(bound, peer, &inbound.decoded);
                if let Some(introduced) = introduced {
                    self.handle_introduction(introduced);
                } else if let Some(key) = self.source_behind(peer, bound, &inbound) {
                    self.handle(peer, bound, key, inbound, false);
                }
            }
        }
    }

    /// A message of an app for this node. `bound` is the link of the peer that brought it, `key` the app's.
    pub(super) fn handle(
        &mut self,
        peer: PeerId,
        bound: LinkKey,
        key: LinkKey,
        inbound: Inbound,
        is_compact: bool,
    ) {
        if self.screen(peer, bound, key, &inbound, is_compact)
            && let Decoded::Message(message) = inbound.decoded
        {
            self.pass_to_link(peer, key, message);
        }
    }

    #[inline]
    fn pass_to_link(&mut self, peer: PeerId, key: LinkKey, message: Message) {
        if let Some(link) = self.links.get_mut(key)
            && link.handle(peer, message, &mut self.out)
        {
            self.drop_link(key, Cause::Disconnecting);
        }
    }

    /// Does the node's part. Returns whether the message is valid, new, and left for its link.
    #[inline]
    fn screen(
        &mut self,
        peer: PeerId,
        bound: LinkKey,
        key: LinkKey,
        inbound: &Inbound,
        is_compact: bool,
    ) -> bool {
        let Inbound { bytes, decoded } = inbound;
        if !self.acknowledge(peer, key, decoded, is_compact) {
            return false;
        }
        match decoded {
            Decoded::Message(message) => return !self.intercept(peer, bound, key, message, bytes),
            Decoded::Malformed(malformed) => {
                if let Some(link) = self.links.get_mut(key) {
                    link.handle_malformed(peer, malformed.clone(), &mut self.out);
                }
            }
            Decoded::Unknown { .. } => {
                let (kind, reason) = (MessageReport::MessageError, Reason::UnknownType);
                self.out.report_message(kind, Some(peer), reason, decoded);
            }
        }
        false
    }

    /// Handles an ACK, or acknowledges and deduplicates another message. Returns whether its body is still to be handled.
    #[inline]
    fn acknowledge(
        &mut self,
        peer: PeerId,
        key: LinkKey,
        decoded: &Decoded,
        is_compact: bool,
    ) -> bool {
        let (Some(link), Some(known)) = (self.links.get_mut(key), self.peers.get_mut(peer)) else {
            return false;
        };
        link.liveness_mut().count_message();
        let is_on_route = link.peer() == Some(peer);
        // A gateway responds in the name of an absent app.
        if is_on_route
            && !matches!(decoded.body(), Some(Body::Response(it)) if is_no_route(&it.outcome))
        {
            link.liveness_mut().hear(self.out.now());
        }
        if let Some(Body::Ack { parent_id, more }) = decoded.body() {
            if *parent_id == RECEIPT {
                self.handle_receipt(peer, key);
                return false;
            }
            if is_on_route && *parent_id != KEEPALIVE {
                link.keep_alive(known, &mut self.out);
            }
            known.handle_probe_ack(parent_id, more);
            let mut is_known = true;
            for id in std::iter::once(parent_id).chain(more) {
                is_known &= link.handle_ack(id, &mut self.out);
            }
            if !is_known {
                let (kind, reason) = (MessageReport::AckError, Reason::HasNoConsumer);
                self.out.report_message(kind, Some(peer), reason, decoded);
            } else if is_on_route {
                link.liveness_mut().handle_proof(parent_id, self.out.now());
            }
            return false;
        }
        if decoded.message_type().is_none_or(MessageType::is_reliable) {
            if link.is_flooded() {
                return false;
            }
            link.liveness_mut().handle_reliable();
            let answered = match decoded.body() {
                Some(Body::Response(response)) => Some(&response.parent_id),
                Some(_) | None => None,
            };
            let heartbeat =
                answered.and_then(|id| link.liveness_mut().heartbeat_answered(id, &self.out));
            let when = if !link.session().is_native() {
                Ack::AtOnce
            } else if answered.is_some() && heartbeat.is_none() {
                match is_compact {
                    true if link.is_patient(&self.out) => Ack::Patient,
                    true => Ack::CompactResponse,
                    false => Ack::Later,
                }
            } else if is_compact && decoded.message_type() == Some(MessageType::Request) {
                Ack::CompactRequest
            } else if known.is_compressed()
                && is_small_call_with_headers(decoded)
                && link.is_compact(&self.out)
            {
                // Compression removes the map's cost, but not that of a separate write for the ACK.
                Ack::CompactRequest
            } else if is_compact
                && matches!(decoded.body(), Some(Body::Signal { parent_id, .. }) if *parent_id == SEGMENT)
            {
                Ack::CompactResponse
            } else {
                // An idle link is not to wake twice for a heartbeat.
                Ack::Joined
            };
            let id = decoded.envelope().id;
            known.acknowledge(link.app(), id.clone(), when, &mut self.out);
            if let Some(is_challenge) = heartbeat {
                // Nothing to remember: a repeat finds no heartbeat that waits for it.
                if is_challenge {
                    self.refuse_claims(key);
                }
                return false;
            }
            // This response is what reveals a new instance, whose ids may repeat those of the old one.
            if !link.is_new(id)
                && !answered.is_some_and(|id| link.session().introduction().awaits(id))
            {
                return false;
            }
        } else if is_on_route {
            link.keep_alive(known, &mut self.out);
        }
        true
    }

    /// Handles what concerns more than one link. Returns `false` if the message is the link's.
    #[inline]
    fn intercept(
        &mut self,
        peer: PeerId,
        bound: LinkKey,
        key: LinkKey,
        message: &Message,
        bytes: &Bytes,
    ) -> bool {
        match &message.body {
            Body::Request {
                kind: RequestKind::Ability,
                target,
                ..
            } => match target.as_deref() {
                Some(HEARTBEAT) => self.answer_heartbeat(peer, message),
                Some(INTRODUCE) => self.tell_decl(key, message),
                Some(_) | None => return false,
            },
            Body::Response(response) => {
                return self.introduction_answered(bound, key, &message.id, response);
            }
            Body::Notify { .. } => return bound == key && self.handle_notice(key, message),
            Body::Unregister => self.handle_unregister(peer, key, message, bytes),
            Body::Request { .. }
            | Body::Register(_)
            | Body::Subscribe { .. }
            | Body::Unsubscribe { .. }
            | Body::Signal { .. }
            | Body::Ack { .. } => return false,
        }
        true
    }

    fn answer_heartbeat(&mut self, peer: PeerId, message: &Message) {
        if let Some(peer) = self.peers.get_mut(peer) {
            let yes = Payload::new(&true).unwrap_or_default();
            let response = Response {
                kind: Some(RequestKind::Ability),
                ..Response::ok(message.id.clone(), yes)
            };
            peer.send_control(&message.from, Body::Response(response), &mut self.out);
        }
    }

    /// Responds to a plain query for our declarations.
    fn tell_decl(&mut self, key: LinkKey, message: &Message) {
        let payload = self.config.decl.to_payload();
        if let Some(link) = self.links.get_mut(key) {
            link.reply_ok(message.id.clone(), payload, &mut self.out);
        }
    }

    /// The app leaves: it gets its answer, and nothing more of it is handled.
    fn handle_unregister(&mut self, peer: PeerId, key: LinkKey, message: &Message, bytes: &Bytes) {
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        let response = Response::ok(message.id.clone(), Payload::empty());
        known.send_control(&message.from, Body::Response(response), &mut self.out);
        if let Some((link, farewell)) = self.links.get_mut(key).zip(Farewell::read(bytes))
            && !link.handle_farewell(&farewell)
        {
            return;
        }
        if self.links.own_peer(key) == Some(peer) {
            let stage = Stage::Unregistered {
                link: key,
                control: known.control_sent(),
            };
            known.enter(stage, self.out.after(FAREWELL), &mut self.out);
        } else {
            self.drop_link(key, Cause::Unregistered);
        }
    }
}

/// Returns whether a message shows that something was read. A response may stand for the ACK of its request.
#[inline]
fn is_reply(decoded: &Decoded) -> bool {
    matches!(decoded.body(), Some(Body::Ack { .. } | Body::Response(_)))
}

fn is_small_call_with_headers(decoded: &Decoded) -> bool {
    matches!(
        decoded.body(),
        Some(Body::Request { kind: RequestKind::Ability, options: Some(options), payload, .. })
            if !options.headers.is_empty() && payload.len() <= Compact::MAX_PAYLOAD
    )
}
