//! A relay in front of the server, which hands a connection to the test when a chosen write passes.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use nacp_test_support::postgres::Server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::mpsc;

/// Writes that contain this value are intercepted.
pub(crate) const MARK: &str = "intercept";
/// The message that ends a request and commits it.
const SYNC: &[u8] = b"S\0\0\0\x04";
const FLUSH: &[u8] = b"H\0\0\0\x04";
const READY: &[u8] = b"Z\0\0\0\x05I";

#[derive(Default)]
struct State {
    is_frozen: AtomicBool,
    round_trips: AtomicUsize,
}

pub(crate) struct Relay {
    address: SocketAddr,
    state: Arc<State>,
    writes: mpsc::UnboundedReceiver<Write>,
}

impl Relay {
    pub(crate) async fn new(server: &Server) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (sender, writes) = mpsc::unbounded_channel();
        let relay = Self {
            address: listener.local_addr().unwrap(),
            state: Arc::default(),
            writes,
        };
        let (socket, state) = (server.socket(), relay.state.clone());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if let Ok(server) = UnixStream::connect(&socket).await {
                    tokio::spawn(forward(client, server, state.clone(), sender.clone()));
                }
            }
        });
        relay
    }

    pub(crate) fn url(&self) -> String {
        format!(
            "postgres://nacp:secret@{}/nacp?sslmode=disable",
            self.address
        )
    }

    /// A connection that is used while the relay is frozen stays open and silent for good.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        self.state.is_frozen.store(is_frozen, SeqCst);
    }

    pub(crate) fn round_trips(&self) -> usize {
        self.state.round_trips.load(SeqCst)
    }

    pub(crate) async fn intercept(&mut self) -> Write {
        self.writes.recv().await.unwrap()
    }
}

async fn forward(
    mut client: TcpStream,
    mut server: UnixStream,
    state: Arc<State>,
    writes: mpsc::UnboundedSender<Write>,
) -> io::Result<()> {
    loop {
        let (mut request, mut response) = (Vec::with_capacity(8192), Vec::with_capacity(8192));
        let len = tokio::select! {
            len = client.read_buf(&mut request) => len?,
            len = server.read_buf(&mut response) => len?,
        };
        if state.is_frozen.load(SeqCst) {
            return std::future::pending().await;
        }
        if len == 0 {
            return Ok(());
        }
        if String::from_utf8_lossy(&request).contains(MARK) {
            return writes
                .send(Write {
                    client,
                    server,
                    request,
                })
                .map_err(io::Error::other);
        }
        state
            .round_trips
            .fetch_add(response.ends_with(READY).into(), SeqCst);
        server.write_all(&request).await?;
        client.write_all(&response).await?;
    }
}

/// A write that has not reached the server. Dropping it closes the connection on both sides.
pub(crate) struct Write {
    client: TcpStream,
    server: UnixStream,
    request: Vec<u8>,
}

impl Write {
    /// Lets the server commit, and returns its reply without passing it on.
    pub(crate) async fn commit(&mut self) -> Vec<u8> {
        self.server.write_all(&self.request).await.unwrap();
        self.read_until(READY).await
    }

    pub(crate) async fn pass(mut self) {
        let reply = self.commit().await;
        self.client.write_all(&reply).await.unwrap();
    }

    /// Lets the server execute the write, and leaves its transaction open.
    pub(crate) async fn stall(&mut self) {
        let request = [self.request.strip_suffix(SYNC).unwrap(), FLUSH].concat();
        self.server.write_all(&request).await.unwrap();
        self.read_until(b"SELECT 1\0").await;
    }

    async fn read_until(&mut self, end: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        while !reply.ends_with(end) {
            assert_ne!(self.server.read_buf(&mut reply).await.unwrap(), 0);
        }
        reply
    }
}
