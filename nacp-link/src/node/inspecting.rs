//! Snapshots of the node and its links.

use nacp_proto::AppId;
use nacp_queue::Load;

use super::Node;
use crate::link::Link;
use crate::peer::Stage;
use crate::{LinkInfo, LinkState, NodeInfo, PeerId, Totals};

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

    /// Whether it forwards messages between other apps.
    pub fn is_gateway(&self) -> bool {
        self.config.is_gateway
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

    /// Returns the counters since the node was created.
    pub const fn totals(&self) -> &Totals {
        &self.out.totals
    }
}
