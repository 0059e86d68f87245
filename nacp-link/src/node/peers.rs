//! The life of a connection, and what its transport has accepted.

use std::time::Instant;

use nacp_proto::{Accepted, Close};

use super::capacity::Limit;
use super::{Node, Origin};
use crate::consumer::Consumer;
use crate::peer::{Peer, Stage, Submitter};
use crate::report::Reason;
use crate::{Cause, DialError, PeerId, Source};

/// # Connections
impl Node {
    /// Adds a new connection. It is closed at once if it exceeds a limit.
    pub fn handle_connected(&mut self, now: Instant, origin: Origin) -> PeerId {
        self.out.set_now(now);
        let source = match origin {
            Origin::Accepted(source) => source,
            Origin::Dialled(_) => Source::Unknown,
        };
        let account = self.memory.part_of(Consumer::Source(source));
        let id = self
            .peers
            .insert_with_key(|id| Box::new(Peer::new(id, source, account)));
        self.out.connected(id);
        // With a policy, the limit applies once a register has shown whose connection it is.
        let is_over = self.peers.len() > self.config.max_peers
            && !self.config.has_policy()
            && !self.evict_from_largest_source(Limit::Peers);
        if is_over {
            self.out.peer_error(id, "limit-reached");
        }
        match origin {
            Origin::Accepted(_) if !is_over && self.is_running() => self.admit_unregistered(id),
            Origin::Dialled(dial) if !is_over && self.is_running() => self.send_register(id, dial),
            Origin::Accepted(_) | Origin::Dialled(_) => {
                self.close_peer(id, Close::Abort);
                if let Origin::Dialled(dial) = origin {
                    self.fail_dial(dial, DialError::TransportClosed);
                }
            }
        }
        self.update_touched();
        id
    }

    /// Declares that a connection leads to another machine, or may. Call it before its first message.
    ///
    /// Without a policy, the app at any other connection is the local user, which may do everything, unless its [`Source`] is an
    /// address beyond loopback.
    pub fn set_remote(&mut self, peer: PeerId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.set_remote();
        }
    }

    pub(super) fn peer_due(&mut self, id: PeerId) {
        let Some(peer) = self.peers.get_mut(id) else {
            return;
        };
        if !peer.is_due(&mut self.out) {
            let has_paused = peer.poll_pause(&mut self.out);
            let is_blocked = peer.poll_blocked(&mut self.out);
            if let Stage::Bound(link) = *peer.stage() {
                if has_paused {
                    self.beat_early(link);
                }
                if is_blocked {
                    self.check_blocked(link);
                }
            }
            return;
        }
        if let Stage::Unregistered { link, .. } = peer.stage() {
            let link = *link;
            return self.drop_link(link, Cause::Unregistered);
        }
        if let Stage::Bound(link) = *peer.stage() {
            return self.close_keeping_session(id, link, Cause::Expired);
        }
        if peer.applicant().is_some() {
            // Its admission has expired during a takeover probe.
            return self.refuse_applicant(id, Reason::LimitReached);
        }
        self.close_for(id, "handshake-timeout");
    }

    /// Reports that a connection has ended. Optional after [`Transmit::Close`](crate::Transmit::Close). `fault` is the
    /// reason code if the transport closed it for a protocol error.
    pub fn handle_disconnected(&mut self, now: Instant, peer: PeerId, fault: Option<&'static str>) {
        self.out.set_now(now);
        match fault.zip(self.peers.get(peer).map(|peer| peer.stage())) {
            Some((reason @ "transport-error", Stage::New)) => self.out.port_check(peer, reason),
            Some((reason, _)) => self.out.peer_error(peer, reason),
            None => {}
        }
        match self.forget_peer(peer) {
            None | Some(Stage::New | Stage::Applying(_)) => {}
            Some(Stage::Dialled { dial, .. }) => self.fail_dial(dial, DialError::TransportClosed),
            // A reset may be the other side's end as well as the line's.
            Some(Stage::Bound(link)) => match fault {
                None | Some("transport-error") => self.take_offline(link, Cause::Disconnected),
                Some(_) => self.take_offline(link, Cause::Fault),
            },
            Some(Stage::Unregistered { link, .. }) => self.drop_link(link, Cause::Unregistered),
        }
        self.update_touched();
    }

    /// Closes a peer, whatever it was for.
    pub(super) fn close_peer(&mut self, id: PeerId, how: Close) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.close(how, &mut self.out);
            self.forget_peer(id);
        }
    }

    /// Closes a connection for a peer fault, and reports it.
    pub(super) fn close_for(&mut self, id: PeerId, why: &'static str) {
        self.out.peer_error(id, why);
        self.close_peer(id, Close::Abort);
    }

    /// Takes a peer out of the books; how far it had come.
    pub(super) fn forget_peer(&mut self, id: PeerId) -> Option<Stage> {
        let mut peer = *self.peers.remove(id)?;
        self.out.disconnected(id);
        if peer.is_unregistered() {
            self.admission.remove_peer(id);
        }
        if let Some(asked) = peer.applicant().and_then(|applicant| applicant.asked) {
            self.admission.take(asked);
        }
        if self.foreign.has_pauses() {
            self.review_pauses();
        }
        Some(peer.enter(Stage::New, None, &mut self.out))
    }

    /// Reports how many messages of each lane the transport has accepted on this connection in total.
    ///
    /// Reports may be delayed or repeated; only a higher total counts. Make the last one before
    /// [`handle_disconnected`](Self::handle_disconnected).
    #[inline]
    pub fn handle_accepted(&mut self, now: Instant, peer: PeerId, accepted: Accepted) {
        self.out.set_now(now);
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        while let Some(link) = known.accept_control(accepted.control, &mut self.out) {
            if let Some(link) = self.links.get_mut(link) {
                link.heartbeat_accepted(&mut self.out);
            }
        }
        while let Some(of) = known.accept_bulk(accepted.bulk) {
            if let Submitter::Record {
                link,
                place,
                connection,
            } = of
                && let Some(link) = self.links.get_mut(link)
            {
                link.accepted(place, connection, &mut self.out);
            }
        }
        known.take_turns(&mut self.out);
        let has_line = known.first_in_line().is_some();
        if let Some(link) = known.farewell_accepted() {
            self.drop_link(link, Cause::Unregistered);
        }
        if has_line {
            self.write(peer);
        }
        if self.foreign.has_pauses() {
            self.review_pauses();
        }
        self.update_touched();
    }

    /// Reports that a bulk message can never be sent. `index` is its position, from zero, in this connection's bulk
    /// lane.
    pub fn handle_send_failed(&mut self, now: Instant, peer: PeerId, index: u64) {
        self.out.set_now(now);
        let submitted = self.peers.get(peer).and_then(|peer| peer.submitted(index));
        if let Some(Submitter::Record {
            link,
            place,
            connection,
        }) = submitted
            && let Some(link) = self.links.get_mut(link)
        {
            link.send_failed(place, connection, &mut self.out);
        }
        self.update_touched();
    }
}
