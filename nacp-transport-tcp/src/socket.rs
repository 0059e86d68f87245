use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpSocket, TcpStream};
use tracing::debug;

use crate::Options;

/// How long the operating system waits between two questions whether a silent peer lives.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Linux refuses a longer idle time.
const MAX_KEEPALIVE: Duration = Duration::from_secs(32_767);

/// Sets what must be set before a socket is connected.
pub(crate) fn prepare(socket: &TcpSocket, options: &Options) -> io::Result<()> {
    match options.send_buffer {
        Some(bytes) => socket.set_send_buffer_size(bytes),
        None => Ok(()),
    }
}

/// A socket that dials an unused local port may be given that same port, and then connects to itself.
pub(crate) fn refuse_self_connection(stream: &TcpStream) -> io::Result<()> {
    if !matches!((stream.local_addr(), stream.peer_addr()), (Ok(local), Ok(peer)) if local == peer)
    {
        return Ok(());
    }
    // An orderly close would leave the port in TIME_WAIT, where its server cannot bind it.
    SockRef::from(stream).set_linger(Some(Duration::ZERO))?;
    Err(io::ErrorKind::ConnectionRefused.into())
}

/// Sets what a connected socket needs.
pub(crate) fn tune(stream: &TcpStream, options: &Options) -> io::Result<()> {
    // On a connection that has been reset, macOS refuses every option as invalid.
    set_options(stream, options).map_err(|error| match stream.peer_addr() {
        Ok(_) => error,
        Err(_) => io::ErrorKind::ConnectionReset.into(),
    })
}

fn set_options(stream: &TcpStream, options: &Options) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    if let Some(bytes) = options.send_buffer {
        socket.set_send_buffer_size(bytes as usize)?;
    }
    if let Some(after) = options.keepalive {
        let keepalive = TcpKeepalive::new()
            .with_time(after.min(MAX_KEEPALIVE))
            .with_interval(KEEPALIVE_INTERVAL);
        socket.set_tcp_keepalive(&keepalive)?;
    }
    if let Some(Err(error)) = options
        .unsent_bytes
        .map(|bytes| limit_unsent(&socket, bytes))
    {
        // Old kernels do not know it, and everything works without.
        debug!(%error, "cannot limit the unsent bytes of a connection");
    }
    Ok(())
}

/// Acknowledges at once what has been read. The operating system goes back to waiting by itself, so
/// this is done after each read.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn acknowledge(stream: &TcpStream) {
    // It fails on a socket that is gone, of which the next read tells.
    let _ = SockRef::from(stream).set_tcp_quickack(true);
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn acknowledge(_: &TcpStream) {}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn limit_unsent(socket: &SockRef<'_>, bytes: u32) -> io::Result<()> {
    socket.set_tcp_notsent_lowat(bytes)
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn limit_unsent(_: &SockRef<'_>, _: u32) -> io::Result<()> {
    Ok(())
}
