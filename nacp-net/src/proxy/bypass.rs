//! The hosts that are dialled directly although the environment names a proxy.

use std::net::IpAddr;

use nacp_transport_tcp::Address;

use crate::ip_range::IpRange;

/// A proxy would take these for its own machine.
const LOCAL: &str = "localhost,127.0.0.0/8,::1,0.0.0.0,::";

/// Returns whether a host is local, or is in a `no_proxy` list. Names are not resolved.
pub(super) fn is_bypassed(address: &Address, list: &str) -> bool {
    let text = address.to_string().to_ascii_lowercase();
    let (host, _) = split_port(&text);
    let list = format!("{LOCAL},{list}").to_ascii_lowercase();
    list.split(|c: char| c == ',' || c.is_whitespace())
        .map(split_port)
        .filter(|(_, port)| port.is_none_or(|port| port.parse() == Ok(address.port())))
        .any(|(pattern, _)| pattern == "*" || matches(host, pattern))
}

fn split_port(entry: &str) -> (&str, Option<&str>) {
    let (host, port) = match entry.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        _ => (entry, None),
    };
    (host.trim_matches(['[', ']']).trim_end_matches('.'), port)
}

fn matches(host: &str, pattern: &str) -> bool {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return pattern
            .parse()
            .is_ok_and(|range: IpRange| range.contains(ip));
    }
    let domain = pattern.trim_start_matches("*.").trim_start_matches('.');
    let labels = host.strip_suffix(domain);
    labels.is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_match_whole_labels_networks_and_ports() {
        for (host, list, expected) in [
            ("a.test:80", "", false),
            ("a.test:80", ", .", false),
            ("a.test:80", "b.test, *", true),
            ("A.Test.:80", "b.test a.TEST", true),
            ("a.test:80", ".a.test.", true),
            ("x.a.test:80", "*.a.test", true),
            ("xa.test:80", "a.test", false),
            ("a.test.x:80", "a.test", false),
            ("a.test:80", "a.test:80", true),
            ("a.test:80", "a.test:8080", false),
            ("10.1.2.3:80", "10.0.0.0/8", true),
            ("10.1.2.3:80", "2.3,10.2.0.0/16", false),
            ("[fd00::1]:80", "fd00:0::1", true),
            ("[fd00::1]:80", "[fd00::1]:80", true),
            ("[fd00::1]:80", "[fd00::1]:81", false),
            ("[fd00::1]:80", "fd00::/8", true),
            ("app.localhost:80", "", true),
            ("127.0.0.2:80", "", true),
            ("[::1]:80", "", true),
        ] {
            assert_eq!(
                is_bypassed(&host.parse().unwrap(), list),
                expected,
                "{host} in {list}"
            );
        }
    }
}
