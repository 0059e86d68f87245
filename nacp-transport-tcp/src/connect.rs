use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use thiserror::Error;
use tokio::net::{TcpSocket, lookup_host};
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use crate::deadline::timeout;
use crate::{Address, Connection, Options, socket};

/// An error from resolving or connecting to an address.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// Port 0 cannot be dialled.
    #[error("port 0 cannot be dialled")]
    PortZero,
    /// The host name could not be resolved.
    #[error("cannot resolve `{host}`")]
    Resolve {
        /// The name.
        host: Box<str>,
        /// The resolver's error.
        source: io::Error,
    },
    /// The resolver did not answer in time.
    #[error("timed out resolving `{host}`")]
    ResolveTimeout {
        /// The name.
        host: Box<str>,
    },
    /// Every address of the host failed.
    #[error("cannot connect to {}", Listed(.attempts))]
    Unreachable {
        /// The failed attempts, in order. Never empty.
        attempts: Vec<Attempt>,
    },
}

/// A failed attempt to connect to one address.
#[derive(Debug)]
pub struct Attempt {
    /// The address.
    pub addr: SocketAddr,
    /// The cause, which is of kind [`TimedOut`](io::ErrorKind::TimedOut) after a timeout.
    pub error: io::Error,
}

impl ConnectError {
    /// Returns whether resolution or the last attempt timed out.
    pub fn is_timeout(&self) -> bool {
        match self {
            Self::ResolveTimeout { .. } => true,
            Self::Unreachable { attempts } => attempts
                .last()
                .is_some_and(|last| last.error.kind() == io::ErrorKind::TimedOut),
            Self::PortZero | Self::Resolve { .. } => false,
        }
    }
}

struct Listed<'a>(&'a [Attempt]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Attempt { addr, error }) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            write!(f, "{separator}{addr} ({error})")?;
        }
        Ok(())
    }
}

/// Connects to the first address of a host that answers.
///
/// Resolves the name within the [`connect_timeout`](Options::connect_timeout), then tries its
/// addresses as [`connect_to_any`] does.
///
/// # Errors
///
/// [`ConnectError`], with every address that was tried.
///
/// # Cancel safety
///
/// Dropping the future cancels the attempt and closes its sockets.
pub async fn connect(address: &Address, options: &Options) -> Result<Connection, ConnectError> {
    let resolving = timeout(options.connect_timeout, resolve(address)).await;
    let addrs = resolving.unwrap_or_else(|_| {
        Err(ConnectError::ResolveTimeout {
            host: address.host().into(),
        })
    })?;
    connect_to_any(&addrs, options).await
}

/// Connects to the first address that accepts, within one overall
/// [`connect_timeout`](Options::connect_timeout).
///
/// Attempts start in order and overlap (RFC 8305): the next starts when one fails, or after at most 250 ms. An
/// unresponsive address therefore costs little, and a slow one keeps the rest of the timeout.
///
/// # Errors
///
/// [`ConnectError::Unreachable`], with every address that was tried.
///
/// # Cancel safety
///
/// Dropping the future cancels the attempt and closes its sockets.
pub async fn connect_to_any(
    addrs: &[SocketAddr],
    options: &Options,
) -> Result<Connection, ConnectError> {
    let began = Instant::now();
    let time_left = || options.connect_timeout.saturating_sub(began.elapsed());
    let mut waiting = addrs.iter().copied().enumerate();
    let mut running = FuturesUnordered::new();
    let mut failed = Vec::from_iter(addrs.iter().map(|_| None));
    loop {
        if let Some((index, addr)) = waiting.next() {
            let attempt = connect_within(addr, options, time_left());
            running.push(async move { (index, addr, attempt.await) });
        }
        let delay = attempt_delay(time_left(), waiting.len());
        match timeout(delay, running.next()).await {
            Ok(Some((_, _, Ok(connection)))) => return Ok(connection),
            Ok(Some((index, addr, Err(error)))) => {
                failed[index] = Some(Attempt { addr, error });
            }
            Ok(None) => break,
            Err(_) => {}
        }
    }
    let attempts = failed.into_iter().flatten().collect();
    Err(ConnectError::Unreachable { attempts })
}

