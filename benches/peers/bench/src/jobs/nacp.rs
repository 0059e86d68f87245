//! nacp's keyed jobs, stored by the worker.

use std::{
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
    path::PathBuf,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Instant,
};

use ::nacp::{HandlerError, JobContext, JobStorage, JobStore, NApp};
use anyhow::{Result, ensure};
use async_trait::async_trait;
use clap::Subcommand;
use nacp_store::{Change, Entries, StorageError};
use uuid::Uuid;

use super::{Load, Metrics};
use crate::{
    children::Server,
    peers::{
        fan_out,
        nacp::{SERVER, connected, listening},
    },
    runtime::Flavor,
    tally::TALLY,
    workload::per_second,
};

const JOB: &str = "echo";

/// The processes that the job workloads start.
#[derive(Subcommand)]
pub enum Role {
    /// A worker that listens and has its own store
    Standalone { store: PathBuf, slots: usize },
}

impl Role {
    pub async fn serve(self) -> Result<SocketAddr> {
        match self {
            Role::Standalone { store, slots } => {
                let worker = NApp::builder(SERVER).jobs(Counted(JobStore::open(store)?));
                listening(worker.job(JOB, echo).at_most(slots)).await
            }
        }
    }
}

async fn echo(_: JobContext, argument: String) -> Result<String, HandlerError> {
    Ok(argument)
}

/// Counts commits in `TALLY`. Each is one `fdatasync`.
struct Counted(JobStore);

#[async_trait]
impl JobStorage for Counted {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.0.load().await
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        TALLY.add(1);
        self.0.write(changes).await
    }
}

fn next_key(is_random: bool) -> String {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let n = NEXT.fetch_add(1, Relaxed);
    if is_random {
        Uuid::from_u64_pair(RandomState::new().hash_one(n), n).to_string()
    } else {
        format!("job-{n}")
    }
}

/// Runs `count` jobs, and returns how many finished per second.
async fn complete(client: &NApp, load: Load, count: u64) -> Result<f64> {
    let start = Instant::now();
    let caller = |jobs| {
        let (client, argument) = (client.clone(), "x".repeat(64));
        async move {
            for _ in 0..jobs {
                let key = next_key(load.has_random_keys);
                let mut job = client.run(SERVER, JOB, &argument).key(key).await?;
                ensure!(job.response::<String>().await? == argument, "wrong result");
            }
            Ok(())
        }
    };
    fan_out(count, load.callers, caller).await?;
    Ok(per_second(count, start.elapsed()))
}

pub(super) async fn run(flavor: Flavor, load: Load) -> Result<Metrics> {
    let folder = tempfile::tempdir()?;
    let store = folder.path().join("jobs.redb").display().to_string();
    let mut worker = Server::spawn(&[
        "jobs",
        "--rt",
        flavor.name(),
        "standalone",
        &store,
        &load.slots.to_string(),
    ])?;
    let client = connected(worker.addr).await?;
    complete(&client, load, load.warm_up).await?;
    let before = worker.received_of(u64::MAX)?.count;
    let rate = complete(&client, load, load.count).await?;
    let syncs = worker.received_of(u64::MAX)?.count - before;
    Ok(vec![
        ("jobs_s", rate),
        ("syncs", syncs as f64 / load.count as f64),
    ])
}
