//! The workloads of streams through a proxy that delays them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::TryStreamExt;

use crate::{
    cells::Workload,
    peers::{
        Kind, bare_stream, payload,
        streaming::{CHUNK, DOWNLOAD_CHUNK, SMALL, StreamPeer},
    },
    proxy::delayed,
    streams::upload,
    workload::{Sample, Setup, per_second, sample_of},
};

const ROWS: usize = 200;
const UPLOAD_CHUNKS: u64 = 1024;

fn round_trip(workload: Workload) -> Duration {
    Duration::from_millis(if workload == Workload::S2 { 20 } else { 100 })
}

pub async fn run<P: StreamPeer>(workload: Workload, setup: Setup) -> Result<Sample> {
    let round_trip = round_trip(workload);
    let mut client = P::connect(delayed(setup.server.addr, round_trip)?).await?;
    client.request(&payload(Kind::Request, SMALL)).await?;
    let round_trips = |took: Duration| took.div_duration_f64(round_trip);
    let metrics = if workload == Workload::S7 {
        let first = download(&mut client, 256, DOWNLOAD_CHUNK).await?;
        let second = download(&mut client, 16, DOWNLOAD_CHUNK).await?;
        [
            ("first_round_trips", round_trips(first)),
            ("round_trips", round_trips(second)),
        ]
    } else {
        let rows = download(&mut client, ROWS, SMALL).await?;
        let rate = upload(&mut client, Kind::Notification, setup.scaled(UPLOAD_CHUNKS)).await?;
        [("round_trips", round_trips(rows)), ("mb_s", rate)]
    };
    Ok(sample_of(workload, metrics))
}

/// Measures what the proxy and the window allow an upload.
pub async fn ceiling(workload: Workload, setup: Setup) -> Result<Sample> {
    let proxy = delayed(setup.server.addr, round_trip(workload))?;
    let mut upload = bare_stream::Upload::open(proxy).await?;
    let (chunks, start) = (setup.scaled(UPLOAD_CHUNKS), Instant::now());
    upload.send(chunks).await?;
    let rate = per_second(chunks * CHUNK as u64, start.elapsed()) / 1e6;
    Ok(sample_of(workload, [("mb_s", rate)]))
}

/// Returns the time from opening a stream of `count` items to its end.
async fn download(client: &mut impl StreamPeer, count: usize, len: usize) -> Result<Duration> {
    let (start, mut received) = (Instant::now(), 0);
    let mut items = client.download(count, len).await?;
    while let Some(item) = items.try_next().await? {
        received += item.len();
    }
    let took = start.elapsed();
    ensure!(
        received == count * len,
        "received {received} of {} bytes",
        count * len
    );
    Ok(took)
}
