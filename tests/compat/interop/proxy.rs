//! A TCP proxy that disconnects at the moment when data is in transit.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Direction {
    ToListener,
    ToDialer,
}

struct Fault {
    direction: Direction,
    /// The bytes that may still pass, in both directions together.
    allowance: usize,
}

impl Fault {
    /// Counts the bytes of a read, and returns whether they are the ones to lose.
    fn strikes(&mut self, direction: Direction, len: usize) -> bool {
        self.allowance = self.allowance.saturating_sub(len);
        self.allowance == 0 && self.direction == direction
    }
}

type PendingFault = watch::Sender<Option<Fault>>;

pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    fault: PendingFault,
}

impl Proxy {
    pub(crate) async fn to(target: String) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, fault) = (listener.local_addr()?, PendingFault::default());
        let pending = fault.clone();
        tokio::spawn(async move {
            while let Ok((dialer, _)) = listener.accept().await {
                tokio::spawn(relay(dialer, target.clone(), pending.clone()));
            }
        });
        Ok(Self { address, fault })
    }

    /// Passes so many bytes in either direction, then discards the next ones in this direction and closes the connection.
    pub(crate) fn lose_after(&self, allowance: usize, direction: Direction) {
        self.fault.send_replace(Some(Fault {
            direction,
            allowance,
        }));
    }

    pub(crate) fn is_fault_pending(&self) -> bool {
        self.fault.borrow().is_some()
    }
}

async fn relay(mut dialer: TcpStream, target: String, fault: PendingFault) -> io::Result<()> {
    let mut listener = TcpStream::connect(target).await?;
    dialer.set_nodelay(true)?;
    listener.set_nodelay(true)?;
    let (from_dialer, to_dialer) = dialer.split();
    let (from_listener, to_listener) = listener.split();
    tokio::select! {
        end = copy(from_dialer, to_listener, Direction::ToListener, &fault) => end,
        end = copy(from_listener, to_dialer, Direction::ToDialer, &fault) => end,
    }
}

async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    direction: Direction,
    fault: &PendingFault,
) -> io::Result<()> {
    let mut buffer = [0; 8192];
    loop {
        let len = from.read(&mut buffer).await?;
        if len == 0
            || fault
                .send_if_modified(|fault| fault.take_if(|it| it.strikes(direction, len)).is_some())
        {
            return Ok(());
        }
        to.write_all(&buffer[..len]).await?;
    }
}
