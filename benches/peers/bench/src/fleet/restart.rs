//! A server is killed and restarted under its clients.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use tokio::time::sleep;

use super::{Metrics, Site, System};
use crate::{
    children::Guard,
    measure::{cpu_ns, now_ns, peak_rss_kib, quantile, rss_kib},
    workload::scaled,
};

const CLIENTS: u64 = 10_000;
/// How many connect together before the restart. It is below every server's listen backlog.
const BATCH: usize = 50;
const SETTLE: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(300);

/// When a client came online, on the clock of `now_ns`, or 0 while it is offline.
#[derive(Default)]
pub struct Presence(AtomicU64);

impl Presence {
    pub fn set(&self, is_online: bool) {
        self.0.store(if is_online { now_ns() } else { 0 }, Relaxed);
    }

    pub fn online_since(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

pub async fn measure<S: System>(site: &Site, server: Guard, scale: f64) -> Result<Metrics> {
    let clients: Vec<Arc<Presence>> = (0..scaled(CLIENTS, scale))
        .map(|_| Arc::default())
        .collect();
    let empty_kib = rss_kib(server.pid())?;
    for batch in clients.chunks(BATCH) {
        try_join_all(batch.iter().map(|client| S::join(site, client.clone()))).await?;
        all_online(batch, 0).await?;
    }

    let (killed_ns, clients_ns) = (now_ns(), cpu_ns(std::process::id())?);
    server.kill()?;
    let server = site.spawn::<S>()?;
    all_online(&clients, killed_ns).await?;
    sleep(SETTLE).await;
    // A client that has lost its new connection counts when it is back again.
    let back_ns = all_online(&clients, killed_ns).await?;
    let (seconds, mib) = (|ns: u64| ns as f64 / 1e9, |kib: u64| kib as f64 / 1024.0);
    Ok(vec![
        ("half_back_s", seconds(quantile(&back_ns, 0.5) - killed_ns)),
        ("back_s", seconds(quantile(&back_ns, 1.0) - killed_ns)),
        ("cpu_s", seconds(cpu_ns(server.pid())?)),
        (
            "clients_cpu_s",
            seconds(cpu_ns(std::process::id())? - clients_ns),
        ),
        ("empty_mib", mib(empty_kib)),
        ("peak_mib", mib(peak_rss_kib(server.pid())?)),
        ("settled_mib", mib(rss_kib(server.pid())?)),
    ])
}

/// Waits until all are online on connections made after `after_ns`, and returns since when, sorted.
async fn all_online(clients: &[Arc<Presence>], after_ns: u64) -> Result<Vec<u64>> {
    let start = Instant::now();
    loop {
        let mut since = Vec::from_iter(clients.iter().map(|client| client.online_since()));
        let missing = since.iter().filter(|&&since| since <= after_ns).count();
        if missing == 0 {
            since.sort_unstable();
            return Ok(since);
        }
        ensure!(
            start.elapsed() < PATIENCE,
            "{missing} clients are not online after {PATIENCE:?}"
        );
        sleep(Duration::from_millis(10)).await;
    }
}
