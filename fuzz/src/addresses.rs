use std::fmt::{Debug, Display};

use nacp::connection::Target;
use nacp::net::{IpRange, SocketUrl};
use nacp::transport::Address;

use crate::proxies;

/// An address prints as text that parses to an equal one, and no address that asks for TLS loses it. The input also serves
/// as a proxy's URL, its response and a `no_proxy` list.
pub fn addresses(data: &[u8]) {
    proxies::response(data);
    let Ok(text) = str::from_utf8(data) else {
        return;
    };
    proxies::url(text);
    proxies::exceptions(text);
    round_trip(text, str::parse::<Address>);
    round_trip(text, Address::to_listen_on);
    round_trip(text, str::parse::<SocketUrl>);
    round_trip(text, SocketUrl::to_listen_on);
    drop(text.parse::<IpRange>());
    if let Ok(target) = text.parse::<Target>() {
        assert!(target.addresses().iter().all(|it| !it.is_empty()));
        if let Ok(url) = target.address().parse::<SocketUrl>() {
            let asks_for_tls = ["tls://", "wss://", "https://"].map(|it| text.starts_with(it));
            assert!(url.is_encrypted() || asks_for_tls == [false; 3]);
        }
    }
}

fn round_trip<T: Debug + Display + PartialEq, E: Debug>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, E>,
) {
    if let Ok(parsed) = parse(text) {
        assert_eq!(parse(&parsed.to_string()).unwrap(), parsed);
    }
}
