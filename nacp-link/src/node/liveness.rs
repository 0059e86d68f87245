//! Signs of life of linked apps (specification, sections 4.3, 4.7 and 4.8).

use std::time::Instant;

use nacp_proto::{Body, Decoded};

use super::Node;
use crate::ids::LinkKey;
use crate::link::Deferral;
use crate::peer::{RECEIPT, Stage};
use crate::{Cause, PeerId};

/// # Liveness
impl Node {
    /// Reports that more bytes of an incomplete message have arrived, which defers timeouts on both sides.
    pub fn handle_progress(&mut self, now: Instant, peer: PeerId) {
        self.out.set_now(now);
        if self.peers.get(peer).is_some_and(|known| known.is_silent()) {
            self.end_silence(peer, None);
        }
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        let is_receipt_due = known.progressed(self.config.ack_timeout, &mut self.out);
        if let Stage::Bound(key) = *known.stage()
            && let Some(link) = self.links.get_mut(key)
        {
            link.liveness_mut().count_other_input();
            if is_receipt_due {
                if link.session().is_native() {
                    known.send_receipt((self.config.id_at(link.app()), link.app()), &mut self.out);
                }
                self.announce_transfer(peer, key);
            }
        }
        self.update_touched();
    }

    /// Handles a receipt from the app of a link, or from its gateway in its name.
    pub(super) fn handle_receipt(&mut self, peer: PeerId, key: LinkKey) {
        let (Some(link), Some(known)) = (self.links.get_mut(key), self.peers.get_mut(peer)) else {
            return;
        };
        if link.own_peer() == Some(peer) {
            known.handle_receipt(self.out.now());
            self.announce_transfer(peer, key);
        } else if link.peer() == Some(peer) {
            link.liveness_mut().handle_receipt(self.out.now());
        }
    }

    /// Handles an ACK or a response that has arrived on the connection of `key`, whichever apps it is from and to.
    #[cold]
    pub(super) fn report_progress(&mut self, peer: PeerId, key: LinkKey, reply: &Decoded) {
        let (Some(link), Some(known)) = (self.links.get(key), self.peers.get_mut(peer)) else {
            return;
        };
        // A gateway's receipt in an app's name is about that app's connection.
        if matches!(reply.body(), Some(Body::Ack { parent_id, .. }) if *parent_id == RECEIPT)
            && reply.envelope().from != link.app()
        {
            return;
        }
        known.report_progress(&mut self.out);
    }

    /// Follows a message on a connection to or from a gateway, where an app hears nothing while it waits behind the others.
    #[cold]
    pub(super) fn follow_queues(&mut self, peer: PeerId, key: LinkKey) {
        if let (Some(link), Some(known)) = (self.links.get(key), self.peers.get_mut(peer))
            && link.has_long_queue(known, &mut self.out)
        {
            self.handle_receipt(peer, key);
        }
    }

    /// At a gateway, reports a slow transfer on an app's connection to its watchers, which cannot see it themselves.
    fn announce_transfer(&mut self, peer: PeerId, key: LinkKey) {
        let Some(app) = self.links.get(key).map(|link| link.app()) else {
            return;
        };
        let (watchers, known) = (self.watchers.of(app), self.peers.get_mut(peer));
        let is_due = known
            .is_some_and(|known| known.begin_announcement(self.config.ack_timeout, self.out.now()));
        for &id in watchers.filter(|_| is_due).into_iter().flatten() {
            if let Some(to) = self.watcher_at(id).filter(|to| *to != app).cloned()
                && let Some(watcher) = self.peers.get_mut(id)
            {
                watcher.send_receipt((app, &to), &mut self.out);
            }
        }
    }

    /// The other side has missed a limit. Its link goes offline unless a slow route explains that.
    pub(super) fn limit_passed(&mut self, key: LinkKey, cause: Cause, is_late: bool) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let (is_gateway, timeout) = (self.gateways.contains(key), self.config.ack_timeout);
        let route = link.peer().and_then(|peer| self.peers.get_mut(peer));
        let deferral = route.and_then(|route| link.deferral(route, is_gateway, &mut self.out));
        let is_transferring = deferral == Some(Deferral::Transfer);
        if cause == Cause::HeartbeatTimeout
            && !is_transferring
            && link.liveness_mut().extend_check(timeout, &self.out)
        {
            return;
        }
        if is_late || is_transferring {
            return link.liveness_mut().postpone(&self.out);
        }
        if let Some(Deferral::Messages { until }) = deferral {
            return link.liveness_mut().postpone_up_to(until, &self.out);
        }
        if cause == Cause::AckTimeout {
            link.outbound().report_ack_timeout(&mut self.out);
        } else {
            link.report_heartbeat_ack_timeout(&mut self.out);
        }
        self.take_offline(key, cause);
    }

    /// Reports a change of network. Each connection must then answer a heartbeat within [`Config::takeover_probe`](crate::Config::takeover_probe), or three of its
    /// round trips if that is longer, up to [`Config::ack_timeout`](crate::Config::ack_timeout).
    /// If `takeover_probe` is zero, each link only sends its next heartbeat now.
    pub fn handle_network_changed(&mut self, now: Instant) {
        self.out.set_now(now);
        let connected = self
            .links
            .keys()
            .filter(|key| self.links.own_peer(*key).is_some());
        for key in connected.collect::<Vec<_>>() {
            self.challenge(key);
            self.beat_early(key);
            if let Some(link) = self.links.get_mut(key) {
                link.liveness_mut().hurry_challenge();
            }
        }
    }

    /// Checks a link whose transport still holds a large message, which has no ACK timeout yet.
    pub(super) fn check_blocked(&mut self, key: LinkKey) {
        if let Some(link) = self.links.get_mut(key)
            // Without receipts, a slow transfer looks the same.
            && link.session().is_native()
            && let Some(peer) = link.peer().and_then(|peer| self.peers.get_mut(peer))
        {
            link.check_blocked(peer, &mut self.out);
        }
    }

    pub(super) fn beat_early(&mut self, key: LinkKey) {
        if let Some(link) = self.links.get_mut(key)
            && let Some(peer) = link.peer().and_then(|peer| self.peers.get_mut(peer))
        {
            link.check(peer, &mut self.out);
        }
    }
}
