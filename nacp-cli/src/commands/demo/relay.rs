use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The network between caller and worker. Its address stays the same when the worker restarts on another port.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    listener: Arc<TcpListener>,
    task: JoinSet<()>,
}

impl Relay {
    pub(super) async fn bind() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        Ok(Self {
            address: listener.local_addr()?,
            listener: Arc::new(listener),
            task: JoinSet::new(),
        })
    }

    /// Forwards connections to the worker, including those made since [`cut`](Self::cut).
    pub(super) fn open(&mut self, worker: SocketAddr) {
        let listener = Arc::clone(&self.listener);
        self.task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                connections.spawn(forward(caller, worker));
                while connections.try_join_next().is_some() {}
            }
        });
    }

    /// Closes all connections. New ones hang, as they do in a network outage.
    pub(super) fn cut(&mut self) {
        self.task.abort_all();
    }
}

async fn forward(mut caller: TcpStream, worker: SocketAddr) -> io::Result<()> {
    let mut worker = TcpStream::connect(worker).await?;
    caller.set_nodelay(true)?;
    worker.set_nodelay(true)?;
    copy_bidirectional(&mut caller, &mut worker).await.map(drop)
}
