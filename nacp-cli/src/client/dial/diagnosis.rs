//! Diagnoses a failed connection attempt: its stage, its cause and a hint.

use std::io;
use std::time::Duration;

use nacp::connection::{DialError, Proxy, ProxyError, TlsError, TransportError};
use nacp::net::SocketUrl;
use nacp::transport::{Address, Attempt, ConnectError as TcpError};
use nacp::websocket::UpgradeError;
use nacp::{AppId, ConnectError};

use super::{Seen, stranger};
use crate::client::target::{Place, Target};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;

/// What to try when a connect gets no answer at all.
const NO_ANSWER: &str = "no response: check the address, that the host is up, and any firewall";

/// What to try when the resolver gets none.
const NO_RESOLVER: &str = "the DNS server is not responding; try an IP address";

/// Why there is no link.
pub(super) fn diagnose(error: &ConnectError, target: &Target, seen: &Seen) -> Failure {
    if let Some(error) = of_tls(error) {
        return distrusted(error, target, seen.stage().0);
    }
    match error {
        ConnectError::Transport(TransportError::Connect(error)) => unreachable(error),
        ConnectError::Transport(cause @ TransportError::Proxy(error)) => {
            not_tunnelled(error, cause.is_permanent())
        }
        ConnectError::Transport(error @ TransportError::Io(_))
            if seen.connected.is_some() && error.http_status().is_none() =>
        {
            closed()
        }
        ConnectError::Transport(error) => not_dialled(error, target),
        ConnectError::Fault { reason } => {
            let message = format!("not a NACP app: {reason}");
            Failure::new(Exit::Violation, "register", *reason, message)
        }
        ConnectError::Register(DialError::Refused { why }) => refused(why),
        ConnectError::Register(error @ DialError::LargeDeclarations { .. }) => {
            Failure::new(Exit::Refused, "register", error.as_str(), error.to_string())
        }
        ConnectError::Register(DialError::ExpectMismatch { found }) => {
            let app = target.app.as_ref().map_or("*", |app| app.as_str());
            let message = format!("{found} answered instead of {}", escaped(app));
            Failure::new(Exit::Refused, "register", "expect-mismatch", message)
                .hint(format!("use {found}@{}", target.address))
        }
        ConnectError::Target(error) => Failure::usage(error.to_string()),
        ConnectError::Exposed => {
            let message = "refusing to send the credential unencrypted";
            Failure::usage(message).hint("use tls:// or wss://, or pass --expose-auth")
        }
        ConnectError::Register(_) | ConnectError::Credential(_) | _ => closed(),
    }
}

/// What is wrong with TLS, if that is what is wrong.
pub(super) fn of_tls(error: &ConnectError) -> Option<&TlsError> {
    if let ConnectError::Transport(error) = error {
        error.tls()
    } else {
        None
    }
}

/// One of the two does not take the other's certificate, or our files are no good.
fn distrusted(error: &TlsError, target: &Target, stage: &'static str) -> Failure {
    let message = error.to_string();
    let failure = |reason| Failure::new(Exit::CannotConnect, stage, reason, message.clone());
    match error {
        TlsError::UnknownIssuer => failure("unknown-issuer"),
        TlsError::OtherName => failure("other-name"),
        TlsError::Distrusted => failure("distrusted"),
        TlsError::NotTls => failure("unreachable").hint(match &target.address {
            Place::Tls(address) => try_without("TLS", address),
            Place::Tcp(_) | Place::Web(_) | Place::Unix(_) => "does it speak TLS?".to_owned(),
        }),
        TlsError::Expired
        | TlsError::NotYetValid
        | TlsError::SelfSigned
        | TlsError::Invalid(_)
        | TlsError::OwnExpired
        | TlsError::Rejected => {
            failure("handshake-failed").hint("`nacp-cli keys NAME` issues a new certificate")
        }
        TlsError::NoApp => {
            Failure::usage(message).hint(format!("if it is a gateway: gateway@{}", target.address))
        }
        TlsError::File { .. } | TlsError::NoIdentity | TlsError::Config(_) | _ => {
            Failure::local("start", message)
        }
    }
}

/// There is no connection that NACP could be spoken on.
fn not_dialled(error: &TransportError, target: &Target) -> Failure {
    let mut failure = cannot_connect("unreachable", error.to_string());
    if let Some(hint) = error
        .http_status()
        .and_then(|it| explain_status(it, &target.address))
    {
        return failure.hint(hint);
    }
    let TransportError::Io(error) = error else {
        return failure;
    };
    let upgrade = error.get_ref().and_then(|it| it.downcast_ref());
    if matches!(upgrade, Some(UpgradeError::StreamableHttp)) {
        failure.needs_other_settings = true;
        let address = target.address.to_string().replacen("ws", "http", 1);
        return failure.hint(use_address(target, &address));
    }
    match (&target.address, error.kind()) {
        (
            Place::Web(url),
            io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::UnexpectedEof,
        ) => {
            let url = url.parse::<SocketUrl>().ok();
            match url.as_ref().and_then(SocketUrl::host) {
                Some(address) if target.address.is_http() => {
                    failure.hint(try_without("HTTP", address))
                }
                Some(address) => failure.hint(try_without("WebSocket", address)),
                None => failure,
            }
        }
        (Place::Tls(address), kind) if kind != io::ErrorKind::InvalidData => {
            failure.hint(try_without("TLS", address))
        }
        _ => failure,
    }
}

