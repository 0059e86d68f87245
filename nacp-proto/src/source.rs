use std::collections::HashMap;
use std::net::IpAddr;

/// The origin of an inbound connection, used for per-source limits (specification, sections 6 and
/// 10).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Source {
    /// The transport has no information about the peer.
    #[default]
    Unknown,
    /// An IP address, normalised by [`Source::address`].
    Address(IpAddr),
    /// A local user id.
    User(u32),
}

impl Source {
    /// Returns the source for an IP address. IPv6 addresses are grouped by /64, since one party
    /// usually controls a whole prefix.
    pub fn address(ip: IpAddr) -> Self {
        Self::Address(match ip.to_canonical() {
            IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() >> 64 << 64).into()),
            ip @ IpAddr::V4(_) => ip,
        })
    }

    /// Chooses a connection to evict. Given sources oldest first, returns the index of the oldest
    /// entry of the most frequent source, or `None` if there are none.
    pub fn crowding(mut sources: impl Iterator<Item = Self> + Clone) -> Option<usize> {
        let mut counts: HashMap<_, usize> = HashMap::new();
        for source in sources.clone() {
            *counts.entry(source).or_default() += 1;
        }
        let most = counts.values().max();
        sources.position(|source| counts.get(&source) == most)
    }

    /// Returns whether this is a non-loopback address. Such an address usually identifies one party, whereas all local
    /// users share the loopback address.
    pub fn is_elsewhere(self) -> bool {
        matches!(self, Self::Address(ip) if !ip.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_of_those_from_where_most_come_makes_room() {
        let crowding = |users: &[u32]| Source::crowding(users.iter().copied().map(Source::User));
        assert_eq!(crowding(&[1, 2, 3, 2]), Some(1));
        assert_eq!(crowding(&[1, 2, 2, 1]), Some(0));
        assert_eq!(crowding(&[]), None);
    }

    #[test]
    fn a_network_of_ipv6_is_one_source() {
        let [one, other, mapped] = ["2001:db8::1", "2001:db8::ffff:2", "::ffff:10.0.0.1"]
            .map(|text| text.parse().map(Source::address));
        assert_eq!(one, other);
        assert_eq!(mapped, Ok(Source::Address(IpAddr::from([10, 0, 0, 1]))));
    }
}
