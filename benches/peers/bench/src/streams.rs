//! The workloads that only streams have.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use tokio::time::sleep;

use crate::{
    cells::Workload,
    distance,
    measure::{peak_rss_kib, quantile, rss_kib},
    peers::{Kind, Peer, payload},
    tally::TALLY,
    workload::{Sample, Setup, per_second},
};

/// nacp's default, which tonic gets too.
pub const WINDOW: u32 = 8 << 20;
pub const SMALL: usize = 64;
pub const CHUNK: usize = 256 << 10;
pub const DOWNLOAD_CHUNK: usize = 64 << 10;

/// A peer whose `publish` is an upload, which returns when the server has read it.
pub trait StreamPeer: Peer {
    /// Opens another echoing stream on the same connection.
    fn sibling(&self) -> impl Future<Output = Result<Self>> + Send;

    /// Has the server stream `count` items of `len` bytes.
    fn download(
        &mut self,
        count: usize,
        len: usize,
    ) -> impl Future<Output = Result<BoxStream<'static, Result<Bytes>>>> + Send;

    /// Makes a plain call on the same connection.
    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>>;
}

/// What a server does with each item of an upload.
pub async fn consume(item: &[u8]) {
    TALLY.add(1);
    if item.first() == Some(&(Kind::SlowlyRead as u8)) && TALLY.read().count.is_multiple_of(4) {
        sleep(Duration::from_micros(1)).await;
    }
}

type Metrics = Vec<(&'static str, f64)>;

pub async fn run<P: StreamPeer>(workload: Workload, setup: Setup) -> Result<Sample> {
    if matches!(workload, Workload::S2 | Workload::S6 | Workload::S7) {
        return distance::run::<P>(workload, setup).await;
    }
    let mut client = P::connect(setup.server.addr).await?;
    client.request(&payload(Kind::Request, SMALL)).await?;
    let metrics = match workload {
        Workload::S1 => vec![(
            "s1_mb_s",
            upload(&mut client, Kind::Notification, setup.scaled(4096)).await?,
        )],
        Workload::S3 => slow_reader(&setup, client).await?,
        Workload::S4 => idle(&setup, client).await?,
        Workload::S5 => calls_beside(&setup, client).await?,
        other => bail!("{} has no streams", other.name()),
    };
    Ok(metrics.into_iter().map(|(k, v)| (k.into(), v)).collect())
}

/// Returns the rate in MB/s, from opening the stream to the response.
pub async fn upload(client: &mut impl Peer, kind: Kind, chunks: u64) -> Result<f64> {
    let start = Instant::now();
    client.publish(chunks, &payload(kind, CHUNK)).await?;
    Ok(per_second(chunks * CHUNK as u64, start.elapsed()) / 1e6)
}

async fn slow_reader(setup: &Setup, mut client: impl StreamPeer) -> Result<Metrics> {
    let rate = upload(&mut client, Kind::SlowlyRead, setup.scaled(40_960)).await?;
    Ok(vec![
        ("s3_mb_s", rate),
        (
            "s3_client_mib",
            peak_rss_kib(std::process::id())? as f64 / 1024.0,
        ),
        (
            "s3_server_mib",
            peak_rss_kib(setup.server.pid())? as f64 / 1024.0,
        ),
    ])
}

async fn idle(setup: &Setup, client: impl StreamPeer) -> Result<Metrics> {
    let resident = || anyhow::Ok([rss_kib(std::process::id())?, rss_kib(setup.server.pid())?]);
    let (count, before, mut open) = (setup.scaled(10_000), resident()?, Vec::new());
    for _ in 0..count {
        let mut stream = client.sibling().await?;
        stream.request(&payload(Kind::Request, SMALL)).await?;
        open.push(stream);
    }
    let after = resident()?;
    let each = |side: usize| after[side].saturating_sub(before[side]) as f64 / count as f64;
    Ok(vec![("s4_client_kib", each(0)), ("s4_server_kib", each(1))])
}

async fn calls_beside(setup: &Setup, client: impl StreamPeer) -> Result<Metrics> {
    let mut uploader = client.sibling().await?;
    let chunks = setup.scaled(8192);
    let uploading =
        tokio::spawn(async move { upload(&mut uploader, Kind::Notification, chunks).await });
    let (small, mut latencies) = (payload(Kind::Request, SMALL), Vec::new());
    while latencies.is_empty() || !uploading.is_finished() {
        let sent = Instant::now();
        client.call(&small).await?;
        latencies.push(sent.elapsed().as_micros() as u64);
    }
    latencies.sort_unstable();
    Ok(vec![
        ("s5_p99_us", quantile(&latencies, 0.99) as f64),
        ("s5_mb_s", uploading.await??),
    ])
}
