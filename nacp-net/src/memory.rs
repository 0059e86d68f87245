mod line;

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use async_trait::async_trait;
use nacp_transport_tcp::Options;
use tokio::sync::mpsc;

use self::line::{Line, LineEnd, line};
use crate::{Channel, Listener, Stages, Target, Transport, TransportError};

/// Connections inside one process, for tests: no sockets, so the clock of the runtime can be paused.
///
/// An address is any text. Clones share one set of listeners; nodes that are to meet get clones.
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
    pub(crate) options: Options,
    pub(crate) capacity: Option<usize>,
}

#[derive(Debug, Default)]
struct Network {
    listeners: HashMap<String, mpsc::Sender<LineEnd>>,
    lines: Vec<Weak<Line>>,
}

/// Bytes in flight in each direction, about what a socket's buffers hold.
const CAPACITY: usize = 64 << 10;

/// Connections that wait to be accepted.
const BACKLOG: usize = 128;

impl MemoryTransport {
    /// A network of its own.
    pub fn new() -> Self {
        Self::default()
    }

    /// Breaks every connection there is, as a cut cable does that both ends notice. Bytes on their
    /// way are lost. Connections made later work.
    pub fn cut(&self) {
        let lines = std::mem::take(&mut self.lock().lines);
        lines
            .iter()
            .filter_map(Weak::upgrade)
            .for_each(|line| line.cut());
    }

    fn lock(&self) -> MutexGuard<'_, Network> {
        self.network.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn channel(stream: LineEnd, options: &Options) -> Channel {
    let mut channel = Channel::from_io(stream, options).remote("memory").private();
    channel.is_trusted = true;
    channel
}

#[async_trait]
impl Transport for MemoryTransport {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        let address = target.address();
        let listener = self.lock().listeners.get(address).cloned();
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let listener = listener.ok_or_else(refused)?;
        let (ours, theirs, line) = line(self.capacity.unwrap_or(CAPACITY));
        {
            let mut network = self.lock();
            network.lines.retain(|line| line.strong_count() > 0);
            network.lines.push(line);
        }
        listener.send(theirs).await.map_err(|_| refused())?;
        Ok(channel(ours, &self.options))
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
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
    accepted: mpsc::Receiver<LineEnd>,
}

#[async_trait]
impl Listener for MemoryListener {
    async fn accept(&mut self) -> Option<Channel> {
        let stream = self.accepted.recv().await?;
        Some(channel(stream, &self.transport.options))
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
