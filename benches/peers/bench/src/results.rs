//! Calls and streams that return structs, in the setup that users deploy. nacp's service is that of [`device`](crate::device).

pub mod grpc;
pub mod tarpc;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::{
    cells::PeerId,
    device::{self, Metrics, Site},
    peers::streaming::WINDOW,
    workload::per_second,
};

/// Each metric, with the length of its results and the number of its callers.
const ROWS: [(&str, u32, u32); 4] = [
    ("sequential_s", 1, 1),
    ("one_s", 1, 64),
    ("some_s", 50, 64),
    ("many_s", 2_000, 64),
];
const STREAMED_ROWS: f64 = 3e6;
const DURATION: Duration = Duration::from_secs(2);
/// The same as tarpc's default deadline.
const TIMEOUT: Duration = Duration::from_secs(10);

/// `message Row { uint64 id = 1; string name = 2; double price = 3; }`.
#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
pub struct Row {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(double, tag = "3")]
    price: f64,
}

pub fn row(id: u32) -> Row {
    Row {
        id: id.into(),
        name: "a plain name".into(),
        price: 19.99,
    }
}

/// Every peer's handler. It suspends once, as one does that waits for a database.
pub async fn rows(count: u32) -> Vec<Row> {
    tokio::task::yield_now().await;
    (0..count).map(row).collect()
}

/// A client whose clones share one connection.
trait Lister: Clone + Send + 'static {
    fn rows(&mut self, count: u32) -> impl Future<Output = Result<Vec<Row>>> + Send;
}

impl Lister for device::nacp::TelemetryClient {
    async fn rows(&mut self, count: u32) -> Result<Vec<Row>> {
        Ok(self.list(count).timeout(TIMEOUT).await?)
    }
}

/// Returns how many rows of a stream have arrived.
async fn export(client: &device::nacp::TelemetryClient, count: u32) -> Result<u32> {
    let (mut stream, mut received) = (client.export(count), 0);
    while stream.recv().await?.is_some() {
        received += 1;
    }
    Ok(received)
}

pub async fn run(site: &Site, peer: PeerId, scale: f64) -> Result<Metrics> {
    let duration = DURATION.mul_f64(scale);
    let (mut metrics, streamed) = match peer {
        PeerId::Tarpc => return rates(tarpc::connect(site).await?, duration).await,
        PeerId::GrpcUnary => {
            let calls = rates(grpc::connect(site, None).await?, duration).await?;
            let client = grpc::connect(site, Some(WINDOW)).await?;
            let export = |count| grpc::export(client.clone(), count);
            (calls, stream_rate(export, scale).await?)
        }
        _ => {
            let (_app, client) = device::nacp::connect(site).await?;
            let calls = rates(client.clone(), duration).await?;
            let export = |count| export(&client, count);
            (calls, stream_rate(export, scale).await?)
        }
    };
    metrics.push(("streamed_s", streamed));
    Ok(metrics)
}

async fn stream_rate<F: Future<Output = Result<u32>>>(
    export: impl Fn(u32) -> F,
    scale: f64,
) -> Result<f64> {
    let count = (STREAMED_ROWS * scale) as u32;
    export(count / 10).await?;
    let start = Instant::now();
    ensure!(export(count).await? == count, "rows are missing");
    Ok(per_second(count.into(), start.elapsed()))
}

async fn rates(client: impl Lister, duration: Duration) -> Result<Metrics> {
    let mut metrics = Vec::new();
    for (name, len, callers) in ROWS {
        rate(client.clone(), len, callers, duration / 10).await?;
        metrics.push((name, rate(client.clone(), len, callers, duration).await?));
    }
    Ok(metrics)
}

async fn rate(client: impl Lister, len: u32, callers: u32, duration: Duration) -> Result<f64> {
    let start = Instant::now();
    let tasks = (0..callers).map(|_| {
        let mut client = client.clone();
        async move {
            let mut calls = 0;
            while start.elapsed() < duration {
                let rows = client.rows(len).await?;
                ensure!(rows.len() == len as usize, "rows are missing");
                calls += 1;
            }
            Ok(calls)
        }
    });
    let calls = JoinSet::from_iter(tasks).join_all().await;
    let calls = calls.into_iter().sum::<Result<u64>>()?;
    Ok(per_second(calls, start.elapsed()))
}
