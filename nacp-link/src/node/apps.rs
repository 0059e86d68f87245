//! Other apps, as the layers above see them.

use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::{Duration, Instant};

use nacp_proto::{AppId, Decl, Headers, Native, Payload, PeerInfo};

use super::Node;
use super::draining::SHORT_OUTAGE;
use crate::link::{Link, SegmentLimits};
use crate::{DialId, LinkState, PeerId, Reason};

/// What a node knows of other apps, and of its routes to them.
#[derive(Debug, Clone, Copy)]
pub struct Apps<'a> {
    pub(super) node: &'a Node,
}

impl<'a> Apps<'a> {
    /// Returns what a linked native app announced; `None` if it is foreign or unknown.
    pub fn native_of(self, app: &AppId) -> Option<&'a Native> {
        self.node.links.of(app)?.session().native()
    }

    /// Returns the register information of a directly connected app.
    pub fn here(self, app: &AppId) -> Option<&'a PeerInfo> {
        let link = self.node.links.of(app)?;
        let is_here = link.state() == LinkState::Online && link.gateway().is_none();
        let info = link.session().info();
        info.filter(|_| is_here && !link.is_visit())
    }

    /// Returns the directly connected apps and their register information.
    pub fn online(self) -> impl Iterator<Item = (&'a AppId, &'a PeerInfo)> {
        let links = self.node.links.iter();
        links.filter_map(move |(_, link)| Some((link.app(), self.here(link.app())?)))
    }

    /// Returns the declarations of an app that is connected here or to another gateway of the fabric.
    pub fn member(self, app: &AppId) -> Option<&'a Decl> {
        let here = self.here(app).map(|info| &info.decl);
        let elsewhere = || Some(&self.node.fabric.as_ref()?.find(app)?.1.decl);
        here.or_else(elsewhere)
    }

    /// Returns this node's native gateways that are online.
    pub fn gateways(self) -> impl Iterator<Item = &'a AppId> {
        let keys = self.node.gateways.all().iter();
        let links = keys.filter_map(move |key| self.node.links.get(*key));
        links.filter_map(move |link| {
            let info = self.here(link.app())?;
            info.native.is_some().then(|| link.app())
        })
    }

    /// Returns whether the node routes through any gateway, native or foreign, online or offline.
    pub fn has_gateway(self) -> bool {
        !self.node.gateways.all().is_empty()
    }

    /// Returns the app that an attempt is dialling, once its name is known.
    pub fn dial_target(self, dial: DialId) -> Option<&'a AppId> {
        self.node.dials.target(dial)
    }

    /// Returns why an app behind a gateway has refused our last introduction, unless it has left a later one unanswered.
    pub fn refusal_by(self, app: &AppId) -> Option<Reason> {
        self.node.refusals.get(app)
    }

    /// Returns whether every gateway has lately said that an app is absent, and will report its return.
    pub fn is_absent(self, now: Instant, app: &AppId) -> bool {
        self.node.absent_until(now, app).is_some()
    }

    /// Returns whether an app has been offline for too long for a drain to wait for it.
    pub fn is_long_offline(self, now: Instant, app: &AppId) -> bool {
        let since = self.node.links.of(app).and_then(Link::offline_since);
        since.is_some_and(|since| since + SHORT_OUTAGE <= now)
    }

    /// Returns whether the link is offline because it has [left](crate::internal::Draining::leave_on_drain) a drain. That holds until it is online again.
    ///
    /// The driver resets its reconnect backoff once for each departure, because departures have their own, which is spent online.
    pub fn has_departed(self, app: &AppId) -> bool {
        self.node.links.of(app).is_some_and(Link::has_departed)
    }

    /// Returns how long an offline link is kept.
    pub fn reconnect_grace(self) -> Duration {
        self.node.config.reconnect_grace
    }

    /// Returns this node's own declarations as a register with this app carries them.
    pub fn own_brief_decl(self, at: &AppId) -> &'a Decl {
        match self.node.config.has_alias_at(at) {
            true => &self.node.alias_decl,
            false => &self.node.brief_decl,
        }
    }

    /// Returns the id that this node has at one app in place of its own.
    pub fn alias(self) -> Option<&'a crate::alias::Alias> {
        self.node.config.alias.as_ref()
    }

    /// Returns whether an app's link carries HTTP requests.
    pub fn is_visit(self, app: &AppId) -> bool {
        self.node.links.of(app).is_some_and(Link::is_visit)
    }

    /// Returns a counter that changes whenever anything arrives from an app: a message of any type, more bytes of an
    /// incomplete one on the app's own connection, or its gateway's report of such bytes. `None` unless the link is online.
    pub fn activity(self, app: &AppId) -> Option<u64> {
        let link = self.node.links.of(app)?;
        (link.state() == LinkState::Online).then(|| link.liveness().activity())
    }

    /// Returns how long a response of an app may take, going by the measured round trips. It is at most
    /// [`Config::ack_timeout`](crate::Config::ack_timeout), and zero if none is known.
    pub fn response_time(self, app: &AppId) -> Duration {
        let link = self.node.links.of(app);
        link.map_or(Duration::ZERO, Link::response_time)
    }

    /// Returns the longest [`response_time`](Self::response_time) of all links.
    pub fn longest_response_time(self) -> Duration {
        let times = self.node.links.iter().map(|(_, link)| link.response_time());
        times.max().unwrap_or_default()
    }

    /// Returns whether an incomplete message has lately been arriving on an app's route: its own connection, or its gateway's.
    pub fn is_receiving(self, now: Instant, app: &AppId) -> bool {
        let route = self.node.links.of(app).and_then(Link::peer);
        let peer = route.and_then(|peer| self.node.peers.get(peer));
        peer.is_some_and(|peer| peer.is_receiving(now))
    }

    /// Returns whether more messages to a connection's app are likely to follow soon, so that delaying a write may batch them.
    pub fn is_busy(self, peer: PeerId) -> bool {
        self.node.link_at(peer).is_some_and(Link::is_busy)
    }

    /// Returns the argument and the headers of the request that a link will replay first, if that has been transmitted and is not acknowledged.
    pub fn oldest_request(self, app: &AppId) -> Option<(Payload, Headers)> {
        self.node.links.of(app)?.outbound().oldest_request()
    }

    /// Returns how much of an app's link its streams may use, or `None` unless the link is online and accepts messages.
    pub fn segment_limits(self, app: &AppId) -> Option<SegmentLimits> {
        self.node.links.of(app)?.segment_limits()
    }

    /// Returns where a transport adds up the bytes that compression saves on a connection.
    pub fn savings_counter(self, peer: PeerId) -> Option<Arc<AtomicI64>> {
        self.node.peers.get(peer)?.savings_counter().cloned()
    }
}

