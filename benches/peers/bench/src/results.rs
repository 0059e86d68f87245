//! Calls and streams that return structs, in the setup that users deploy. nacp's service is that of [`device`](crate::device).

pub mod grpc;
pub mod orders;
pub mod tarpc;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::{FutureExt as _, Stream, TryStreamExt as _};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::{
    cells::PeerId,
    device::{self, Metrics, Site},
    peers::streaming::WINDOW,
    workload::per_second,
};

#[derive(Clone, Copy)]
enum Shape {
    Rows,
    Orders,
}

/// Each metric, with the shape and length of its results, and the number of its callers.
const CALLS: [(&str, Shape, u32, u32); 5] = [
    ("sequential_s", Shape::Rows, 1, 1),
    ("one_s", Shape::Rows, 1, 64),
    ("some_s", Shape::Rows, 50, 64),
    ("many_s", Shape::Rows, 2_000, 64),
    ("orders_s", Shape::Orders, 50, 64),
];
const STREAMED_ROWS: f64 = 3e6;
const STREAMED_ORDERS: f64 = 1e6;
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
    /// Returns the length of the result.
    fn fetch(&mut self, shape: Shape, count: u32) -> impl Future<Output = Result<usize>> + Send;
}

impl Lister for device::nacp::TelemetryClient {
    async fn fetch(&mut self, shape: Shape, count: u32) -> Result<usize> {
        Ok(match shape {
            Shape::Rows => self.list(count).timeout(TIMEOUT).await?.len(),
            Shape::Orders => self.list_orders(count).timeout(TIMEOUT).await?.len(),
        })
    }
}

/// Returns how many items of a stream have arrived.
async fn received<T, E>(mut items: impl Stream<Item = Result<T, E>> + Unpin) -> Result<u32>
where
    anyhow::Error: From<E>,
{
    let mut count = 0;
    while items.try_next().await?.is_some() {
        count += 1;
    }
    Ok(count)
}

pub async fn run(site: &Site, peer: PeerId, scale: f64) -> Result<Metrics> {
    let duration = DURATION.mul_f64(scale);
    let (calls, streams) = match peer {
        PeerId::Tarpc => return rates(tarpc::connect(site).await?, duration).await,
        PeerId::GrpcUnary => {
            let calls = rates(grpc::connect(site, None).await?, duration).await?;
            let client = grpc::connect(site, Some(WINDOW)).await?;
            let export = |shape, count| grpc::export(client.clone(), shape, count);
            (calls, stream_rates(export, scale).await?)
        }
        _ => {
            let (_app, client) = device::nacp::connect(site).await?;
            let calls = rates(client.clone(), duration).await?;
            let export = |shape, count| match shape {
                Shape::Rows => received(client.export(count)).left_future(),
                Shape::Orders => received(client.export_orders(count)).right_future(),
            };
            (calls, stream_rates(export, scale).await?)
        }
    };
    Ok([calls, streams].concat())
}

async fn stream_rates<F: Future<Output = Result<u32>>>(
    export: impl Fn(Shape, u32) -> F,
    scale: f64,
) -> Result<Metrics> {
    let mut metrics = Vec::new();
    for (name, shape, count) in [
        ("streamed_s", Shape::Rows, STREAMED_ROWS),
        ("streamed_orders_s", Shape::Orders, STREAMED_ORDERS),
    ] {
        let count = (count * scale) as u32;
        export(shape, count / 10).await?;
        let start = Instant::now();
        ensure!(export(shape, count).await? == count, "items are missing");
        metrics.push((name, per_second(count.into(), start.elapsed())));
    }
    Ok(metrics)
}

async fn rates(client: impl Lister, duration: Duration) -> Result<Metrics> {
    let mut metrics = Vec::new();
    for (name, shape, len, callers) in CALLS {
        rate(client.clone(), shape, len, callers, duration / 10).await?;
        metrics.push((
            name,
            rate(client.clone(), shape, len, callers, duration).await?,
        ));
    }
    Ok(metrics)
}

async fn rate(
    client: impl Lister,
    shape: Shape,
    len: u32,
    callers: u32,
    duration: Duration,
) -> Result<f64> {
    let start = Instant::now();
    let tasks = (0..callers).map(|_| {
        let mut client = client.clone();
        async move {
            let mut calls = 0;
            while start.elapsed() < duration {
                ensure!(
                    client.fetch(shape, len).await? == len as usize,
                    "items are missing"
                );
                calls += 1;
            }
            Ok(calls)
        }
    });
    let calls = JoinSet::from_iter(tasks).join_all().await;
    let calls = calls.into_iter().sum::<Result<u64>>()?;
    Ok(per_second(calls, start.elapsed()))
}
