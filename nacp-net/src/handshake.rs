//! A TCP listener whose connections start with a TLS or WebSocket handshake.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use nacp_proto::{Patience, Source};
use nacp_transport_tcp::deadline::timeout;
use nacp_transport_tcp::{Address, Connection, Listener as TcpListener, Options};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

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
        is_local_only: bool,
    ) -> io::Result<Channel>;

    /// Returns the address at which clients reach a listener bound to `addr`.
    fn address(&self, addr: Address) -> String;
}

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
    capacity: usize,
    timeout: Duration,
    /// Until then, new connections stay with the operating system.
    paused_until: Option<Instant>,
    patience: Patience,
    refused: OnRefused,
    is_local_only: bool,
}

impl HandshakeListener {
    pub(crate) async fn bind(
        host: &Address,
        options: Options,
        handshake: impl Handshake,
    ) -> Result<Box<dyn Listener>, TransportError> {
        let timeout = options.get_handshake_timeout();
        let listener = TcpListener::bind(host, options).await?;
        let handshake = Arc::new(handshake);
        Ok(Box::new(Self::new(
            listener,
            handshake,
            MAX_HANDSHAKES,
            timeout,
        )))
    }

    fn new(
        listener: TcpListener,
        handshake: Arc<dyn Handshake>,
        capacity: usize,
        timeout: Duration,
    ) -> Self {
        Self {
            listener,
            handshake,
            handshakes: JoinSet::new(),
            pending: Vec::new(),
            capacity,
            timeout,
            paused_until: None,
            patience: Patience::default(),
            refused: OnRefused::default(),
            is_local_only: false,
        }
    }

    const fn is_full(&self) -> bool {
        self.pending.len() >= self.capacity
    }

    fn begin(&mut self, connection: Connection) {
        if self.is_full() {
            self.evict();
        }
        let from = connection
            .peer_addr()
            .map(|addr| Source::address(addr.ip()));
        let future = run(
            connection,
            Arc::clone(&self.handshake),
            self.timeout,
            self.refused.clone(),
            self.is_local_only,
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

/// Returns the next connection, or `None` at the end of the pause if there is one.
async fn accept_or_pause(listener: &TcpListener, until: Option<Instant>) -> Option<Connection> {
    if let Some(until) = until {
        sleep_until(until).await;
        return None;
    }
    Some(listener.accept().await)
}

async fn run(
    connection: Connection,
    handshake: Arc<dyn Handshake>,
    limit: Duration,
    refused: OnRefused,
    is_local_only: bool,
) -> Option<Channel> {
    let mut from = connection.peer_addr();
    let performing = handshake.perform(connection, &mut from, is_local_only);
    let result = timeout(limit, performing).await;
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
            if self.paused_until.is_none() {
                let (now, is_full) = (Instant::now(), self.is_full());
                let delay = self.patience.poll_delay(now.into_std(), is_full);
                self.paused_until = delay.map(|delay| now + delay);
            }
            tokio::select! {
                // Finished handshakes free their places before a new connection can evict another.
                biased;
                Some(done) = self.handshakes.join_next() => {
                    self.pending.retain(|(_, task)| !task.is_finished());
                    if let Ok(Some(channel)) = done {
                        self.patience.earn();
                        return Some(channel);
                    }
                }
                next = accept_or_pause(&self.listener, self.paused_until) => match next {
                    Some(connection) => self.begin(connection),
                    None => self.paused_until = None,
                },
            }
        }
    }

    fn on_refused(&mut self, listener: OnRefused) {
        self.refused = listener;
    }

    fn serve_only_local(&mut self) {
        self.is_local_only = true;
    }

    fn local_address(&self) -> String {
        self.handshake.address(self.listener.local_addr().into())
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        Some(self.listener.local_addr())
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// Takes 10 ms, or for ever at a silent port.
    #[derive(Debug)]
    struct Slow {
        silent: Vec<SocketAddr>,
    }

    #[async_trait]
    impl Handshake for Slow {
        async fn perform(
            &self,
            it: Connection,
            from: &mut Option<SocketAddr>,
            _: bool,
        ) -> io::Result<Channel> {
            if self.silent.contains(&from.unwrap()) {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
            Ok(it.into())
        }

        fn address(&self, addr: Address) -> String {
            addr.to_string()
        }
    }

    /// Returns how many honest clients a listener with four places accepts before a handshake can time out.
    async fn accepted(silent: usize, honest: usize) -> usize {
        let address = SocketAddr::from(([127, 0, 0, 1], 0)).into();
        let listener = TcpListener::bind(&address, Options::default())
            .await
            .unwrap();
        let connect = |_| TcpStream::connect(listener.local_addr()).unwrap();
        let clients: Vec<_> = (0..silent + honest).map(connect).collect();
        let silent = clients[..silent].iter().map(|it| it.local_addr().unwrap());
        let handshake = Arc::new(Slow {
            silent: silent.collect(),
        });
        let mut listener = HandshakeListener::new(listener, handshake, 4, TIMEOUT);
        let (end, mut count) = (Instant::now() + TIMEOUT / 2, 0);
        loop {
            tokio::select! {
                _ = listener.accept() => count += 1,
                // Small steps keep the paused clock from passing the sockets.
                () = tokio::time::sleep(Duration::from_millis(1)) => {}
            }
            if Instant::now() >= end {
                return count;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowd_waits_for_places_instead_of_evicting_its_own_handshakes() {
        assert_eq!(accepted(0, 100).await, 100);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connections_are_still_evicted() {
        assert_eq!(accepted(20, 1).await, 1);
    }
}
