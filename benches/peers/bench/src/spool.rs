//! Records that wait on disk until they are delivered. Each has a payload of 100 bytes.

pub mod agent;
mod append;
mod depth;
mod drain;
pub mod nacp;
mod sqlite;
mod writes;

use std::path::Path;

use anyhow::{Result, bail};

use crate::{
    cells::{PeerId, Workload},
    runtime::Flavor,
    workload::{Sample, Setup},
};

static PAYLOAD: [u8; 100] = [0x5a; 100];

type Metrics = Vec<(&'static str, f64)>;

/// A durable queue of outgoing records.
trait Outbox: Sized {
    /// Creates the queue in an empty folder.
    async fn create(folder: &Path) -> Result<Self>;

    /// Starts whatever removes records. Until then, they only accumulate.
    async fn connect(&mut self) -> Result<()> {
        Ok(())
    }

    /// Adds `batches` times `size` records, with at most `size` waiting for a sync, and returns when all are durable.
    async fn send(&mut self, batches: u64, size: u64) -> Result<()>;

    /// Returns when every record is removed.
    async fn empty(&mut self) -> Result<()>;

    async fn close(self) -> Result<()> {
        Ok(())
    }
}

pub async fn run(peer: PeerId, workload: Workload, flavor: Flavor, scale: f64) -> Result<Sample> {
    let setup = || Setup::start(peer, flavor, scale);
    let metrics = match (peer, workload) {
        (PeerId::Mqtt, _) => drain::mqtt(workload, setup()?).await?,
        (PeerId::NacpSpool, Workload::D3 | Workload::D4) => drain::nacp(workload, setup()?).await?,
        (PeerId::NacpSpool, Workload::D6) => depth::run(flavor, scale).await?,
        (PeerId::NacpSpool, _) => writes::run::<nacp::Sender>(workload, scale).await?,
        (PeerId::Sqlite, _) => writes::run::<sqlite::Table>(workload, scale).await?,
        (PeerId::Append, _) => writes::run::<append::Log>(workload, scale).await?,
        _ => bail!("{} has no spool", peer.name()),
    };
    let named = |(name, value)| (format!("{}_{name}", workload.name()), value);
    Ok(metrics.into_iter().map(named).collect())
}