/// Resolves a host to at least one address, in the resolver's order. Applies no timeout.
///
/// # Errors
///
/// [`ConnectError::PortZero`] and [`ConnectError::Resolve`].
///
/// # Cancel safety
///
/// Dropping the future discards the result, but the lookup may continue on a blocking thread.
pub async fn resolve(address: &Address) -> Result<Vec<SocketAddr>, ConnectError> {
    consume_budget().await;
    if address.port() == 0 {
        return Err(ConnectError::PortZero);
    }
    if let Some(addr) = address.ip() {
        return Ok(vec![addr]);
    }
    let host = address.host();
    let failed = |source| ConnectError::Resolve {
        host: host.as_str().into(),
        source,
    };
    let mut addrs = Vec::new();
    for addr in lookup_host((host.as_str(), address.port()))
        .await
        .map_err(failed)?
    {
        if !addrs.contains(&addr) {
            addrs.push(addr);
        }
    }
    if addrs.is_empty() {
        return Err(failed(io::Error::new(
            io::ErrorKind::NotFound,
            "no addresses",
        )));
    }
    Ok(addrs)
}

/// Connects to one address, within the [`connect_timeout`](Options::connect_timeout).
///
/// An unspecified address, such as `0.0.0.0`, is treated as loopback.
///
/// # Errors
///
/// Returns the operating system's error, or [`TimedOut`](io::ErrorKind::TimedOut).
///
/// # Cancel safety
///
/// Dropping the future cancels the attempt and closes its sockets.
pub async fn connect_to(addr: SocketAddr, options: &Options) -> io::Result<Connection> {
    connect_within(addr, options, options.connect_timeout).await
}

async fn connect_within(
    addr: SocketAddr,
    options: &Options,
    limit: Duration,
) -> io::Result<Connection> {
    consume_budget().await;
    let socket = if addr.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    connect_from(socket, addr, options, limit).await
}

async fn connect_from(
    socket: TcpSocket,
    addr: SocketAddr,
    options: &Options,
    limit: Duration,
) -> io::Result<Connection> {
    socket::prepare(&socket, options)?;
    let stream = timeout(limit, socket.connect(dialable(addr))).await??;
    socket::refuse_self_connection(&stream)?;
    Connection::from_tcp(stream, options)
}

/// The "Connection Attempt Delay" that RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Returns the head start of an attempt, short enough that every waiting address is tried in time.
fn attempt_delay(time_left: Duration, waiting: usize) -> Duration {
    if waiting == 0 {
        return Duration::MAX;
    }
    ATTEMPT_DELAY.min(time_left / u32::try_from(waiting + 1).unwrap_or(u32::MAX))
}

fn dialable(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(match addr {
            SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
            SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        });
    }
    addr
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn a_connection_to_itself_is_refused_and_frees_the_port() {
        // No other socket has this loopback address, so none takes the port meanwhile.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 54, 1], 0).into()).unwrap();
        let addr = socket.local_addr().unwrap();
        let result = connect_from(socket, addr, &Options::default(), Duration::MAX).await;
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        std::net::TcpListener::bind(addr).unwrap();
    }

    #[test]
    fn every_address_is_tried_within_the_timeout() {
        let ms = Duration::from_millis;
        assert_eq!(attempt_delay(Duration::MAX, 1), ms(250));
        assert_eq!(attempt_delay(ms(400), 3), ms(100));
        assert_eq!(attempt_delay(Duration::ZERO, 1), Duration::ZERO);
        assert_eq!(attempt_delay(ms(400), 0), Duration::MAX);
    }
}
