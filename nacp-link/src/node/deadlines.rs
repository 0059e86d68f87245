//! Fires timers, and sends heartbeats.

use std::time::{Duration, Instant};

use nacp_proto::Close;

use super::Node;
use crate::Cause;
use crate::ids::LinkKey;
use crate::link::{Due, LastHeartbeat};
use crate::timers::Timer;

/// A timer this late means that the process was suspended and has unread input, so it is no
/// evidence against a peer.
pub(super) const LATE: Duration = Duration::from_millis(50);

/// # Timers
impl Node {
    /// Fires every deadline that is due at `now`, earliest first. Calling it late, early or
    /// without need is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.out.set_now(now);
        while let Some((at, timer)) = self.out.timers.due(now) {
            tracing::trace!(?timer, late = ?now.saturating_duration_since(at), "deadline");
            match timer {
                Timer::Link(key) => self.link_due(at, key),
                Timer::Peer(peer) => self.peer_due(peer),
                Timer::Dial(dial) => self.dial_due(dial),
                Timer::Acks => self.out.acks_due(),
                Timer::Beats => self.out.beats_due(),
                Timer::Fabric => self.fabric_due(at),
                Timer::Pauses => self.review_pauses(),
                Timer::Delivery => self.check_delivery(),
                Timer::Node => self.termination_due(),
            }
            self.update_touched();
        }
    }

    pub(super) fn link_due(&mut self, at: Instant, key: LinkKey) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let Some(due) = link.due(at, &mut self.out) else {
            return;
        };
        let late = self.out.now().saturating_duration_since(at);
        let is_late = late >= LATE && !link.liveness().was_postponed_to(at);
        match due {
            Due::Grace => self.drop_link(key, Cause::GraceEnded),
            Due::Leaving => {
                let route = link.peer().and_then(|peer| self.peers.get(peer));
                if !link.defer_leaving(route.map(Box::as_ref), &self.out) {
                    self.drop_link_and_close(key, Cause::Disconnecting, Close::Abort);
                }
            }
            Due::Unregister => {
                let peer = link.peer().and_then(|peer| self.peers.get_mut(peer));
                link.repeat_unregister(peer.map(Box::as_mut), &mut self.out);
            }
            Due::Ack => self.limit_passed(key, Cause::AckTimeout, is_late),
            Due::HeartbeatTimeout => self.limit_passed(key, Cause::HeartbeatTimeout, is_late),
            Due::Heartbeat => match link.heartbeat_due(&self.out) {
                LastHeartbeat::Answered => {
                    link.renew_sentinel(&mut self.out);
                    self.beat(key, None);
                }
                LastHeartbeat::Unanswered => {
                    self.limit_passed(key, Cause::HeartbeatTimeout, is_late)
                }
                LastHeartbeat::Postponed => {}
            },
            Due::Introduction => self.introduction_due(key),
            Due::Sentinel => {
                // The response may wait behind a large message that the app replays.
                let route = link.peer().and_then(|peer| self.peers.get(peer));
                match is_late || route.is_some_and(|it| it.is_receiving(self.out.now())) {
                    true => link.liveness_mut().postpone(&self.out),
                    false => link.sentinel_checked(false, &mut self.out),
                }
            }
            Due::Call => link.call_timed_out(&mut self.out),
            Due::Departure => self.depart(key),
            // Whatever is due has the link looked at.
            Due::Room => {}
        }
    }

    /// Sends a heartbeat. With a `limit`, it is a probe that must be answered within that time.
    pub(super) fn beat(&mut self, key: LinkKey, limit: Option<Duration>) {
        if let Some(link) = self.links.get_mut(key)
            && let Some(peer) = link.peer().and_then(|peer| self.peers.get_mut(peer))
        {
            link.send_heartbeat(limit, peer, &mut self.out);
        }
    }

    /// Is the connection of this app alive? That is known within `takeover_probe`, unless its route needs longer.
    pub(super) fn challenge(&mut self, key: LinkKey) {
        let (link, limit) = (self.links.get(key), self.config.takeover_probe);
        let link = link.filter(|it| it.own_peer().is_some() && !it.liveness().is_challenging());
        if let Some(link) = link.filter(|_| !limit.is_zero()) {
            let unknown = link
                .liveness()
                .remaining_timing(&self.config, self.out.now());
            self.beat(key, Some(limit.max(link.response_time()).max(unknown)));
        }
    }
}
