//! The workloads of a value that clients watch.

use std::{ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use tokio::{sync::mpsc, time::sleep};

use crate::{
    cells::Workload,
    measure::{cpu_ns, rss_kib},
    peers::watching::{WatchPeer, Watcher},
    sockets::data_segments,
    workload::{Sample, Setup, sample_of},
};

const WATCHERS: u64 = 10_000;
const VALUE_LEN: usize = 100;
/// Covers a delayed ACK, and the check that nacp sends 2.5 s after a series of items.
const SETTLE: Duration = Duration::from_secs(3);
/// The versions that are set with a pause after each.
const SINGLE: Range<u8> = 1..4;
/// The versions that are set as soon as every watcher has the previous one.
const BURST: Range<u8> = 4..14;

type Metrics = Vec<(&'static str, f64)>;

pub async fn run<P: WatchPeer>(workload: Workload, setup: Setup) -> Result<Sample> {
    let mut setter = P::connect(setup.server.addr).await?;
    setter.set(value(0)).await?;
    let mut clients = Vec::new();
    for _ in 0..setup.scaled(WATCHERS) {
        clients.push(match workload {
            Workload::V1 => P::connect(setup.server.addr).await?,
            _ => setter.share()?,
        });
    }
    let metrics = measure(&setup, setter, clients).await?;
    Ok(sample_of(workload, metrics))
}

async fn measure<P: WatchPeer>(setup: &Setup, setter: P, mut clients: Vec<P>) -> Result<Metrics> {
    let count = clients.len();
    let connected_kib = rss_kib(setup.serving_pid())?;
    // As in W5, a connection's own memory includes the buffers of its first call.
    for client in &mut clients {
        client.set(value(0)).await?;
    }
    let called = Usage::settled(setup).await?;
    // The vector stays allocated, so that its memory is not credited to the watches.
    let mut watchers = Watchers::open(setter, clients.drain(..)).await?;
    let opened = Usage::settled(setup).await?;
    let mut single = opened;
    for version in SINGLE {
        watchers.change(version).await?;
        single = Usage::settled(setup).await?;
    }
    for version in BURST {
        watchers.change(version).await?;
    }
    let burst = Usage::settled(setup).await?;
    let idle = Usage::settled(setup).await?;

    let each = |before: u64, after: u64, changes: usize| {
        after.saturating_sub(before) as f64 / (count * changes) as f64
    };
    let cpu_us = |from: Usage, to: Usage, changes| each(from.cpu_ns, to.cpu_ns, changes) / 1e3;
    let writes = |from: Usage, to: Usage, changes| each(from.writes, to.writes, changes);
    Ok(vec![
        ("single_us", cpu_us(opened, single, SINGLE.len())),
        ("burst_us", cpu_us(single, burst, BURST.len())),
        ("pause_us", cpu_us(burst, idle, 1)),
        ("single_writes", writes(opened, single, SINGLE.len())),
        ("burst_writes", writes(single, burst, BURST.len())),
        ("call_kib", each(connected_kib, called.server_kib, 1)),
        ("server_kib", each(called.server_kib, idle.server_kib, 1)),
        ("client_kib", each(called.client_kib, idle.client_kib, 1)),
    ])
}

fn value(version: u8) -> Bytes {
    vec![version; VALUE_LEN].into()
}

#[derive(Clone, Copy)]
struct Usage {
    /// The server's user and system time.
    cpu_ns: u64,
    writes: u64,
    server_kib: u64,
    client_kib: u64,
}

impl Usage {
    /// Waits for any follow-up traffic, and reads the counters.
    async fn settled(setup: &Setup) -> Result<Self> {
        sleep(SETTLE).await;
        Ok(Usage {
            cpu_ns: cpu_ns(setup.serving_pid())?,
            writes: data_segments()?,
            server_kib: rss_kib(setup.serving_pid())?,
            client_kib: rss_kib(std::process::id())?,
        })
    }
}

/// A task for each watcher, which reports every version that it receives.
struct Watchers<P> {
    setter: P,
    count: usize,
    receipts: mpsc::UnboundedReceiver<Result<()>>,
}

impl<P: WatchPeer> Watchers<P> {
    /// Returns when all have the first value.
    async fn open(setter: P, clients: impl ExactSizeIterator<Item = P>) -> Result<Self> {
        let (sender, receipts) = mpsc::unbounded_channel();
        let mut watchers = Watchers {
            setter,
            count: clients.len(),
            receipts,
        };
        for client in clients {
            tokio::spawn(follow(client.watch().await?, sender.clone()));
            watchers.receipt().await?;
        }
        Ok(watchers)
    }

    /// Returns when all have the new value.
    async fn change(&mut self, version: u8) -> Result<()> {
        self.setter.set(value(version)).await?;
        for _ in 0..self.count {
            self.receipt().await?;
        }
        Ok(())
    }

    async fn receipt(&mut self) -> Result<()> {
        self.receipts.recv().await.context("all watchers ended")?
    }
}

/// Reports an error if a version is missing, repeated or altered.
async fn follow(mut watcher: impl Watcher, receipts: mpsc::UnboundedSender<Result<()>>) {
    for version in 0..=BURST.end {
        let receipt = watcher.recv().await.and_then(|received| {
            ensure!(
                received == value(version),
                "expected version {version}, got {received:?}"
            );
            Ok(())
        });
        if receipts.send(receipt).is_err() {
            return;
        }
    }
}
