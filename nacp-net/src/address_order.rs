//! Orders a host name's addresses so that those that have failed go last (specification, section 4.1).

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The failures that are remembered. The oldest is forgotten first.
const MAX_FAILED: usize = 1024;

/// The addresses that have failed, oldest failure first. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressOrder(Arc<Mutex<VecDeque<SocketAddr>>>);

impl AddressOrder {
    /// Moves the failed addresses to the end. The others keep the resolver's order.
    pub(crate) fn sort(&self, addrs: &mut [SocketAddr]) {
        let failed = self.lock();
        addrs.sort_by_key(|addr| failed.iter().position(|each| each == addr));
    }

    /// Records which of the sorted addresses has accepted. Those before it have failed, or were slower.
    pub(crate) fn connected(&self, addrs: &[SocketAddr], addr: SocketAddr) {
        let index = addrs.iter().position(|each| *each == addr).unwrap_or(0);
        addrs[..index].iter().for_each(|each| self.failed(*each));
    }

    pub(crate) fn failed(&self, addr: SocketAddr) {
        let mut failed = self.lock();
        failed.retain(|each| *each != addr);
        if failed.len() == MAX_FAILED {
            failed.pop_front();
        }
        failed.push_back(addr);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    /// Dials three addresses, told apart by their ports, of which `refusing` do not accept. Returns their order.
    fn dial(order: &AddressOrder, refusing: &[u16]) -> [u16; 3] {
        let mut addrs = [1, 2, 3].map(addr);
        order.sort(&mut addrs);
        let accepting = addrs.iter().find(|addr| !refusing.contains(&addr.port()));
        order.connected(&addrs, *accepting.unwrap());
        addrs.map(|addr| addr.port())
    }

    #[test]
    fn an_address_stays_first_until_it_fails_at_any_stage() {
        let order = &AddressOrder::default();
        assert_eq!(dial(order, &[]), [1, 2, 3]);
        assert_eq!(dial(order, &[1]), [1, 2, 3]);
        for expected in [[2, 3, 1], [3, 1, 2], [1, 2, 3], [2, 3, 1]] {
            assert_eq!(dial(order, &[]), expected);
            assert_eq!(dial(order, &[]), expected);
            order.failed(addr(expected[0]));
        }
    }

    #[test]
    fn the_oldest_failure_is_forgotten() {
        let order = &AddressOrder::default();
        [1, 2]
            .into_iter()
            .chain(4..)
            .take(MAX_FAILED + 1)
            .for_each(|port| order.failed(addr(port)));
        assert_eq!(dial(order, &[]), [1, 3, 2]);
    }
}
