use std::io;
use std::net::{Shutdown, SocketAddr};
use std::process;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, lookup_host};
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::{Address, Connection, Options};

/// Accepts connections.
#[derive(Debug)]
pub struct Listener {
    listener: TcpListener,
    local_addr: SocketAddr,
    options: Options,
    /// The process that has bound it.
    owner: u32,
}

/// How long to wait before accepting again when the operating system lacks descriptors or memory;
/// doubled each time up to [`LONGEST_PAUSE`].
const SHORTEST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

impl Listener {
    /// Binds a listener. Port 0 picks a free port, and a host name uses the first of its addresses
    /// that can be bound. `[::]` also accepts IPv4, unless a Unix system is configured otherwise.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error for the last address tried.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no side effects.
    pub async fn bind(address: &Address, options: Options) -> io::Result<Self> {
        let listener = bind(address).await?;
        let local_addr = listener.local_addr()?;
        Ok(Self {
            listener,
            local_addr,
            options,
            owner: process::id(),
        })
    }

    /// Returns the bound address, including the assigned port.
    pub const fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Waits for the next connection.
    ///
    /// Connections that fail are skipped. If the system is out of descriptors or memory, this logs
    /// a warning and retries with a backoff of up to 1 s.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn accept(&self) -> Connection {
        let mut pause = SHORTEST_PAUSE;
        loop {
            let error = match self.listener.accept().await {
                Ok((stream, _)) => match Connection::from_tcp(stream, &self.options) {
                    Ok(connection) => return connection,
                    Err(error) => error,
                },
                Err(error) => error,
            };
            if is_of_one_connection(&error) {
                debug!(%error, "connection ended before it was accepted");
                continue;
            }
            warn!(%error, ?pause, local_addr = %self.local_addr, "cannot accept connections");
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // A forked child shares the socket until its `exec`. Its copy must neither keep the port listening nor close it.
        if self.owner == process::id() {
            // Only Linux can shut a listening socket down.
            let _ = SockRef::from(&self.listener).shutdown(Shutdown::Read);
        }
    }
}

/// Binds a plain TCP listener as [`Listener::bind`] does, for a service that does not speak NACP.
///
/// # Errors
///
/// Returns the operating system's error for the last address tried.
///
/// # Cancel safety
///
/// Dropping the future has no side effects.
pub async fn bind(address: &Address) -> io::Result<TcpListener> {
    tokio::task::coop::consume_budget().await;
    if let Some(addr) = address.ip() {
        return listen(addr);
    }
    let host = address.host();
    let mut bound = Err(io::Error::new(
        io::ErrorKind::InvalidInput,
        "could not resolve to any address",
    ));
    for addr in lookup_host((host.as_str(), address.port())).await? {
        bound = bound.or_else(|_| listen(addr));
    }
    bound
}

fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if !cfg!(windows) {
        // On Windows, this would let another process take the port.
        socket.set_reuseaddr(true)?;
    } else if addr.is_ipv6() && addr.ip().is_unspecified() {
        // Windows sets `IPV6_V6ONLY` on every new socket. Elsewhere, that is the administrator's choice.
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// The connections that may wait to be accepted, unless the system allows fewer. A client beyond them repeats its SYN only after a
/// second or more, and tokio's 128 are too few for a fleet that returns after a restart.
const BACKLOG: u32 = 4096;

/// Whether an error says something of a connection that was to be accepted, not of the listener.
fn is_of_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(
        error.kind(),
        Kind::ConnectionAborted
            | Kind::ConnectionReset
            | Kind::ConnectionRefused
            | Kind::NotConnected
            | Kind::InvalidInput
            | Kind::BrokenPipe
            | Kind::Interrupted
    )
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{Ipv4Addr, SocketAddrV4};

    use super::*;

    const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));

    async fn bind(address: SocketAddr) -> io::Result<Listener> {
        Listener::bind(&address.into(), Options::default()).await
    }

    #[tokio::test]
    async fn a_dropped_listener_frees_its_port_although_a_child_process_has_its_descriptor() {
        let listener = bind(ANY_PORT).await.unwrap();
        let address = listener.local_addr();
        let _inherited = SockRef::from(&listener.listener).try_clone().unwrap();
        drop(listener);
        assert_eq!(bind(address).await.unwrap().local_addr(), address);
    }

    #[tokio::test]
    async fn a_child_process_that_drops_a_listener_leaves_it_to_its_parent() {
        let mut inherited = bind(ANY_PORT).await.unwrap();
        inherited.owner += 1;
        let original = SockRef::from(&inherited.listener).try_clone().unwrap();
        drop(inherited);
        assert!(original.is_listener().unwrap());
    }
}
