//! nacp's keyed jobs, stored by the worker or by a hub.

use std::{
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
    ops::Range,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Instant,
};

use ::nacp::auth::{Allowed, Grants};
use ::nacp::hub::HubConfig;
use ::nacp::store::{
    Change, Entries, HubStorage, JobStorage, JobStore, PostgresStore, StorageError,
};
use ::nacp::{Builder, HandlerError, JobContext, NApp};
use anyhow::{Result, ensure};
use async_trait::async_trait;
use clap::Subcommand;
use tempfile::TempDir;
use uuid::Uuid;

use super::{Load, Metrics, http};
use crate::{
    cells::{BrokerKind, PeerId},
    children::{Broker, Server},
    device::nacp::{TRACE, logged_in, secured, target},
    fleet::keys::Keys,
    measure::family_cpu_ns,
    peers::{
        fan_out,
        nacp::{SERVER, connected, dialing, listening, serving},
    },
    runtime::Flavor,
    tally::TALLY,
    workload::per_second,
};

pub(super) const JOB: &str = "echo";

/// The processes that the job workloads start.
#[derive(Subcommand)]
pub enum Role {
    /// A worker that listens and has its own store
    Standalone { store: PathBuf, slots: usize },
    /// A hub on a file or a PostgreSQL URL
    Hub { store: String },
    /// A worker that dials a hub
    Worker { hub: SocketAddr, slots: usize },
    /// A hub on a file, with TLS and a policy
    SecuredHub { store: PathBuf, keys: PathBuf },
    /// A worker that dials such a hub
    SecuredWorker {
        hub: SocketAddr,
        slots: usize,
        keys: PathBuf,
    },
    /// An HTTP server that keeps its jobs at a hub, which is secured if there are keys
    Replica {
        hub: SocketAddr,
        slots: usize,
        keys: Option<PathBuf>,
    },
}

impl Role {
    pub async fn serve(self) -> Result<SocketAddr> {
        match self {
            Role::Standalone { store, slots } => {
                let worker = NApp::builder(SERVER).jobs(Counted(JobStore::open(store)?));
                listening(worker.job(JOB, echo).at_most(slots)).await
            }
            Role::Hub { store } => {
                let (hub, config) = (NApp::builder(SERVER), HubConfig::new([JOB]));
                let hub = if store.starts_with("postgres://") {
                    hub.hub(Counted(PostgresStore::connect(&store).await?), config)
                } else {
                    hub.hub(Counted(JobStore::open(store)?), config)
                };
                listening(hub).await
            }
            Role::Worker { hub, slots } => {
                dialing(NApp::builder("worker").job(JOB, echo).at_most(slots), hub).await
            }
            Role::SecuredHub { store, keys } => {
                let store = Counted(JobStore::open(store)?);
                let hub = NApp::builder(SERVER).hub(store, HubConfig::new([JOB]));
                let hub = secured(hub, &keys)
                    .rights(Grants::new(
                        Allowed::default().run(JOB).offer(JOB).offer("api/*"),
                    ))
                    .listen("tls://127.0.0.1:0");
                serving(hub).await
            }
            Role::SecuredWorker { hub, slots, keys } => {
                let worker = NApp::builder("worker").job(JOB, echo).at_most(slots);
                std::mem::forget(log_in(worker, hub, &keys).await?);
                Ok(hub)
            }
            Role::Replica { hub, slots, keys } => {
                let replica = NApp::builder("api").job(JOB, echo).at_most(slots);
                http::serve(match keys {
                    Some(keys) => logged_in(replica, &keys).jobs_at(target(hub)),
                    None => replica.jobs_at(format!("{SERVER}@{hub}")),
                })
                .await
            }
        }
    }
}

async fn log_in(app: Builder, hub: SocketAddr, keys: &Path) -> Result<NApp> {
    let app = logged_in(app, keys).start().await?;
    app.connect(target(hub)).await?;
    Ok(app)
}

pub(super) async fn echo(_: JobContext, argument: String) -> Result<String, HandlerError> {
    Ok(argument)
}

/// Counts commits in `TALLY`. Each is one `fdatasync`.
struct Counted<S>(S);

#[async_trait]
impl<S: JobStorage> JobStorage for Counted<S> {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.0.load().await
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        TALLY.add(1);
        self.0.write(changes).await
    }
}

#[async_trait]
impl<S: HubStorage> HubStorage for Counted<S> {
    async fn acquire(&self) -> Result<(), StorageError> {
        self.0.acquire().await
    }

    async fn fenced(&self) {
        self.0.fenced().await
    }

    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.0.get(keys).await
    }

    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError> {
        self.0.scan(range, limit).await
    }
}

