//! Snapshots of the node and its links.

use std::sync::Arc;
use std::time::Duration;

use nacp_proto::{AppId, PeerInfo};
use nacp_queue::Load;

use super::Node;
use crate::link::Link;
use crate::peer::Stage;
use crate::{DialId, LinkInfo, LinkState, NodeInfo, PeerId, Totals};

/// # Inspecting
impl Node {
    /// Returns a snapshot of the node.
    pub fn info(&self) -> NodeInfo {
        let mut info = NodeInfo {
            peers: self.peers.len(),
            unregistered_peers: self
                .peers
                .values()
                .filter(|peer| peer.is_unregistered())
                .count(),
            links: self.links.len(),
            memory: self.memory.used() + self.out.retained.used() + self.out.lingering.bytes(),
            ..NodeInfo::default()
        };
        let add = |sum: &mut Load, part: Load| {
            sum.count += part.count;
            sum.bytes = sum.bytes.saturating_add(part.bytes);
        };
        for link in self.links.iter().map(|(_, link)| self.link_info(link)) {
            add(&mut info.backlog, link.backlog);
            add(&mut info.in_flight, link.in_flight);
            add(&mut info.ack_pending, link.ack_pending);
            info.calls += link.calls;
            info.running += link.running;
            info.subscriptions += link.subscriptions;
            info.streams += link.streams;
        }
        info
    }

    /// Returns a snapshot of each link, in no particular order. Those of HTTP requests are left out.
    pub fn links(&self) -> impl Iterator<Item = LinkInfo> + '_ {
        let links = self.links.iter().filter(|(_, link)| !link.is_visit());
        links.map(|(_, link)| self.link_info(link))
    }

    /// Returns a snapshot of the link to one app.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        self.links.of(app).map(|link| self.link_info(link))
    }

    /// Returns the argument and the headers of the request that a link will replay first, if that has been transmitted and is not acknowledged.
    #[doc(hidden)]
    pub fn oldest_request(
        &self,
        app: &AppId,
    ) -> Option<(nacp_proto::Payload, nacp_proto::Headers)> {
        self.links.of(app)?.outbound().oldest_request()
    }

    /// Returns the directly connected apps and their register information.
    pub fn online(&self) -> impl Iterator<Item = (&AppId, &PeerInfo)> {
        let links = self.links.iter();
        links.filter_map(|(_, link)| Some((link.app(), self.here(link.app())?)))
    }

    /// Returns the register information of a directly connected app.
    #[doc(hidden)]
    pub fn here(&self, app: &AppId) -> Option<&PeerInfo> {
        let link = self.links.of(app)?;
        let is_here = link.state() == LinkState::Online && link.gateway().is_none();
        let info = link.session().info();
        info.filter(|_| is_here && !link.is_visit())
    }

    /// Returns the app that an attempt is dialling, once its name is known.
    #[doc(hidden)]
    pub fn dial_target(&self, dial: DialId) -> Option<&AppId> {
        self.dials.target(dial)
    }

    /// Returns this node's native gateways that are online.
    pub fn gateways(&self) -> impl Iterator<Item = &AppId> {
        let keys = self.gateways.all().iter();
        let links = keys.filter_map(|key| self.links.get(*key));
        links.filter_map(|link| {
            let info = self.here(link.app())?;
            info.native.is_some().then(|| link.app())
        })
    }

    /// Returns whether the node routes through any gateway, native or foreign, online or offline.
    #[doc(hidden)]
    pub fn has_gateway(&self) -> bool {
        !self.gateways.all().is_empty()
    }

    /// Returns how long an offline link is kept.
    pub fn reconnect_grace(&self) -> Duration {
        self.config.reconnect_grace
    }

    /// Returns the most that a link's backlog holds.
    #[doc(hidden)]
    pub fn backlog_caps(&self) -> Load {
        Load {
            count: self.config.queue_max_count,
            bytes: self.config.queue_max_bytes,
        }
    }

    /// Whether it forwards messages between other apps.
    pub fn is_gateway(&self) -> bool {
        self.config.is_gateway
    }

    /// Returns how many messages to a connection's app are queued or unacknowledged.
    #[doc(hidden)]
    pub fn unacknowledged(&self, peer: PeerId) -> usize {
        self.link_at(peer).map_or(0, |link| link.outbound().len())
    }

    /// Returns whether more messages to a connection's app are likely to follow soon, so that delaying a write may batch them.
    #[doc(hidden)]
    pub fn is_busy(&self, peer: PeerId) -> bool {
        self.link_at(peer).is_some_and(Link::is_busy)
    }

    #[inline]
    pub(super) fn link_at(&self, peer: PeerId) -> Option<&Link> {
        let Stage::Bound(key) = self.peers.get(peer)?.stage() else {
            return None;
        };
        self.links.get(*key)
    }

    /// Returns the state of the link to one app.
    pub fn link_state(&self, app: &AppId) -> Option<LinkState> {
        self.links.of(app).map(Link::state)
    }

    pub(super) fn link_info(&self, link: &Link) -> LinkInfo {
        let gateway = link.gateway().and_then(|gateway| self.links.get(gateway));
        let peer = link.peer().and_then(|peer| self.peers.get(peer));
        let bytes_saved = peer.and_then(|peer| peer.bytes_saved());
        link.info(gateway.map(|gateway| gateway.app().clone()), bytes_saved)
    }

    /// Returns where a transport adds up the bytes that compression saves on a connection.
    #[doc(hidden)]
    pub fn savings_counter(&self, peer: PeerId) -> Option<Arc<std::sync::atomic::AtomicI64>> {
        self.peers.get(peer)?.savings_counter().cloned()
    }

    /// Returns the counters since the node was created.
    pub const fn totals(&self) -> &Totals {
        &self.out.totals
    }
}
