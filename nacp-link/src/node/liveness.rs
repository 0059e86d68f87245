//! Signs of life of linked apps (specification, sections 4.3 and 4.7).

use super::*;

impl Node {
    /// Returns a counter that changes whenever anything arrives from an app: a message of any type, or more bytes of an
    /// incomplete one on the app's own connection. `None` unless the link is online.
    pub fn activity(&self, app: &AppId) -> Option<u64> {
        let link = self.link_of(app)?;
        (link.state() == LinkState::Online).then(|| link.activity())
    }

    /// Sends an app a heartbeat that overtakes large messages, so that the [`activity`](Self::activity) changes on both sides.
    /// It works with heartbeats disabled, and never takes the link offline.
    ///
    /// Nothing is sent unless the link is online. An unacknowledged probe suppresses further ones for up to
    /// [`Config::ack_timeout`], except while the node [is receiving](Self::is_receiving).
    pub fn probe(&mut self, now: Instant, app: &AppId) {
        self.out.set_now(now);
        if let Some(link) = self
            .by_app
            .get(app)
            .and_then(|key| self.links.get_mut(*key))
            && let Some(peer) = link.peer().and_then(|peer| self.peers.get_mut(peer))
        {
            link.probe(peer, &mut self.out);
        }
    }

    /// Returns whether an incomplete message has lately been arriving on an app's route: its own connection, or its gateway's.
    pub fn is_receiving(&self, now: Instant, app: &AppId) -> bool {
        let route = self.link_of(app).and_then(Link::peer);
        let peer = route.and_then(|peer| self.peers.get(peer));
        peer.is_some_and(|peer| peer.is_receiving(now))
    }
}