/// Returns the hint for an HTTP status.
fn explain_status(status: u16, place: &Place) -> Option<String> {
    Some(match status {
        401 | 403 => "the host may require other HTTP headers: see --http-headers-file".to_owned(),
        _ if !place.is_http() => return None,
        300..=399 => "redirects are not followed: use the address to which it redirects".to_owned(),
        404 => "check the path, which is usually /nacp, and that a load balancer sends all requests of a client to one server".to_owned(),
        426 => format!("it serves only WebSocket: use {}", place.to_string().replacen("http", "ws", 1)),
        _ => return None,
    })
}

/// Keeps the app's id, without which NASDK does not answer.
fn use_address(target: &Target, address: &str) -> String {
    let app = target.app.as_ref().map_or("APP", AppId::as_str);
    format!("use {}@{address}", escaped(app))
}

fn try_without(protocol: &str, address: &Address) -> String {
    format!("does it speak {protocol}? Without it, the address is {address}")
}

fn not_tunnelled(error: &ProxyError, is_permanent: bool) -> Failure {
    let hint = match error {
        ProxyError::Invalid { .. } => return Failure::usage(error.to_string()),
        ProxyError::Exposed { proxy, .. } => {
            let message = format!("refusing to send the password of the proxy {proxy} unencrypted");
            return Failure::usage(message).hint("allow that with --expose-auth");
        }
        ProxyError::Refused { .. } if is_permanent => {
            "check the credentials in http://USER:PASSWORD@HOST:PORT; only Basic authentication is supported"
        }
        ProxyError::Refused { status: 500.., .. } => {
            "the proxy cannot reach the host: check the address, and that the app is running"
        }
        ProxyError::Refused { .. } => {
            "the proxy must allow CONNECT to this host and port; many allow only port 443"
        }
        ProxyError::Failed { .. } | _ => "check the proxy's host and port",
    };
    let mut failure = Failure::new(
        Exit::CannotConnect,
        "proxy",
        "unreachable",
        error.to_string(),
    );
    failure.needs_other_settings = is_permanent;
    failure.hint(hint)
}

/// Extends the hint for a host that was dialled directly, if the user has a proxy.
pub(super) fn mention_proxy(failure: Failure, target: &Target, has_proxy: bool) -> Failure {
    if !matches!(
        &*failure.reason,
        "unresolvable" | "connection-refused" | "connect-timeout" | "unreachable"
    ) {
        return failure;
    }
    let mut urls = target
        .places()
        .filter_map(|place| place.to_string().parse().ok());
    let advice = if has_proxy {
        let is_web = target.places().any(|place| matches!(place, Place::Web(_)));
        Some(match is_web {
            true => "no proxy applies to this host: check https_proxy and no_proxy".to_owned(),
            false => "the proxy applies only to ws://, wss://, http:// and https://".to_owned(),
        })
    } else {
        let variable = urls.find_map(|url| Proxy::variable_for(&url));
        variable.map(|name| format!("pass `--proxy env` to use {name}"))
    };
    match (advice, failure.hint.clone()) {
        (Some(advice), Some(hint)) => failure.hint(format!("{advice}; otherwise {hint}")),
        (Some(advice), None) => failure.hint(advice),
        (None, _) => failure,
    }
}

/// No address came of the name, or none of its addresses could be connected to.
fn unreachable(error: &TcpError) -> Failure {
    match error {
        TcpError::Resolve { host, source } => {
            let message = format!("cannot resolve {}: {source}", escaped(host));
            Failure::new(Exit::CannotConnect, "resolve", "unresolvable", message)
                .hint("check the spelling, /etc/hosts and the DNS server, or use an IP address")
        }
        TcpError::ResolveTimeout { host } => {
            let message = format!("{} was not resolved in time", escaped(host));
            Failure::new(Exit::CannotConnect, "resolve", "unresolvable", message).hint(NO_RESOLVER)
        }
        TcpError::Unreachable { attempts } => not_connected(error, attempts),
        TcpError::PortZero | _ => cannot_connect("unreachable", error.to_string()),
    }
}

fn not_connected(error: &TcpError, attempts: &[Attempt]) -> Failure {
    let message = match attempts {
        [only] => format!("cannot connect to {}: {}", only.addr, only.error),
        _ => error.to_string(),
    };
    let kind = attempts.last().map(|attempt| attempt.error.kind());
    match kind {
        // The connection was there, and has been reset before anybody could use it.
        Some(io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted) => closed(),
        Some(io::ErrorKind::ConnectionRefused) => {
            cannot_connect("connection-refused", refusal(attempts)).hint(
                "check that the app is running on this port; `nacp-cli serve` starts a test server",
            )
        }
        Some(io::ErrorKind::TimedOut) => cannot_connect("connect-timeout", message).hint(NO_ANSWER),
        _ => cannot_connect("unreachable", message)
            .hint("check the address and this machine's network"),
    }
}

