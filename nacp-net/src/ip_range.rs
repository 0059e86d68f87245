use std::net::IpAddr;
use std::str::FromStr;

use thiserror::Error;

/// An IP address, or a network in CIDR notation: `127.0.0.1`, `10.0.0.0/8`, `fd00::/8`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct IpRange {
    address: IpAddr,
    host_bits: u32,
}

/// An error from parsing an [`IpRange`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{0}` is not an IP address or a network such as 10.0.0.0/8")]
pub struct IpRangeError(pub(crate) String);

impl IpRange {
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        // A dual-stack listener reports IPv4 peers as mapped IPv6 addresses.
        let difference = match (self.address.to_canonical(), address.to_canonical()) {
            (IpAddr::V4(a), IpAddr::V4(b)) => u128::from(a.to_bits() ^ b.to_bits()),
            (IpAddr::V6(a), IpAddr::V6(b)) => a.to_bits() ^ b.to_bits(),
            _ => return false,
        };
        difference.unbounded_shr(self.host_bits) == 0
    }
}

impl FromStr for IpRange {
    type Err = IpRangeError;

    fn from_str(text: &str) -> Result<Self, IpRangeError> {
        let parse = || {
            let mut parts = text.trim().splitn(2, '/');
            let address: IpAddr = parts.next()?.parse().ok()?;
            let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
            let prefix = parts.next().map_or(Ok(bits), str::parse).ok()?;
            Some(Self {
                address,
                host_bits: bits.checked_sub(prefix)?,
            })
        };
        parse().ok_or_else(|| IpRangeError(text.to_owned()))
    }
}
