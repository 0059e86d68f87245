//! A simulated fabric with immediate, ordered delivery. A test can lose messages, and deliver control messages late.

use bytes::Bytes;
use nacp_proto::{Inbound, Instance, Message};

use super::World;

/// A message that a gateway has given to the fabric.
#[derive(Debug, Clone)]
pub struct Carried {
    from: usize,
    /// `None` for a broadcast.
    to: Option<Instance>,
    bytes: Bytes,
}

impl World {
    pub(super) fn publish(&mut self, from: usize, to: Option<Instance>, bytes: Bytes) {
        let is_control = Message::decode(&bytes).unwrap().envelope().to.is_any();
        let carried = Carried { from, to, bytes };
        if is_control {
            self.gossip.push(carried.clone());
        }
        self.carried.push_back(carried);
    }

    /// Delivers late copies of these messages in [`gossip`](Self::gossip), after those that are on their way.
    pub fn deliver_late(&mut self, indices: impl IntoIterator<Item = usize>) {
        let copies = indices.into_iter().map(|index| self.gossip[index].clone());
        self.carried.extend(copies);
        self.run();
    }

    /// Runs only the fabric, until the message with this index in [`gossip`](Self::gossip) is on its way.
    pub fn run_until_published(&mut self, index: usize) {
        self.drain();
        while self.gossip.len() <= index {
            assert!(self.convey(), "the fabric has come to rest");
            self.drain();
        }
    }

    /// Takes one message to whom it is for. `false` if there is none.
    pub(super) fn convey(&mut self) -> bool {
        let Some(Carried { from, to, bytes }) = self.carried.pop_front() else {
            return false;
        };
        let now = self.now;
        for site in 0..self.sites.len() {
            let is_lost = self.cut_off.contains(&from) || self.cut_off.contains(&site);
            let node = &self.sites[site].node;
            let is_meant = to.is_none_or(|to| to == node.instance());
            if site != from && is_meant && !is_lost && self.sites[site].is_running {
                let (bytes, decoded) = (bytes.clone(), Message::decode(&bytes).unwrap());
                let inbound = Inbound { bytes, decoded };
                self.sites[site].node().handle_carried(now, inbound);
            }
        }
        true
    }
}
