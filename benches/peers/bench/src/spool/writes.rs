//! What it costs to make records durable: in time, and in bytes written to the device.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use tokio::time::sleep;

use super::{Metrics, Outbox};
use crate::{
    cells::Workload,
    disk::written_bytes,
    workload::{per_second, scaled},
};

const BATCH: u64 = 64;
/// SQLite's log grows to 1,000 pages and is then overwritten, which makes its syncs cheaper. The warm-up gets it there.
const WARM_UP_BATCHES: u64 = 1_100;
const TIMED_BATCHES: u64 = 3_000;
/// A sensor's pace, at which a removal that is deferred for a while has few others to share a write with.
const PAUSE: Duration = Duration::from_millis(100);

pub async fn run<O: Outbox>(workload: Workload, scale: f64) -> Result<Metrics> {
    let bytes = |batches, size, pause| bytes_each::<O>(scaled(batches, scale), size, pause);
    Ok(match workload {
        Workload::D1 => vec![("records_s", rate::<O>(1, scale).await?)],
        Workload::D2 => vec![("records_s", rate::<O>(BATCH, scale).await?)],
        Workload::D5 => vec![
            ("single_bytes", bytes(2_000, 1, None).await?),
            ("paced_bytes", bytes(50, 1, Some(PAUSE)).await?),
            ("batch_bytes", bytes(2_000, BATCH, None).await?),
        ],
        other => bail!("{} needs a receiver", other.name()),
    })
}

async fn rate<O: Outbox>(size: u64, scale: f64) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    let mut outbox = O::create(folder.path()).await?;
    outbox.send(scaled(WARM_UP_BATCHES, scale), size).await?;
    let (batches, start) = (scaled(TIMED_BATCHES, scale), Instant::now());
    outbox.send(batches, size).await?;
    let took = start.elapsed();
    outbox.close().await?;
    Ok(per_second(batches * size, took))
}

/// Returns the bytes written for each record, when a batch is removed before the next is sent.
async fn bytes_each<O: Outbox>(batches: u64, size: u64, pause: Option<Duration>) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    let mut outbox = O::create(folder.path()).await?;
    outbox.connect().await?;
    let before = written_bytes(folder.path())?;
    for _ in 0..batches {
        outbox.send(1, size).await?;
        outbox.empty().await?;
        if let Some(pause) = pause {
            sleep(pause).await;
        }
    }
    outbox.close().await?;
    Ok((written_bytes(folder.path())? - before) as f64 / (batches * size) as f64)
}
