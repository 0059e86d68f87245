//! What configures an HTTP proxy, and what that responds.

// The public API reaches these parsers only through the environment and a socket.
#[path = "../../nacp-net/src/proxy/bypass.rs"]
mod bypass;
#[path = "../../nacp-net/src/proxy/server.rs"]
mod server;

use data_encoding::BASE64;
use futures_util::FutureExt as _;
use nacp::connection::Proxy;
use tokio::io::AsyncReadExt as _;

use crate::error::ProxyError;

use self::bypass::is_bypassed;
use self::server::Server;

const PASSWORD: &str = "hunter2";

/// The limit of a response's head.
const MAX_HEAD: usize = 16 << 10;

/// A proxy's URL adds nothing to the request but its credentials, and its password is never shown.
pub(crate) fn url(text: &str) {
    if let Ok(server) = Server::parse(text, None) {
        let printed = Server::parse(&format!("http://{}", server.address), None);
        assert_eq!(printed.unwrap().address, server.address);
        assert_request(&exchange(&server, &[], 0).0);
    }
    if text.contains(PASSWORD) {
        return;
    }
    for url in [
        format!("user:{PASSWORD}@{text}"),
        format!("{text}:{PASSWORD}@host"),
        format!("http://user:{PASSWORD}{text}{PASSWORD}@host"),
    ] {
        let shown = match url.parse::<Proxy>() {
            Ok(proxy) => format!("{proxy:?}"),
            Err(error) => format!("{error} {error:?}"),
        };
        assert!(!shown.contains(PASSWORD), "{url}: {shown}");
    }
}

fn assert_request(request: &str) {
    let rest = request.strip_prefix("CONNECT a.test:80 HTTP/1.1\r\nHost: a.test:80");
    let rest = rest.unwrap().strip_suffix("\r\n\r\n").unwrap();
    match rest.strip_prefix("\r\nProxy-Authorization: Basic ") {
        Some(encoded) => assert!(BASE64.decode(encoded.as_bytes()).unwrap().contains(&b':')),
        None => assert_eq!(rest, ""),
    }
}

/// The entries of a `no_proxy` list apply independently and in either case, and a host matches itself.
pub(crate) fn exceptions(list: &str) {
    assert!(is_bypassed(&"[::1]:80".parse().unwrap(), list));
    let (first, rest) = list.split_once(',').unwrap_or((list, ""));
    for host in ["x.a.test:80", "192.0.2.1:80", "[2001:db8::1]:443"] {
        let address = host.parse().unwrap();
        assert_eq!(
            is_bypassed(&address, &list.to_ascii_uppercase()),
            is_bypassed(&address, first) || is_bypassed(&address, rest),
            "{host}"
        );
        assert!(is_bypassed(&address, &format!("{list},{host}")));
    }
}

/// A response may be split anywhere, and opens the tunnel only if its limited head has a status of success.
pub(crate) fn response(data: &[u8]) {
    let server = Server::parse("proxy.test", None).unwrap();
    let outcome = |at| exchange(&server, data, at).1.map_err(|it| it.to_string());
    let whole = outcome(0);
    let chosen = data.iter().copied().map(usize::from).sum::<usize>() % (data.len() + 1);
    for at in [chosen, data.len().saturating_sub(1)] {
        assert_eq!(outcome(at), whole, "split at {at}");
    }
    if whole.is_ok() {
        let head = String::from_utf8_lossy(&data[..data.len().min(MAX_HEAD)]);
        let statuses = head.lines().filter(|line| line.starts_with("HTTP/1."));
        let mut codes = statuses.filter_map(|line| line.split_whitespace().nth(1));
        assert!(codes.any(|code| code.starts_with('2')));
    }
}

/// Returns the request and the outcome, for a response that is read in two parts from memory.
fn exchange(server: &Server, response: &[u8], at: usize) -> (String, Result<(), ProxyError>) {
    let (first, second) = response.split_at(at);
    let mut stream = tokio::io::join(first.chain(second), Vec::new());
    let host = "a.test:80".parse().unwrap();
    let outcome = server.tunnel(&mut stream, &host).now_or_never().unwrap();
    let request = String::from_utf8(stream.into_inner().1).unwrap();
    if let Err(ProxyError::Refused {
        has_credentials, ..
    }) = outcome
    {
        assert_eq!(has_credentials, request.contains("Proxy-Authorization"));
    }
    (request, outcome)
}
