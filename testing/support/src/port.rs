//! Loopback ports for tests that need an address before, or without, a listener.

use std::net::SocketAddr;

use tokio::net::TcpSocket;

/// Returns an address that refuses connections until the test listens on it.
///
/// On Linux the port stays bound until the process exits, so that a concurrent test that binds port 0 cannot get it. Other systems
/// would neither refuse connections to a bound port nor let a listener share it.
pub fn closed_port() -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    if cfg!(target_os = "linux") {
        Box::leak(Box::new(socket));
    }
    address
}
