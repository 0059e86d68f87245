//! What follows every input and command: the changed links submit their records and set their alarms.

use super::*;

/// The most inputs that share one update of links and memory.
const MAX_DEFERRED_UPDATES: u8 = 32;

impl Node {
    /// Lets go out what may, sets the alarms of the links that have changed, and sees to it that there is memory left.
    pub(super) fn update_touched(&mut self) {
        self.deferred_updates = 0;
        loop {
            self.update_links();
            if !self.relieve() {
                return;
            }
        }
    }

    /// Leaves the update to `poll_transmit` if the input was small, so that it runs once per batch.
    pub(super) fn update_or_defer(&mut self, is_small: bool) {
        self.deferred_updates += 1;
        if !(is_small && self.out.has_fast_path()) || self.deferred_updates >= MAX_DEFERRED_UPDATES
        {
            self.update_touched();
        }
    }

    pub(super) fn update_links(&mut self) {
        while let Some(key) = self.out.next_touched() {
            let Some(link) = self.links.get_mut(key) else {
                continue;
            };
            link.update(&mut self.out);
            if let Some(peer) = link.ready_at()
                && self
                    .peers
                    .get_mut(peer)
                    .is_some_and(|peer| peer.line_up(key))
            {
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
                Submission::Sent => peer.pass_turn(),
                // It stays the first, so that a large message gets its room.
                Submission::NoRoom => return,
                Submission::Done => {
                    peer.leave_line();
                    if link.session().is_foreign() {
                        // The sentinel's timeout may have started.
                        link.set_alarm(&mut self.out);
                    }
                }
            }
        }
    }
}
