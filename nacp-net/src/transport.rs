use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;

use crate::channel::Channel;
use crate::error::TransportError;
use crate::stages::Stages;
use crate::target::Target;

/// Dials and listens for an app. [`Sockets`](crate::Sockets) is the default and [`MemoryTransport`](crate::MemoryTransport)
/// is for tests. Implement it to run NACP over any ordered byte stream.
#[async_trait]
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Connects to the target's current address, optionally reporting progress to `stages`.
    ///
    /// The future is dropped when the attempt times out or the app shuts down, and must then release its resources.
    ///
    /// # Errors
    ///
    /// Fails if the address is invalid or the connection cannot be established.
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError>;

    /// Checks an address without dialling it. The default implementation accepts any.
    ///
    /// # Errors
    ///
    /// Fails if [`dial`](Self::dial) could never succeed with it.
    fn check_address(&self, _address: &str) -> Result<(), TransportError> {
        Ok(())
    }

    /// Listens on an address.
    ///
    /// # Errors
    ///
    /// Fails if the address is invalid or cannot be bound.
    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError>;
}

/// Accepts connections.
#[async_trait]
pub trait Listener: fmt::Debug + Send + Sync + 'static {
    /// Waits for the next connection, skipping those that fail. Returns `None` once the listener is closed.
    ///
    /// It must be cancel safe: dropping the future loses no connection.
    async fn accept(&mut self) -> Option<Channel>;

    /// Returns the local address in a form that can be dialled.
    fn local_address(&self) -> String;

    /// Returns the local IP address and port, if the transport has them.
    fn local_addr(&self) -> Option<SocketAddr> {
        None
    }

    /// Sets the callback for connections that the listener itself refuses, as in a failed TLS handshake. It is called once,
    /// before the first [`accept`](Self::accept). The default implementation does nothing.
    fn on_refused(&mut self, _listener: OnRefused) {}

    /// Asks the listener to refuse clients that are not [on this machine](Channel::is_local), such as those of a reverse proxy. An app
    /// without a policy calls it before the first [`accept`](Self::accept), unless it admits everybody. The default
    /// implementation does nothing, and the app then takes such a client for a stranger.
    fn serve_only_local(&mut self) {}
}

/// A callback for connections that a [`Listener`] refuses before any NACP message is exchanged.
#[derive(Clone, Default)]
pub struct OnRefused(Option<Arc<Callback>>);

type Callback = dyn Fn(SocketAddr, &TransportError) + Send + Sync;

impl OnRefused {
    /// Calls `listener` with the peer's address and the reason for each refusal.
    pub fn new(listener: impl Fn(SocketAddr, &TransportError) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listener)))
    }

    /// Reports a refused connection.
    pub fn tell(&self, from: SocketAddr, why: &TransportError) {
        if let Some(listener) = &self.0 {
            listener(from, why);
        }
    }
}

impl fmt::Debug for OnRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnRefused").finish_non_exhaustive()
    }
}