/// As people say it, and not as the operating system does.
fn refusal(attempts: &[Attempt]) -> String {
    let addrs: Vec<_> = attempts
        .iter()
        .map(|attempt| attempt.addr.to_string())
        .collect();
    format!("connection refused by {}", addrs.join(" and "))
}

fn cannot_connect(reason: &str, message: String) -> Failure {
    Failure::new(Exit::CannotConnect, "connect", reason, message)
}

/// The peer answered, and said no.
pub(super) fn refused(why: &str) -> Failure {
    let message = format!("the app refused the register: {}", escaped(why));
    Failure::new(Exit::Refused, "register", why, message).explained()
}

/// Explains a refusal of our app id. A probe in an app's container inherits that app's id with `NACP_AS`.
pub(super) fn explain_own_id(mut failure: Failure, own: &AppId, seen: &Seen) -> Failure {
    // An app refuses its own id as `malformed`. The causes go into the message, because monitors show no hint.
    if seen
        .answer
        .as_ref()
        .is_some_and(|answer| answer.app == *own)
    {
        failure.message += "; its app id is the same as ours";
        failure = failure.hint("choose another app id with --as");
    } else if failure.reason != "appId-in-use" {
        return failure;
    }
    if std::env::var_os("NACP_AS").is_none_or(|id| id != own.as_str()) {
        return failure;
    }
    failure.message = format!("{}; NACP_AS sets our app id to {own}", failure.message);
    failure.hint("unset NACP_AS for this command, or choose another app id with --as")
}

fn closed() -> Failure {
    Failure::new(
        Exit::LinkLost,
        "register",
        "transport-closed",
        "the app closed the connection before it answered the register",
    )
}

/// The time was up: what was under way then?
pub(super) fn late(seen: &Seen, target: &Target, limit: Duration) -> Failure {
    let address = &target.address;
    match seen.stage().0 {
        "resolve" => {
            let message = format!("{address} was not resolved within {limit:?}");
            Failure::new(Exit::CannotConnect, "resolve", "unresolvable", message).hint(NO_RESOLVER)
        }
        "proxy" => {
            let message = format!("the proxy did not open a tunnel to {address} within {limit:?}");
            Failure::new(Exit::CannotConnect, "proxy", "connect-timeout", message).hint(NO_ANSWER)
        }
        "connect" => {
            let message = format!("cannot connect to {address}: no answer within {limit:?}");
            cannot_connect("connect-timeout", message).hint(NO_ANSWER)
        }
        _ if seen.is_acknowledged => undecided(limit),
        _ => silent(target, limit),
    }
}

/// The register has come there, and nothing came of it.
fn undecided(limit: Duration) -> Failure {
    let message =
        format!("the app has acknowledged the register and did not answer it within {limit:?}");
    Failure::new(Exit::TimedOut, "register", "response-timeout", message)
        .hint("the app may be busy or stuck: check its log, or increase --timeout")
}

fn silent(target: &Target, limit: Duration) -> Failure {
    let message = format!("no answer to the register within {limit:?}");
    let failure = Failure::new(Exit::TimedOut, "register", "response-timeout", message);
    failure.hint(match &target.app {
        Some(app) => format!(
            "check that the app id is {app}: a NASDK app ignores other ids. Behind a \
             NASDK gateway, use APP@GATEWAY@HOST:PORT. The app may also be frozen, or the \
             port may belong to another program"
        ),
        None => "a NASDK app responds only to its own app id: use APP@ADDRESS. The app may \
             also be frozen, or the port may belong to another program"
            .to_owned(),
    })
}

/// Adds the first bytes of a server whose protocol is unknown.
pub(super) fn spoken(mut failure: Failure, first_bytes: &[u8]) -> Failure {
    let begin = stranger::shown(first_bytes);
    failure.message = format!("{}; its first bytes are {begin}", failure.message);
    failure
}

/// Reports what [`stranger::is_streamable_http`] has found, with the exit code and reason of any other HTTP server.
pub(super) fn streamable_http(target: &Target) -> Failure {
    let message = "the host serves Streamable HTTP instead of plain TCP";
    let hint = use_address(target, &format!("http://{}/nacp", target.address));
    Failure::new(Exit::Violation, "register", "not-nacp", message).hint(hint)
}

/// Reports the well-known server that [`stranger::name`] has found.
pub(super) fn not_nacp(stranger: &str, target: &Target) -> Failure {
    let message = format!("not a NACP app: {stranger} answers there");
    let failure = Failure::new(Exit::Violation, "register", "not-nacp", message);
    let address = &target.address;
    failure.hint(match (stranger, &target.app) {
        (stranger::TLS, Some(app)) => format!("try TLS: {app}@tls://{address}"),
        (stranger::TLS, None) => format!("try TLS, with the app's id: gateway@tls://{address}"),
        (stranger::HTTP, _) => {
            format!("for a WebSocket, use ws://{address}; otherwise check the port number")
        }
        _ => "this port belongs to another program; check the port number".to_owned(),
    })
}
