//! A simulated fabric with immediate, ordered delivery.

use nacp_proto::{Inbound, Message};

use super::World;

impl World {
    /// Takes one message to whom it is for. `false` if there is none.
    pub(super) fn convey(&mut self) -> bool {
        let Some((from, to, bytes)) = self.carried.pop_front() else {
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
