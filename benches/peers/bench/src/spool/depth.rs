//! A deep spool beside a shallow one: its memory, its opening after a kill, and its CPU time per record.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use ::nacp::{HandlerError, NApp};
use anyhow::{Result, ensure};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::{sync::Semaphore, time::sleep};

use super::{
    Metrics,
    agent::{Agent, Order},
    nacp::{FILLING_SENDERS, REPORT},
};
use crate::{
    disk::evict,
    measure::{cpu_ns, peak_rss_kib, rss_kib},
    peers::nacp::{SERVER, listening},
    runtime::Flavor,
    workload::scaled,
};

const DEEP: u64 = 10_000_000;
const SHALLOW: u64 = 1_000;
/// The records that are sent, and then delivered, in one turn.
const STEP: u64 = 512;
const SENDERS: u64 = 64;
const TURNS: u64 = 400;
const POLL: Duration = Duration::from_millis(2);

pub async fn run(flavor: Flavor, scale: f64) -> Result<Metrics> {
    let empty_kib = empty_kib(flavor)?;
    let mut deep = Backlog::start(flavor, scaled(DEEP, scale).max(SHALLOW))?;
    let mut shallow = Backlog::start(flavor, SHALLOW)?;
    let turns = scaled(TURNS, scale);
    // In turns, so that a slow spell of the machine affects both.
    for _ in 0..turns {
        shallow.turn().await?;
        deep.turn().await?;
    }
    let us = |ns: u64| ns as f64 / 1e3 / (turns * STEP) as f64;
    let mib = |kib: u64| kib.saturating_sub(empty_kib) as f64 / 1024.0;
    let total = |backlog: &Backlog| (backlog.send_ns + backlog.drain_ns) as f64;
    Ok(vec![
        ("mib", mib(deep.peak_kib()?)),
        ("shallow_mib", mib(shallow.peak_kib()?)),
        ("warm_open_s", deep.warm_opening.as_secs_f64()),
        ("cold_open_s", deep.agent.opening.as_secs_f64()),
        ("send_us", us(deep.send_ns)),
        ("shallow_send_us", us(shallow.send_ns)),
        ("drain_us", us(deep.drain_ns)),
        ("shallow_drain_us", us(shallow.drain_ns)),
        ("growth", total(&deep) / total(&shallow)),
    ])
}

/// Returns the resident memory of a process that has opened an empty spool.
fn empty_kib(flavor: Flavor) -> Result<u64> {
    let folder = tempfile::tempdir()?;
    let agent = Agent::start(folder.path(), flavor)?;
    rss_kib(agent.process.pid())
}

/// A spool of constant depth, whose server answers one call for each permit of the gate.
struct Backlog {
    agent: Agent,
    gate: Arc<Semaphore>,
    depth: u64,
    warm_opening: Duration,
    /// The peak memory of the processes that were killed.
    earlier_kib: u64,
    counted_ns: u64,
    send_ns: u64,
    drain_ns: u64,
    _folder: TempDir,
}

impl Backlog {
    /// Fills a spool, and reopens it after a kill: first with its files cached, then without.
    fn start(flavor: Flavor, depth: u64) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let first = Agent::start(folder.path(), flavor)?;
        let filled_kib = fill_and_kill(first, depth - STEP)?;
        let second = Agent::start(folder.path(), flavor)?;
        let warm_opening = second.opening;
        // It writes too, so that the next opening has as much to recover.
        let reopened_kib = fill_and_kill(second, STEP)?;
        evict(folder.path())?;
        let mut agent = Agent::start(folder.path(), flavor)?;
        let gate = Arc::new(Semaphore::new(0));
        let records = agent.order(Order::Connect(gated_server(Arc::clone(&gate))?))?;
        ensure!(
            records == depth,
            "{records} of {depth} records were restored"
        );
        Ok(Backlog {
            counted_ns: cpu_ns(agent.process.pid())?,
            agent,
            gate,
            depth,
            warm_opening,
            earlier_kib: filled_kib.max(reopened_kib),
            send_ns: 0,
            drain_ns: 0,
            _folder: folder,
        })
    }

    /// Sends `STEP` records, and then lets as many of the oldest leave.
    async fn turn(&mut self) -> Result<()> {
        self.agent.order(Order::Send {
            count: STEP,
            senders: SENDERS,
        })?;
        let sent = self.lap_ns()?;
        self.gate.add_permits(STEP as usize);
        while self.agent.order(Order::Count)? > self.depth {
            sleep(POLL).await;
        }
        self.send_ns += sent;
        self.drain_ns += self.lap_ns()?;
        Ok(())
    }

    /// Returns the CPU time since the previous call, so that deferred work counts too.
    fn lap_ns(&mut self) -> Result<u64> {
        let now = cpu_ns(self.agent.process.pid())?;
        Ok(now - std::mem::replace(&mut self.counted_ns, now))
    }

    fn peak_kib(&self) -> Result<u64> {
        Ok(peak_rss_kib(self.agent.process.pid())?.max(self.earlier_kib))
    }
}

/// Returns the peak memory of the process.
fn fill_and_kill(mut agent: Agent, count: u64) -> Result<u64> {
    let senders = FILLING_SENDERS;
    agent.order(Order::Send { count, senders })?;
    let peak_kib = peak_rss_kib(agent.process.pid())?;
    agent.process.kill()?;
    Ok(peak_kib)
}

/// Serves on a thread of its own, because orders block the cell's.
fn gated_server(gate: Arc<Semaphore>) -> Result<SocketAddr> {
    let report = async |gate: Arc<Semaphore>, _: Bytes| {
        gate.acquire().await?.forget();
        Ok::<_, HandlerError>(())
    };
    let server = NApp::builder(SERVER).ability(REPORT, (gate, report));
    Ok(Flavor::Current.detach(listening(server))?.0)
}
