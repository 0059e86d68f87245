//! A server's heap for each idle stream and watch.
//!
//! `benches/peers` measures the same as resident memory.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use nacp::connection::MemoryTransport;
use nacp::service::{Client, Watch};
use nacp::stream::{Receiver, Sender, StreamError, watched};
use nacp::{HandlerError, JobContext, NApp};
use nacp_test_support::alarm::check_record;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// Tables that double are then as full as with 10,000.
const COUNT: i64 = 625;
/// The average of glibc's header and padding.
const ALLOCATION_OVERHEAD: i64 = 12;
const VALUE: Bytes = Bytes::from_static(&[7; 100]);

#[test]
#[ignore = "slow"]
fn an_idle_stream_takes_its_recorded_memory() {
    let server = Server::start();
    let app = server.connect(0);
    let bytes = server.bytes_each((0..COUNT).map(|_| {
        let app = app.clone();
        async move {
            let opening = app.run("server", "echo", &()).open::<Bytes, Bytes>();
            let (mut input, mut output, job) = opening.await.unwrap();
            input.send(VALUE).await.unwrap();
            assert_eq!(output.recv().await.unwrap(), Some(VALUE));
            (input, output, job)
        }
    }));
    check_record("bytes per stream", bytes, 3872);
}

#[test]
#[ignore = "slow"]
fn an_idle_watch_on_a_shared_connection_takes_its_recorded_memory() {
    let server = Server::start();
    let app = server.connect(0);
    let bytes = server.bytes_each((0..COUNT).map(|_| open_watch(app.clone())));
    check_record("bytes per watch", bytes, 4023);
}

/// This includes the link's state for streams, and the growth of the in-memory pipe.
#[test]
#[ignore = "slow"]
fn an_idle_watch_on_its_own_connection_takes_its_recorded_memory() {
    let server = Server::start();
    let apps = Vec::from_iter((0..COUNT).map(|number| server.connect(number)));
    let bytes = server.bytes_each(apps.iter().cloned().map(open_watch));
    check_record("bytes per watch and connection", bytes, 4618);
}

async fn open_watch(app: NApp) -> Watch<Bytes, HandlerError> {
    let mut watch = Client::new(&app, "server").watch::<Bytes, _>("value", &());
    assert_eq!(watch.recv().await.unwrap(), VALUE);
    watch
}

/// A server and its clients take turns on one thread, in virtual time, so that the server's allocations can be counted apart.
struct Server {
    _app: NApp,
    value: watch::Sender<Bytes>,
    transport: MemoryTransport,
    runtime: Runtime,
    clients: Runtime,
}

impl Server {
    fn start() -> Self {
        let paused = || {
            Builder::new_current_thread()
                .enable_time()
                .start_paused(true)
                .build()
                .unwrap()
        };
        let (runtime, transport) = (paused(), MemoryTransport::new());
        let subscribe = async |value: watch::Sender<Bytes>, _: JobContext, (): ()| {
            Ok::<_, HandlerError>(value.subscribe())
        };
        let value = watch::Sender::new(VALUE);
        let builder = NApp::builder("server")
            .transport(transport.clone())
            .ability("ping", async |(): ()| Ok::<_, HandlerError>(()))
            .job("echo", echo)
            .job("value", watched((value.clone(), subscribe)))
            .listen("server");
        Self {
            _app: runtime.block_on(builder.start()).unwrap(),
            value,
            transport,
            runtime,
            clients: paused(),
        }
    }

    /// Returns a client that has made one call, so that its connection has its buffers.
    fn connect(&self, number: i64) -> NApp {
        let builder = NApp::builder(format!("client-{number}")).transport(self.transport.clone());
        let connecting = async {
            let app = builder.start().await.unwrap();
            app.connect("server@server").await.unwrap();
            app.request::<()>("server", "ping", &()).await.unwrap();
            app
        };
        self.run(connecting).0
    }

    /// Returns the server's average growth for futures that run one after another, while their outputs are kept.
    fn bytes_each<F>(&self, futures: impl Iterator<Item = F>) -> usize
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.settle();
        let (_kept, growth): (Vec<_>, Vec<_>) = futures.map(|future| self.run(future)).unzip();
        let opened = growth.iter().sum::<i64>() + self.settle();
        // A change puts a message in flight for all watches at once, and tables keep that size.
        self.value.send_replace(Bytes::from_static(&[8; 100]));
        usize::try_from((opened + self.settle()) / COUNT).unwrap()
    }

    /// Runs a client's future, and returns its output with the server's growth.
    fn run<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> (T, i64) {
        let (task, mut growth) = (self.clients.spawn(future), 0);
        for _ in 0..1000 {
            growth += self.step();
            if task.is_finished() {
                break;
            }
        }
        (
            task.now_or_never().expect("the client is stuck").unwrap(),
            growth,
        )
    }

    /// Lets the delayed ACKs arrive, and returns the server's growth.
    fn settle(&self) -> i64 {
        (0..1000).map(|_| self.step()).sum()
    }

    /// Advances both sides by a millisecond, and returns the server's growth.
    fn step(&self) -> i64 {
        let tick = async || tokio::time::sleep(Duration::from_millis(1)).await;
        self.clients.block_on(tick());
        let growth = allocation_counter::measure(|| self.runtime.block_on(tick()));
        growth.bytes_current + growth.count_current * ALLOCATION_OVERHEAD
    }
}

async fn echo(
    _: JobContext,
    (): (),
    mut input: Receiver<Bytes>,
    mut output: Sender<Bytes>,
) -> Result<(), StreamError> {
    while let Some(item) = input.recv().await? {
        output.send(item).await?;
    }
    Ok(())
}