/// The commands that refresh what a node [knows of other apps](Apps).
#[derive(Debug)]
pub struct AppsMut<'a> {
    pub(super) node: &'a mut Node,
}

impl AppsMut<'_> {
    /// Replaces what this node declares under its [alias](Apps::alias).
    pub fn set_alias_decl(self, decl: Decl) {
        self.node.alias_decl = decl;
    }

    /// Replaces the declarations of a linked app. Returns `false`, and changes nothing, if the app has not identified itself
    /// or `decl` exceeds [`Config::max_decl_bytes`](crate::Config::max_decl_bytes).
    pub fn set_peer_decl(self, now: Instant, app: &AppId, decl: Decl) -> bool {
        self.node.out.set_now(now);
        let fits = decl.encoded_len() <= self.node.config.max_decl_bytes;
        let found = self.node.links.find_mut(app).filter(|_| fits);
        let Some((key, link)) = found.filter(|(_, link)| link.session().is_identified()) else {
            return false;
        };
        link.session_mut().set_decl(decl);
        if link.own_peer().is_some() {
            self.node.member_changed(app, true);
        }
        self.node.out.touch(key);
        self.node.update_touched();
        true
    }

    /// Sends an app a heartbeat that overtakes large messages, so that the [`activity`](Apps::activity) changes on both sides.
    /// It works with heartbeats disabled, and never takes the link offline.
    ///
    /// Nothing is sent unless the link is online. An unacknowledged probe suppresses further ones for up to
    /// [`Config::ack_timeout`](crate::Config::ack_timeout), except while a transfer on the route may be delaying it.
    pub fn probe(self, now: Instant, app: &AppId) {
        self.node.out.set_now(now);
        if let Some((_, link)) = self.node.links.find_mut(app)
            && let Some(peer) = link.peer().and_then(|peer| self.node.peers.get_mut(peer))
        {
            link.probe(peer, &mut self.node.out);
        }
    }

    /// Sends an app its next heartbeat now, so that a silent link goes offline after [`Config::ack_timeout`](crate::Config::ack_timeout).
    ///
    /// Nothing is sent if the link is not online, a heartbeat is unanswered, or heartbeats are disabled.
    pub fn check_link(self, now: Instant, app: &AppId) {
        self.node.out.set_now(now);
        if let Some(key) = self.node.links.key(app) {
            self.node.beat_early(key);
        }
    }

    /// Sends heartbeats on up to `most` online links that were not measured in the last 500 ms. The results appear in
    /// [`LinkInfo::round_trip`](crate::LinkInfo::round_trip).
    pub fn measure(self, now: Instant, most: usize) {
        self.node.out.set_now(now);
        let due = self.node.links.iter().filter(|(_, link)| {
            link.state() == LinkState::Online
                && link.liveness().is_round_trip_stale(self.node.out.now())
        });
        let due: Vec<_> = due.map(|(key, _)| key).take(most).collect();
        for key in due {
            self.node.beat(key, None);
        }
        self.node.update_touched();
    }
}
