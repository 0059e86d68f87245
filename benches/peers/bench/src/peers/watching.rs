//! What a peer with a watched value is asked to do.

use std::net::SocketAddr;

use anyhow::{Result, bail};
use bytes::Bytes;

/// A connection to a server that holds one value.
pub trait WatchPeer: Sized + Send + 'static {
    type Watcher: Watcher;

    fn connect(addr: SocketAddr) -> impl Future<Output = Result<Self>> + Send;

    /// Replaces the value, and waits for the server's acknowledgement.
    fn set(&mut self, value: Bytes) -> impl Future<Output = Result<()>> + Send;

    fn watch(self) -> impl Future<Output = Result<Self::Watcher>> + Send;

    /// Returns another handle to this connection.
    fn share(&self) -> Result<Self> {
        bail!("this peer watches a value only once on a connection")
    }
}

pub trait Watcher: Send + 'static {
    /// Returns the current value, and then each later one.
    fn recv(&mut self) -> impl Future<Output = Result<Bytes>> + Send;
}
