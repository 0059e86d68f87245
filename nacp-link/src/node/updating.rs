//! What follows every input and command: the changed links submit their records and set their alarms.

use super::Node;
use crate::PeerId;
use crate::link::Submission;

/// The most inputs that share one update of links and memory.
const MAX_DEFERRED_UPDATES: u8 = 32;

impl Node {
    /// Lets go out what may, sets the alarms of the links that have changed, and sees to it that there is memory left.
    #[inline]
    pub(super) fn update_touched(&mut self) {
        self.deferred_updates = 0;
        if self.out.has_touched() || !self.memory.is_ample() {
            self.update();
        }
    }

    fn update(&mut self) {
        loop {
            self.update_links();
            if !self.relieve() {
                return;
            }
        }
    }

    /// Leaves the update to `poll_transmit` if the input was small, so that it runs once per batch.
    #[inline]
    pub(super) fn update_or_defer(&mut self, is_small: bool) {
        self.deferred_updates += 1;
        if !(is_small && self.out.has_fast_path()) || self.deferred_updates >= MAX_DEFERRED_UPDATES
        {
            self.update_touched();
        }
    }

    #[inline]
    pub(super) fn update_links(&mut self) {
        while let Some(key) = self.out.next_touched() {
            let Some(link) = self.links.get_mut(key) else {
                continue;
            };
            link.update(&mut self.out);
            let Some(peer) = link.ready_at().and_then(|peer| self.peers.get_mut(peer)) else {
                continue;
            };
            if peer.first_in_line().is_none() {
                if link.submit(peer, &mut self.out) == Submission::NoRoom {
                    peer.line_up(key);
                }
            } else if peer.line_up(key) {
                let peer = peer.id();
                self.write(peer);
            }
        }
    }

    /// The links that wait at a peer hand it their records in turn, while it has room.
    pub(super) fn write(&mut self, peer: PeerId) {
        let Some(peer) = self.peers.get_mut(peer) else {
            return;
        };
        while let Some(key) = peer.first_in_line() {
            let link = self.links.get_mut(key);
            let Some(link) = link.filter(|link| link.peer() == Some(peer.id())) else {
                peer.leave_line();
                continue;
            };
            match link.submit(peer, &mut self.out) {
                Submission::Progress => peer.pass_turn(),
                // It stays the first, so that a large message gets its room.
                Submission::NoRoom => return,
                Submission::Done => peer.leave_line(),
            }
        }
    }
}
