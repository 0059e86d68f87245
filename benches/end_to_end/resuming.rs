//! A download of small tokens, read plainly and through `resume`: its rate on loopback, and how long a new link takes to catch up over a
//! distance.

use std::net::SocketAddr;
use std::time::Duration;

use criterion::{Criterion, Throughput};
use futures_util::StreamExt as _;
use nacp::service::{Client, resume};
use nacp::stream::Sender;
use nacp::{HandlerError, JobContext, NApp};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::{measure, runtime};

const ROUND_TRIP: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
struct Token {
    cursor: u64,
    text: String,
}

async fn answer(
    _: JobContext,
    (after, last): (u64, u64),
    mut tokens: Sender<Token>,
) -> Result<(), HandlerError> {
    for cursor in after + 1..=last {
        let text = "token ".to_owned();
        tokens.send(Token { cursor, text }).await?;
    }
    Ok(())
}

/// Connects a new app, and returns the time that its download takes.
async fn download(server: SocketAddr, count: u64, is_resumed: bool) -> Duration {
    let app = NApp::builder("client/*").start().await.unwrap();
    let client = Client::new(&app, app.connect(server).await.unwrap());
    let open = |last: Option<Token>| {
        let after = last.map_or(0, |it| it.cursor);
        client.download::<Token, HandlerError>("answer", &(after, count))
    };
    let cursor = async |_, token: Result<Token, _>| token.unwrap().cursor;
    let start = Instant::now();
    let last = match is_resumed {
        true => resume(open).fold(0, cursor).await,
        false => open(None).fold(0, cursor).await,
    };
    let took = start.elapsed();
    assert_eq!(last, count);
    app.terminate().await;
    took
}

/// Returns the address of a proxy that adds the round trip.
async fn distant(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let sockets = [near, TcpStream::connect(server).await.unwrap()];
            let [near, far] = sockets.map(|it| {
                it.set_nodelay(true).unwrap();
                it.into_split()
            });
            tokio::spawn(delay(near.0, far.1));
            tokio::spawn(delay(far.0, near.1));
        }
    });
    address
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut delayed) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((due, bytes)) = delayed.recv().await {
            sleep_until(due).await;
            _ = to.write_all(&bytes).await;
        }
    });
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        _ = sender.send((Instant::now() + ROUND_TRIP / 2, buffer[..length].to_vec()));
    }
}

pub(crate) fn downloads(criterion: &mut Criterion) {
    let (near, far) = (runtime(), runtime());
    let server = NApp::builder("server").job("answer", answer).resumable();
    let server = far.block_on(server.listen("127.0.0.1:0").start()).unwrap();
    let loopback = server.listen_addrs()[0];
    let routes = [
        ("loopback", loopback, 200_000),
        ("100_ms", far.block_on(distant(loopback)), 10_000),
    ];
    let mut group = criterion.benchmark_group("tokens");
    for (route, address, count) in routes {
        group.throughput(Throughput::Elements(count));
        for (name, is_resumed) in [("plain", false), ("resumed", true)] {
            group.bench_function(format!("{route}/{name}"), |bencher| {
                bencher.iter_custom(|rounds| {
                    let times = (0..rounds).map(|_| download(address, count, is_resumed));
                    times.map(|it| measure(&near, it)).sum()
                });
            });
        }
    }
    group.finish();
}
