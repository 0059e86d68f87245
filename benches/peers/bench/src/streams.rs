//! The workloads that only streams have.

use std::time::Instant;

use anyhow::{Result, bail};

use crate::{
    cells::Workload,
    measure::{peak_rss_kib, quantile, rss_kib},
    peers::{
        Kind, Peer, payload,
        streaming::{CHUNK, SMALL, StreamPeer},
    },
    workload::{Sample, Setup, per_second},
};

type Metrics = Vec<(&'static str, f64)>;

pub async fn run<P: StreamPeer>(workload: Workload, setup: Setup) -> Result<Sample> {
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
