//! Tells a client on this machine from one that only arrives over loopback (specification, 20.1.1).

use std::net::{IpAddr, SocketAddr};

use thiserror::Error;

use crate::headers::HttpHeaders;

/// The headers that reverse proxies add, besides those that begin with `x-forwarded-`.
const OF_PROXIES: [&str; 8] = [
    "cf-connecting-ip",
    "fastly-client-ip",
    "fly-client-ip",
    "forwarded",
    "true-client-ip",
    "via",
    "x-client-ip",
    "x-real-ip",
];

/// Why a client does not count as being on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum Elsewhere {
    #[error("a reverse proxy has forwarded this request")]
    Forwarded,
    /// Either a proxy has passed it on, or a page's own name now resolves to loopback (DNS rebinding).
    #[error("the request's `Host` is not on loopback")]
    Host,
    #[error("the client is not on loopback")]
    Address,
}

impl Elsewhere {
    pub(crate) fn by_headers(headers: &HttpHeaders) -> Option<Self> {
        let is_of_proxy =
            |name: &str| name.starts_with("x-forwarded-") || OF_PROXIES.contains(&name);
        if headers.iter().any(|(name, _)| is_of_proxy(name)) {
            return Some(Self::Forwarded);
        }
        (!is_loopback_host(headers.get("host")?)).then_some(Self::Host)
    }

    /// Takes an IP address, with or without a port. Any other text says nothing.
    pub(crate) fn by_address(address: &str) -> Option<Self> {
        let ip = address.parse().map(|it: SocketAddr| it.ip());
        let ip: IpAddr = ip.or_else(|_| address.parse()).ok()?;
        (!ip.to_canonical().is_loopback()).then_some(Self::Address)
    }

    /// Returns the error with which an app without a policy refuses such a client.
    #[cfg(feature = "ws")]
    pub(crate) fn refusal(self) -> std::io::Error {
        std::io::Error::other(format!(
            "{self}, and the app serves only this machine: set a policy, or call `admit_everybody`"
        ))
    }
}

/// Takes `HOST` or `HOST:PORT`. Does not resolve names, so DNS rebinding cannot make one look local.
pub(crate) fn is_loopback_host(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    let ip = name.trim_matches(['[', ']']).parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_on_loopback_only_by_its_spelling() {
        for (host, is_local) in [
            ("localhost", true),
            ("LocalHost:8000", true),
            ("127.0.0.2:1", true),
            ("[::1]", true),
            ("[::1]:8000", true),
            ("[::ffff:127.0.0.1]:1", true),
            ("", false),
            ("0.0.0.0:8000", false),
            ("localhost.example", false),
            ("127.0.0.1.example:80", false),
            ("localhost:80@example.org", false),
            ("localhost, example.org", false),
        ] {
            assert_eq!(is_loopback_host(host), is_local, "{host}");
        }
    }
}
