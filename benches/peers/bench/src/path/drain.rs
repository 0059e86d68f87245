//! Live calls beside a backlog that drains over a slow link.

use std::{net::SocketAddr, time::Instant};

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use futures::future::BoxFuture;
use tempfile::TempDir;

use super::{Metrics, calls::Calls, relay::Shape};
use crate::{
    cells::PeerId,
    peers::{Kind, mqtt, nacp::typed_call, payload, streaming::SMALL},
    sockets::Socket,
    spool::nacp::{FILLING_SENDERS, Sender},
    workload::{per_second, scaled},
};

/// One starts in each round trip of the empty path.
const CALLS: u64 = 200;
/// mosquitto's default for what it sends, `max_inflight_messages`.
const NARROW_WINDOW: u16 = 20;
/// The payload of a record, and the names of its metrics.
const SIZES: [(usize, [&str; 4]); 2] = [
    (
        2_000,
        ["large_bytes_s", "large_p50", "large_p99", "large_tcp_bytes"],
    ),
    (
        100,
        ["small_bytes_s", "small_p50", "small_p99", "small_tcp_bytes"],
    ),
];

/// A client that sends records as fast as it will.
trait Backlog: Sized {
    /// Connects, with at least `count` records to send.
    async fn start(addr: SocketAddr, record: Bytes, count: u64) -> Result<Self>;

    /// Makes a call on the same connection.
    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>>;

    /// Returns how many records the other end has confirmed.
    fn confirmed(&self) -> u64;

    /// Returns when no record is left on the path.
    async fn stop(self) -> Result<()>;
}

pub async fn run(peer: PeerId, addr: SocketAddr, shape: Shape, scale: f64) -> Result<Metrics> {
    let calls = scaled(CALLS, scale) as u32;
    match peer {
        PeerId::NacpSpool => measure::<Spooled>(addr, shape, calls).await,
        PeerId::Mqtt => measure::<Published<{ mqtt::IN_FLIGHT }>>(addr, shape, calls).await,
        PeerId::MqttNarrow => measure::<Published<NARROW_WINDOW>>(addr, shape, calls).await,
        _ => bail!("{} has no backlog", peer.name()),
    }
}

async fn measure<B: Backlog>(addr: SocketAddr, shape: Shape, calls: u32) -> Result<Metrics> {
    let (small, mut metrics) = (payload(Kind::Request, SMALL), Vec::new());
    // The link cannot carry this much before the last call starts.
    let bytes = (shape.round_trip * calls).as_secs_f64() * shape.bits_per_second / 8.0;
    for (size, names) in SIZES {
        let (record, count) = (
            payload(Kind::Notification, size),
            bytes as u64 / size as u64,
        );
        let (backlog, socket) = Socket::opened_by(B::start(addr, record, count)).await?;
        let start = Instant::now();
        let calls = Calls::start(calls, shape.round_trip, || backlog.call(&small)).await;
        let (records, took, traffic) = (backlog.confirmed(), start.elapsed(), socket.traffic()?);
        ensure!(records < count, "the backlog ran out");
        let latencies = calls.finish().await?;
        backlog.stop().await?;
        let round_trips = |q| latencies.quantile(0, q).div_duration_f64(shape.round_trip);
        metrics.extend(names.into_iter().zip([
            per_second(records * size as u64, took),
            round_trips(0.5),
            round_trips(0.99),
            traffic.bytes as f64 / records.max(1) as f64,
        ]));
    }
    Ok(metrics)
}

/// A spool that was filled offline.
struct Spooled {
    sender: Sender,
    count: u64,
    _folder: TempDir,
}

impl Backlog for Spooled {
    async fn start(addr: SocketAddr, record: Bytes, count: u64) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let sender = Sender::open(folder.path()).await?;
        sender.fill_with(&record, count, FILLING_SENDERS).await?;
        sender.app.connect(addr).await?;
        Ok(Spooled {
            sender,
            count,
            _folder: folder,
        })
    }

    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>> {
        typed_call(&self.sender.app, payload)
    }

    fn confirmed(&self) -> u64 {
        self.count - self.sender.spool.status().records
    }

    async fn stop(self) -> Result<()> {
        self.sender.spool.close().await?;
        self.sender.app.terminate().await;
        Ok(())
    }
}

struct Published<const WINDOW: u16>(mqtt::backlog::Backlog);

impl<const WINDOW: u16> Backlog for Published<WINDOW> {
    async fn start(addr: SocketAddr, record: Bytes, _: u64) -> Result<Self> {
        Ok(Self(
            mqtt::backlog::Backlog::start(addr, WINDOW, record).await?,
        ))
    }

    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>> {
        self.0.call(payload)
    }

    fn confirmed(&self) -> u64 {
        self.0.confirmed()
    }

    async fn stop(self) -> Result<()> {
        self.0.stop().await
    }
}
