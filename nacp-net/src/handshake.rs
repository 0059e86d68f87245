//! A TCP listener whose connections start with a TLS or WebSocket handshake.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use nacp_proto::Source;
use nacp_transport_tcp::deadline::timeout;
use nacp_transport_tcp::{Address, Connection, Listener as TcpListener, Options};
use tokio::task::{AbortHandle, JoinSet};

use crate::channel::Channel;
use crate::error::TransportError;
use crate::transport::{Listener, OnRefused};

/// The server side of a handshake.
#[async_trait]
pub(crate) trait Handshake: fmt::Debug + Send + Sync + 'static {
    /// Performs the handshake on an accepted connection. Updates `from` if a trusted proxy names the client, even on failure.
    async fn perform(
        &self,
        connection: Connection,
        from: &mut Option<SocketAddr>,
    ) -> io::Result<Channel>;

    /// Returns the address at which clients reach a listener bound to `addr`.
    fn address(&self, addr: Address) -> String;
}

/// How long a handshake may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The limit on concurrent handshakes.
const MAX_HANDSHAKES: usize = 256;

/// Runs handshakes concurrently, so that a slow client delays no other.
#[derive(Debug)]
pub(crate) struct HandshakeListener {
    listener: TcpListener,
    handshake: Arc<dyn Handshake>,
    handshakes: JoinSet<Option<Channel>>,
    /// The source of each unfinished handshake, oldest first.
    pending: Vec<(Source, AbortHandle)>,
    refused: OnRefused,
}

impl HandshakeListener {
    pub(crate) async fn bind(
        host: &Address,
        options: Options,
        handshake: impl Handshake,
    ) -> Result<Box<dyn Listener>, TransportError> {
        Ok(Box::new(Self {
            listener: TcpListener::bind(host, options).await?,
            handshake: Arc::new(handshake),
            handshakes: JoinSet::new(),
            pending: Vec::new(),
            refused: OnRefused::default(),
        }))
    }

    fn begin(&mut self, connection: Connection) {
        self.pending.retain(|(_, task)| !task.is_finished());
        if self.pending.len() >= MAX_HANDSHAKES {
            self.evict();
        }
        let from = connection
            .peer_addr()
            .map(|addr| Source::address(addr.ip()));
        let future = run(
            connection,
            Arc::clone(&self.handshake),
            self.refused.clone(),
        );
        let task = self.handshakes.spawn(future);
        if let Some(from) = from {
            self.pending.push((from, task));
        }
    }

    /// Aborts the oldest handshake of the source that has the most.
    fn evict(&mut self) {
        let oldest = Source::crowding(self.pending.iter().map(|(from, _)| *from));
        if let Some(oldest) = oldest {
            self.pending.remove(oldest).1.abort();
        }
    }
}

async fn run(
    connection: Connection,
    handshake: Arc<dyn Handshake>,
    refused: OnRefused,
) -> Option<Channel> {
    let mut from = connection.peer_addr();
    let result = timeout(TIMEOUT, handshake.perform(connection, &mut from)).await;
    match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(channel) => Some(channel),
        Err(error) => {
            // A client that disconnects, such as a TCP health check, was not refused.
            let disconnected = matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof
                    | io::ErrorKind::ConnectionReset
                    | io::ErrorKind::ConnectionAborted
            );
            let error = TransportError::from(error);
            tracing::debug!(?from, %error, "a handshake failed");
            if let Some(from) = from.filter(|_| !disconnected) {
                refused.tell(from, &error);
            }
            None
        }
    }
}

#[async_trait]
impl Listener for HandshakeListener {
    async fn accept(&mut self) -> Option<Channel> {
        loop {
            tokio::select! {
                Some(done) = self.handshakes.join_next() => {
                    if let Ok(Some(channel)) = done {
                        return Some(channel);
                    }
                }
                connection = self.listener.accept() => self.begin(connection),
            }
        }
    }

    fn on_refused(&mut self, listener: OnRefused) {
        self.refused = listener;
    }

    fn local_address(&self) -> String {
        self.handshake.address(self.listener.local_addr().into())
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        Some(self.listener.local_addr())
    }
}
