//! How many writes a call takes. In virtual time, the machine's load cannot make a deferred ACK leave alone.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use nacp_net::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp_test_support::wire::Wire;
use nacp_transport_tcp::Options;
use tokio::io::{AsyncWrite, DuplexStream, WriteHalf, join, split};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep;

use crate::support::{Net, ability};

const SERVER: &str = "server";

/// A transport, a listener or a stream, with the count of all their writes.
#[derive(Debug, Clone, Default)]
struct Counted<T>(T, Arc<AtomicUsize>);

impl<T> Counted<T> {
    fn channel(&self, stream: DuplexStream) -> Channel {
        let (reader, writer) = split(stream);
        let stream = join(reader, Counted(writer, self.1.clone()));
        Channel::from_io(stream, &Options::default()).private()
    }
}

#[async_trait]
impl Transport for Counted<Wire> {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        Ok(self.channel(self.0.connect(target.address())?))
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        Ok(Box::new(Counted(self.0.accept_at(address), self.1.clone())))
    }
}

#[async_trait]
impl Listener for Counted<UnboundedReceiver<DuplexStream>> {
    async fn accept(&mut self) -> Option<Channel> {
        self.0.recv().await.map(|stream| self.channel(stream))
    }

    fn local_address(&self) -> String {
        SERVER.to_owned()
    }
}

impl AsyncWrite for Counted<WriteHalf<DuplexStream>> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.0).poll_write_vectored(cx, slices);
        self.1.fetch_add(written.is_ready().into(), Relaxed);
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Returns the writes of both sides for sequential calls on each connection, until a second after the last.
async fn writes(connections: usize, calls: u32, pause: Duration) -> usize {
    let net = Counted::<Wire>::default();
    let echo = ability("echo", async |_, n| {
        tokio::task::yield_now().await;
        n
    });
    let server = Net(Arc::new(net.clone()), SERVER).server(vec![echo]).await;
    let mut callers = Vec::new();
    for index in 0..connections {
        callers.push(server.client(&format!("caller-{index}")).await);
    }
    let run = async |calls| {
        let each = callers.iter().cloned().map(|caller| {
            tokio::spawn(async move {
                for n in 0..calls {
                    assert_eq!(caller.call("echo", n).await.unwrap(), n);
                    sleep(pause).await;
                }
            })
        });
        join_all(each).await.into_iter().for_each(Result::unwrap);
        sleep(Duration::from_secs(1)).await;
        net.1.swap(0, Relaxed)
    };
    run(3).await;
    run(calls).await
}

#[tokio::test(start_paused = true)]
async fn paced_calls_take_two_writes_each_and_one_last_ack() {
    assert_eq!(writes(1, 300, Duration::from_millis(10)).await, 601);
}

/// The pause stands for the time in which a busy server turns to its other connections.
#[tokio::test(start_paused = true)]
async fn calls_from_many_connections_take_two_writes_each_and_one_last_ack() {
    assert_eq!(writes(100, 30, Duration::from_millis(40)).await, 100 * 61);
}