/// A store that is deleted when this is dropped.
pub(super) enum Store {
    File(TempDir),
    Postgres(Broker),
}

impl Store {
    pub(super) fn create(peer: PeerId) -> Result<Self> {
        Ok(match peer {
            PeerId::NacpHubPostgres => Store::Postgres(Broker::start(BrokerKind::Postgres)?),
            _ => Store::File(tempfile::tempdir()?),
        })
    }

    fn location(&self) -> String {
        match self {
            Store::File(folder) => folder.path().join("jobs.redb").display().to_string(),
            Store::Postgres(server) => format!("postgres://postgres@{}/postgres", server.addr),
        }
    }

    pub(super) fn start_hub(&self, flavor: Flavor) -> Result<Server> {
        spawn(flavor, &["hub", &self.location()])
    }

    /// The CPU time that the store has used outside the hub's process.
    pub(super) fn cpu_ns(&self) -> Result<u64> {
        match self {
            Store::File(_) => Ok(0),
            Store::Postgres(server) => family_cpu_ns(server.pid()),
        }
    }
}

fn spawn(flavor: Flavor, role: &[&str]) -> Result<Server> {
    Server::spawn(&[&["jobs", "--rt", flavor.name()], role].concat())
}

pub(super) fn next_key(is_random: bool) -> String {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let n = NEXT.fetch_add(1, Relaxed);
    if is_random {
        Uuid::from_u64_pair(RandomState::new().hash_one(n), n).to_string()
    } else {
        format!("job-{n}")
    }
}

/// Runs `count` jobs, and returns how many finished per second.
async fn complete(client: &NApp, has_header: bool, load: Load, count: u64) -> Result<f64> {
    let start = Instant::now();
    let caller = |jobs| {
        let (client, argument) = (client.clone(), "x".repeat(64));
        async move {
            for _ in 0..jobs {
                let key = next_key(load.has_random_keys);
                let mut job = client.run(SERVER, JOB, &argument).key(key);
                if has_header {
                    job = job.header("traceparent", TRACE);
                }
                let mut job = job.await?;
                ensure!(job.response::<String>().await? == argument, "wrong result");
            }
            Ok(())
        }
    };
    fan_out(count, load.callers, caller).await?;
    Ok(per_second(count, start.elapsed()))
}

pub(super) async fn run(peer: PeerId, flavor: Flavor, load: Load) -> Result<Metrics> {
    let (store, slots) = (Store::create(peer)?, load.slots.to_string());
    // Outlives the processes that read it.
    let keys;
    let (mut owner, _worker, client) = match peer {
        PeerId::NacpJobs => {
            let worker = spawn(flavor, &["standalone", &store.location(), &slots])?;
            let client = connected(worker.addr).await?;
            (worker, None, client)
        }
        PeerId::NacpHubSecured => {
            keys = Keys::generate()?;
            let folder = keys.path().to_string_lossy();
            let hub = spawn(flavor, &["secured-hub", &store.location(), &folder])?;
            let addr = hub.addr.to_string();
            let worker = spawn(flavor, &["secured-worker", &addr, &slots, &folder])?;
            let client = log_in(NApp::builder("caller"), hub.addr, keys.path()).await?;
            (hub, Some(worker), client)
        }
        _ => {
            let hub = store.start_hub(flavor)?;
            let worker = spawn(flavor, &["worker", &hub.addr.to_string(), &slots])?;
            let client = connected(hub.addr).await?;
            (hub, Some(worker), client)
        }
    };
    let has_header = peer == PeerId::NacpHubSecured;
    complete(&client, has_header, load, load.warm_up).await?;
    let before = owner.received_of(u64::MAX)?.count;
    let rate = complete(&client, has_header, load, load.count).await?;
    let syncs = owner.received_of(u64::MAX)?.count - before;
    Ok(vec![
        ("jobs_s", rate),
        ("syncs", syncs as f64 / load.count as f64),
    ])
}

pub(super) async fn run_over_http(peer: PeerId, flavor: Flavor, load: Load) -> Result<Metrics> {
    let (store, slots, keys) = (
        Store::create(peer)?,
        load.slots.to_string(),
        Keys::generate()?,
    );
    let folder = keys.path().to_string_lossy();
    let folder = (peer == PeerId::NacpHubSecured).then_some(&*folder);
    let hub = match folder {
        Some(folder) => spawn(flavor, &["secured-hub", &store.location(), folder])?,
        None => store.start_hub(flavor)?,
    };
    let addr = hub.addr.to_string();
    let role = Vec::from_iter(["replica", &addr, &slots].into_iter().chain(folder));
    let replica = spawn(flavor, &role)?;
    http::measure(replica.addr, load).await
}
