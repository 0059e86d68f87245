//! What a failed attempt to connect means: the stage at which it failed, what is wrong there, and
//! what to try.

use std::io;
use std::time::Duration;

use nacp::transport::{Attempt, ConnectError as TcpError};
use nacp::{ConnectError, DialError, TlsError, TransportError};

use super::{Seen, stranger};
use crate::escape::escaped;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::target::{Place, Target};

/// What to try when a connect gets no answer at all.
const NO_ANSWER: &str = "no answer at all: a wrong address, a machine that is down, or a firewall";

/// What to try when the resolver gets none.
const NO_RESOLVER: &str = "the DNS server does not answer; try an address in numbers";

/// Why there is no link.
pub(super) fn diagnose(error: &ConnectError, target: &Target, seen: &Seen) -> Failure {
    if let Some(error) = of_tls(error) {
        return distrusted(error, target, seen.stage().0);
    }
    match error {
        ConnectError::Transport(TransportError::Connect(error)) => unreachable(error),
        ConnectError::Transport(TransportError::Io(_)) if seen.connected.is_some() => closed(),
        ConnectError::Transport(error) => not_dialled(error, target),
        ConnectError::Fault { reason } => {
            let message = format!("not a NACP app: {reason}");
            Failure::new(Exit::Violation, "register", *reason, message)
        }
        ConnectError::Register(DialError::Refused { why }) => refused(why),
        ConnectError::Register(DialError::ExpectMismatch { found }) => {
            let app = target.app.as_ref().map_or("*", |app| app.as_str());
            let message = format!("{found} answered instead of {}", escaped(app));
            Failure::new(Exit::Refused, "register", "expect-mismatch", message)
                .hint(format!("use {found}@{}", target.address))
        }
        ConnectError::Target(error) => Failure::usage(error.to_string()),
        ConnectError::Exposed => {
            let message = "others could read the credential on its way";
            Failure::usage(message).hint("dial tls://HOST:PORT, or say --expose-auth")
        }
        ConnectError::Register(_) | _ => closed(),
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
            Place::Tls(address) => {
                format!("does it speak TLS? Without it, the address is {address}")
            }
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
    let failure = cannot_connect("unreachable", error.to_string());
    let is_cut = |error: &io::Error| error.kind() != io::ErrorKind::InvalidData;
    if let (TransportError::Io(error), Place::Tls(address)) = (error, &target.address)
        && is_cut(error)
    {
        return failure.hint(format!(
            "does it speak TLS? Without it, the address is {address}"
        ));
    }
    failure
}

/// No address came of the name, or none of its addresses could be connected to.
fn unreachable(error: &TcpError) -> Failure {
    match error {
        TcpError::Resolve { host, source } => {
            let message = format!("cannot resolve {}: {source}", escaped(host));
            Failure::new(Exit::CannotConnect, "resolve", "unresolvable", message).hint(
                "check the spelling, /etc/hosts and the DNS server; an address in numbers needs none",
            )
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
        Some(io::ErrorKind::ConnectionReset) => closed(),
        Some(io::ErrorKind::ConnectionRefused) => cannot_connect(
            "connection-refused",
            refusal(attempts),
        )
        .hint("nothing listens there: is the app running, on this port? `nacp-cli serve` runs one"),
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
    Failure::new(Exit::TimedOut, "register", "response-timeout", message).hint(
        "the app is there and does not decide: is it busy or stuck? Its log should tell; a longer \
         --timeout gives it more time",
    )
}

fn silent(target: &Target, limit: Duration) -> Failure {
    let message = format!("no answer to the register within {limit:?}");
    let failure = Failure::new(Exit::TimedOut, "register", "response-timeout", message);
    failure.hint(match &target.app {
        Some(app) => format!(
            "an app of the TypeScript implementation by another name stays silent: is {app} the \
             right one? Behind a TypeScript gateway, name that too: APP@GATEWAY@HOST:PORT. Or the port \
             belongs to no NACP app"
        ),
        None => "an app of the TypeScript implementation answers to its own AppId alone: name it, \
                 APP@HOST:PORT; or the port belongs to no NACP app"
            .to_owned(),
    })
}

/// Adds what the address says to somebody who does not speak NACP.
pub(super) fn spoken(mut failure: Failure, first_bytes: &[u8], target: &Target) -> Failure {
    let Some(stranger) = stranger::name(first_bytes) else {
        let begin = stranger::shown(first_bytes);
        failure.message = format!("{}; its first bytes are {begin}", failure.message);
        return failure;
    };
    let message = format!("not a NACP app: {stranger} answers there");
    let failure = Failure::new(Exit::Violation, "register", "not-nacp", message);
    if stranger != stranger::TLS {
        return failure.hint("this port belongs to another program; check the port number");
    }
    let address = &target.address;
    failure.hint(match &target.app {
        Some(app) => format!("with TLS it may be one: {app}@tls://{address}"),
        None => format!("with TLS it may be one: gateway@tls://{address}, if that is its name"),
    })
}
