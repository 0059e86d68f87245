//! Orders a host name's addresses so that those that have failed go last (specification, section 4.1).

use std::collections::VecDeque;
use std::net::SocketAddr;

use nacp_transport_tcp::Address;

/// The names that are remembered. The one that connected longest ago is forgotten first.
const MAX_HOSTS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct AddressOrder(VecDeque<History>);

#[derive(Debug)]
struct History {
    host: Address,
    /// The address of the last connection, until that is reported as failed.
    connected: Option<SocketAddr>,
    /// Oldest failure first.
    failed: Vec<SocketAddr>,
}

impl AddressOrder {
    /// Starts a dial, whose failure says nothing about the previous connection.
    pub(crate) fn begin(&mut self, host: &Address) {
        if let Some(history) = self.0.iter_mut().find(|history| history.host == *host) {
            history.connected = None;
        }
    }

    /// Moves the failed addresses to the end. The others keep the resolver's order.
    pub(crate) fn sort(&self, host: &Address, addrs: &mut [SocketAddr]) {
        if let Some(history) = self.0.iter().find(|history| history.host == *host) {
            addrs.sort_by_key(|addr| history.failed.iter().position(|failed| failed == addr));
        }
    }

    /// Records which of the sorted addresses has accepted. Those before it have failed, or were slower.
    pub(crate) fn connected(&mut self, host: &Address, addrs: &[SocketAddr], addr: SocketAddr) {
        let known = self.0.iter().position(|history| history.host == *host);
        let known = known.and_then(|index| self.0.remove(index));
        let Some(index) = addrs
            .iter()
            .position(|each| *each == addr)
            .filter(|_| addrs.len() > 1)
        else {
            return;
        };
        let mut failed = known.map(|history| history.failed).unwrap_or_default();
        failed.retain(|each| addrs[index + 1..].contains(each));
        failed.extend(&addrs[..index]);
        self.0.truncate(MAX_HOSTS - 1);
        self.0.push_front(History {
            host: host.clone(),
            connected: Some(addr),
            failed,
        });
    }

    /// Records that the last connection to a host has failed at a later stage.
    pub(crate) fn failed(&mut self, host: &Address) {
        if let Some(history) = self.0.iter_mut().find(|history| history.host == *host) {
            history.failed.extend(history.connected.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dials three addresses, told apart by their ports, of which `refusing` do not accept. Returns their order.
    fn dial(order: &mut AddressOrder, host: &Address, refusing: &[u16]) -> [u16; 3] {
        let mut addrs = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        order.sort(host, &mut addrs);
        let accepting = addrs.iter().find(|addr| !refusing.contains(&addr.port()));
        order.connected(host, &addrs, *accepting.unwrap());
        addrs.map(|addr| addr.port())
    }

    #[test]
    fn an_address_stays_first_until_it_fails_at_any_stage() {
        let (order, host) = (&mut AddressOrder::default(), &"svc:1".parse().unwrap());
        assert_eq!(dial(order, host, &[]), [1, 2, 3]);
        assert_eq!(dial(order, host, &[1]), [1, 2, 3]);
        for expected in [[2, 3, 1], [3, 1, 2], [1, 2, 3], [2, 3, 1]] {
            assert_eq!(dial(order, host, &[]), expected);
            assert_eq!(dial(order, host, &[]), expected);
            order.failed(host);
        }
    }

    #[test]
    fn an_outage_of_all_addresses_changes_nothing() {
        let (order, host) = (&mut AddressOrder::default(), &"svc:1".parse().unwrap());
        dial(order, host, &[1]);
        order.begin(host);
        order.failed(host);
        assert_eq!(dial(order, host, &[]), [2, 3, 1]);
    }

    #[test]
    fn the_oldest_name_is_forgotten() {
        let order = &mut AddressOrder::default();
        let host = |number: usize| format!("svc{number}:1").parse().unwrap();
        for number in 0..=MAX_HOSTS {
            dial(order, &host(number), &[1]);
        }
        assert_eq!(dial(order, &host(1), &[]), [2, 3, 1]);
        assert_eq!(dial(order, &host(0), &[]), [1, 2, 3]);
    }
}
