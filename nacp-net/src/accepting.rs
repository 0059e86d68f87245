//! Connections over TCP that begin with a handshake before they speak NACP.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use nacp_proto::Source;
use nacp_transport_tcp::{Address, Connection, Listener as TcpListener};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use crate::{Channel, Listener, OnRefused, TransportError};

/// What happens between TCP and NACP when somebody has connected.
#[async_trait]
pub(crate) trait Shake: fmt::Debug + Send + Sync + 'static {
    /// Makes a channel of a connection.
    async fn shake(&self, connection: Connection) -> io::Result<Channel>;

    /// What is dialled to come in here.
    fn address(&self, addr: Address) -> String;
}

/// How long a handshake may take.
const LIMIT: Duration = Duration::from_secs(5);

/// Handshakes at one time. One more costs whoever has most of them his oldest.
const MAX_HANDSHAKES: usize = 256;

/// Takes connections whose handshakes are done, each in its own time.
#[derive(Debug)]
pub(crate) struct Accepting {
    listener: TcpListener,
    shake: Arc<dyn Shake>,
    handshakes: JoinSet<Option<Channel>>,
    /// Where they come from, the oldest first.
    under_way: Vec<(Source, AbortHandle)>,
    refused: OnRefused,
}

impl Accepting {
    pub(crate) fn new(listener: TcpListener, shake: impl Shake) -> Self {
        Self {
            listener,
            shake: Arc::new(shake),
            handshakes: JoinSet::new(),
            under_way: Vec::new(),
            refused: OnRefused::default(),
        }
    }

    fn begin(&mut self, connection: Connection) {
        self.under_way.retain(|(_, task)| !task.is_finished());
        if self.under_way.len() >= MAX_HANDSHAKES {
            self.give_one_up();
        }
        let from = connection
            .peer_addr()
            .map(|addr| Source::address(addr.ip()));
        let shaking = shake_hands(connection, Arc::clone(&self.shake), self.refused.clone());
        let task = self.handshakes.spawn(shaking);
        if let Some(from) = from {
            self.under_way.push((from, task));
        }
    }

    /// Ends the oldest handshake of the address that has most.
    fn give_one_up(&mut self) {
        let oldest = Source::crowding(self.under_way.iter().map(|(from, _)| *from));
        if let Some(oldest) = oldest {
            self.under_way.remove(oldest).1.abort();
        }
    }
}

async fn shake_hands(
    connection: Connection,
    shake: Arc<dyn Shake>,
    refused: OnRefused,
) -> Option<Channel> {
    let from = connection.peer_addr();
    let shaken = timeout(LIMIT, shake.shake(connection)).await;
    match shaken.unwrap_or_else(|late| Err(late.into())) {
        Ok(channel) => Some(channel),
        Err(error) => {
            // Whoever has left by himself, as a scanner of ports does, was not refused.
            let has_left = matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
            );
            let error = TransportError::from(error);
            tracing::debug!(?from, %error, "a handshake failed");
            if let Some(from) = from.filter(|_| !has_left) {
                refused.tell(from, &error);
            }
            None
        }
    }
}

#[async_trait]
impl Listener for Accepting {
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
        self.shake.address(self.listener.local_addr().into())
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        Some(self.listener.local_addr())
    }
}
