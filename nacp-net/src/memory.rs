mod pipe;

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use async_trait::async_trait;
use nacp_transport_tcp::Options;
use tokio::sync::mpsc;

use self::pipe::{Pipe, PipeEnd, pipe};
use crate::channel::Channel;
use crate::error::TransportError;
use crate::stages::Stages;
use crate::target::Target;
use crate::transport::{Listener, Transport};

/// An in-process transport for tests. It uses no sockets, so it works with tokio's paused clock.
///
/// Any string is an address. Clones share their listeners, so give a clone to each app.
///
/// ```
/// use nacp_net::{MemoryTransport, Stages, Target, Transport};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), nacp_net::TransportError> {
/// let network = MemoryTransport::new();
/// let mut listener = network.listen("here").await?;
/// let _client = network.dial(&Target::at("here"), &Stages::default()).await?;
/// assert!(listener.accept().await.is_some());
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct MemoryTransport {
    network: Arc<Mutex<Network>>,
}

#[derive(Debug, Default)]
struct Network {
    listeners: HashMap<String, mpsc::Sender<PipeEnd>>,
    pipes: Vec<Weak<Pipe>>,
}

/// Bytes in flight in each direction, about what a socket's buffers hold.
const CAPACITY: usize = 64 << 10;

/// Connections that wait to be accepted.
const BACKLOG: usize = 128;

impl MemoryTransport {
    /// Creates an isolated network.
    pub fn new() -> Self {
        Self::default()
    }

    /// Resets every open connection and discards the bytes in flight. New connections are not affected.
    pub fn cut(&self) {
        let pipes = std::mem::take(&mut self.lock().pipes);
        pipes
            .iter()
            .filter_map(Weak::upgrade)
            .for_each(|pipe| pipe.reset());
    }

    fn lock(&self) -> MutexGuard<'_, Network> {
        self.network.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn channel(stream: PipeEnd) -> Channel {
    let channel = Channel::from_io(stream, &Options::default());
    let mut channel = channel.remote("memory").private();
    channel.is_local = true;
    channel
}

#[async_trait]
impl Transport for MemoryTransport {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        tokio::task::coop::consume_budget().await;
        let address = target.address();
        let listener = self.lock().listeners.get(address).cloned();
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let listener = listener.ok_or_else(refused)?;
        let (ours, theirs, pipe) = pipe(CAPACITY);
        {
            let mut network = self.lock();
            network.pipes.retain(|pipe| pipe.strong_count() > 0);
            network.pipes.push(pipe);
        }
        listener.send(theirs).await.map_err(|_| refused())?;
        Ok(channel(ours))
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        tokio::task::coop::consume_budget().await;
        let (sender, accepted) = mpsc::channel(BACKLOG);
        let mut network = self.lock();
        let listeners = &mut network.listeners;
        if listeners
            .get(address)
            .is_some_and(|known| !known.is_closed())
        {
            return Err(io::Error::from(io::ErrorKind::AddrInUse).into());
        }
        listeners.insert(address.to_owned(), sender);
        drop(network);
        Ok(Box::new(MemoryListener {
            transport: self.clone(),
            address: address.to_owned(),
            accepted,
        }))
    }
}

#[derive(Debug)]
struct MemoryListener {
    transport: MemoryTransport,
    address: String,
    accepted: mpsc::Receiver<PipeEnd>,
}

#[async_trait]
impl Listener for MemoryListener {
    async fn accept(&mut self) -> Option<Channel> {
        let stream = self.accepted.recv().await?;
        Some(channel(stream))
    }

    fn local_address(&self) -> String {
        self.address.clone()
    }
}

impl Drop for MemoryListener {
    fn drop(&mut self) {
        self.accepted.close();
        let listeners = &mut self.transport.lock().listeners;
        if listeners
            .get(&self.address)
            .is_some_and(mpsc::Sender::is_closed)
        {
            listeners.remove(&self.address);
        }
    }
}
