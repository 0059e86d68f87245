//! The hub with a queue of constant depth: its cost per job, its memory, and its restart after a kill.

use std::{sync::Arc, time::Instant};

use ::nacp::{JobContext, NApp};
use anyhow::{Result, ensure};
use tokio::sync::Semaphore;

use super::{
    Metrics,
    nacp::{JOB, Store, echo, next_key},
};
use crate::{
    cells::PeerId,
    children::Server,
    measure::{cpu_ns, peak_rss_kib},
    peers::{
        fan_out,
        nacp::{SERVER, connected},
    },
    runtime::Flavor,
    workload::per_second,
};

const SLOTS: usize = 64;
const FILLING_CALLERS: u64 = 2_048;
const TURNS: usize = 5;
const JOBS_PER_TURN: f64 = 4_000.0;

pub(super) async fn run(peer: PeerId, flavor: Flavor, scale: f64) -> Result<Metrics> {
    let deep = Hub::start(peer, flavor, (1e6 * scale) as u64).await?;
    let shallow = Hub::start(peer, flavor, 1_000).await?;
    let count = ((JOBS_PER_TURN * scale) as u64).max(1_000);
    let (mut cpu_us, mut seconds) = ([0.0; 2], [0.0; 2]);
    // In turns, so that a slow spell of the machine affects both. The first is a warm-up.
    for turn in 0..=TURNS {
        for (index, hub) in [&shallow, &deep].into_iter().enumerate() {
            let (before, start) = (hub.cpu_ns()?, Instant::now());
            hub.cycle(count).await?;
            if turn > 0 {
                seconds[index] += start.elapsed().as_secs_f64();
                cpu_us[index] += hub.cpu_ns()?.saturating_sub(before) as f64 / 1e3;
            }
        }
    }
    let jobs = count as f64 * TURNS as f64;
    Ok(vec![
        ("shallow_jobs_s", jobs / seconds[0]),
        ("jobs_s", jobs / seconds[1]),
        ("shallow_cpu_us", cpu_us[0] / jobs),
        ("cpu_us", cpu_us[1] / jobs),
        ("growth", cpu_us[1] / cpu_us[0]),
        ("shallow_mib", shallow.peak_mib()?),
        ("mib", deep.peak_mib()?),
        ("shallow_restart_s", shallow.restart_s),
        ("restart_s", deep.restart_s),
        ("enqueued_s", deep.enqueued_s),
    ])
}

struct Hub {
    client: NApp,
    _worker: NApp,
    gate: Arc<Gate>,
    process: Server,
    store: Store,
    enqueued_s: f64,
    filled_kib: u64,
    restart_s: f64,
}

/// Lets one job run for each that is enqueued.
struct Gate {
    enqueued: Semaphore,
    finished: Semaphore,
}

impl Hub {
    /// Fills a hub, kills and restarts it, and connects a worker.
    async fn start(peer: PeerId, flavor: Flavor, depth: u64) -> Result<Self> {
        let store = Store::create(peer)?;
        let process = store.start_hub(flavor)?;
        let (client, start) = (connected(process.addr).await?, Instant::now());
        let fill = |jobs| {
            let client = client.clone();
            async move {
                for _ in 0..jobs {
                    enqueue(&client).await?;
                }
                Ok(())
            }
        };
        fan_out(depth, FILLING_CALLERS, fill).await?;
        let enqueued_s = per_second(depth, start.elapsed());
        let filled_kib = peak_rss_kib(process.pid())?;
        client.terminate().await;
        // The hub has no signal handler, so it ends as in a crash.
        drop(process);

        let start = Instant::now();
        let process = store.start_hub(flavor)?;
        let client = connected(process.addr).await?;
        let queued: u64 = client
            .queues(SERVER)
            .await?
            .iter()
            .map(|queue| queue.queued)
            .sum();
        let restart_s = start.elapsed().as_secs_f64();
        ensure!(queued == depth, "{queued} of {depth} jobs were restored");

        let gate = Arc::new(Gate {
            enqueued: Semaphore::new(0),
            finished: Semaphore::new(2 * SLOTS),
        });
        let gated = async |gate: Arc<Gate>, context: JobContext, argument: String| {
            gate.enqueued.acquire().await?.forget();
            gate.finished.add_permits(1);
            echo(context, argument).await
        };
        let worker = NApp::builder("worker")
            .job(JOB, (Arc::clone(&gate), gated))
            .at_most(SLOTS)
            .start()
            .await?;
        worker.connect(process.addr).await?;
        Ok(Hub {
            client,
            _worker: worker,
            gate,
            process,
            store,
            enqueued_s,
            filled_kib,
            restart_s,
        })
    }

    /// Enqueues `count` jobs while as many of the oldest run.
    async fn cycle(&self, count: u64) -> Result<()> {
        let caller = |jobs| {
            let (client, gate) = (self.client.clone(), Arc::clone(&self.gate));
            async move {
                for _ in 0..jobs {
                    gate.finished.acquire().await?.forget();
                    enqueue(&client).await?;
                    gate.enqueued.add_permits(1);
                }
                Ok(())
            }
        };
        fan_out(count, SLOTS as u64, caller).await?;
        drop(self.gate.finished.acquire_many(2 * SLOTS as u32).await?);
        Ok(())
    }

    fn cpu_ns(&self) -> Result<u64> {
        Ok(cpu_ns(self.process.pid())? + self.store.cpu_ns()?)
    }

    fn peak_mib(&self) -> Result<f64> {
        Ok(peak_rss_kib(self.process.pid())?.max(self.filled_kib) as f64 / 1024.0)
    }
}

async fn enqueue(client: &NApp) -> Result<()> {
    client
        .enqueue(SERVER, JOB, &next_key(true), &"x".repeat(64))
        .await?;
    Ok(())
}
