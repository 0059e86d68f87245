//! Durable jobs, from submission to result. Each echoes 64 bytes, and is on disk when accepted and when finished.

mod backlog;
mod bullmq;
mod http;
pub mod nacp;
mod retained;

use anyhow::{Result, bail};
use serde::Serialize;

use crate::{
    cells::{PeerId, Workload},
    runtime::Flavor,
    workload::Sample,
};

type Metrics = Vec<(&'static str, f64)>;

/// The parameters of a workload, which are the same for every system.
#[derive(Clone, Copy, Serialize)]
struct Load {
    warm_up: u64,
    count: u64,
    /// Each caller waits for a result before it submits again.
    callers: u64,
    /// The worker's concurrency limit.
    slots: usize,
    /// Random keys scatter the writes to a B-tree.
    has_random_keys: bool,
}

impl Load {
    fn of(workload: Workload, scale: f64) -> Result<Self> {
        let (count, callers, slots) = match workload {
            Workload::J1 => (1_000.0, 1, 64),
            Workload::J2 | Workload::J3 | Workload::J7 => (6_000.0, 64, 64),
            Workload::J4 => (1_500.0, 64, 1),
            other => bail!("{} has no callers", other.name()),
        };
        let count = ((count * scale) as u64).max(1);
        Ok(Load {
            warm_up: count / 3,
            count,
            callers,
            slots,
            has_random_keys: matches!(workload, Workload::J3 | Workload::J7),
        })
    }
}

pub async fn run(peer: PeerId, workload: Workload, flavor: Flavor, scale: f64) -> Result<Sample> {
    let metrics = match (peer, workload) {
        (_, Workload::J5) => backlog::run(peer, flavor, scale).await?,
        (_, Workload::J6) => retained::run(peer, flavor, scale).await?,
        (PeerId::Bullmq | PeerId::BullmqPostgres, Workload::J7) => {
            bullmq::run_over_http(peer, Load::of(workload, scale)?).await?
        }
        (_, Workload::J7) => nacp::run_over_http(peer, flavor, Load::of(workload, scale)?).await?,
        (PeerId::Bullmq | PeerId::BullmqPostgres, _) => {
            bullmq::run(peer, Load::of(workload, scale)?)?
        }
        _ => nacp::run(peer, flavor, Load::of(workload, scale)?).await?,
    };
    let named = |(name, value)| (format!("{}_{name}", workload.name()), value);
    Ok(metrics.into_iter().map(named).collect())
}
