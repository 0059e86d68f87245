//! Calls that start on a schedule. If each waited for the previous one, a long delay would be sampled least.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::{BoxFuture, try_join_all};
use tokio::{task::JoinHandle, time::sleep_until};

use crate::measure::quantile;

pub struct Calls(Vec<JoinHandle<Result<u64>>>);

impl Calls {
    /// Returns when the last call has started.
    pub async fn start(
        count: u32,
        between: Duration,
        call: impl Fn() -> BoxFuture<'static, Result<()>>,
    ) -> Self {
        let (start, mut calls) = (Instant::now(), Vec::new());
        for n in 0..count {
            sleep_until((start + between * n).into()).await;
            let (sent, call) = (Instant::now(), call());
            calls.push(tokio::spawn(async move {
                call.await.map(|()| sent.elapsed().as_micros() as u64)
            }));
        }
        Calls(calls)
    }

    pub async fn finish(self) -> Result<Latencies> {
        let calls = try_join_all(self.0).await?;
        Ok(Latencies(calls.into_iter().collect::<Result<_>>()?))
    }
}

/// Microseconds, in the order in which the calls started.
pub struct Latencies(Vec<u64>);

impl Latencies {
    /// Leaves out the calls before the `first`.
    pub fn quantile(&self, first: u32, q: f64) -> Duration {
        let mut sorted = self.0[first as usize..].to_vec();
        sorted.sort_unstable();
        Duration::from_micros(quantile(&sorted, q))
    }
}
