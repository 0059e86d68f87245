//! A hub that retains many finished jobs: its memory, and its restart after a kill.

use std::{sync::mpsc, time::Instant};

use ::nacp::NApp;
use anyhow::{Result, ensure};

use super::{
    Metrics,
    nacp::{JOB, Store, echo, next_key},
};
use crate::{
    cells::PeerId,
    measure::peak_rss_kib,
    peers::{
        fan_out,
        nacp::{SERVER, connected},
    },
    runtime::Flavor,
    workload::per_second,
};

/// The default `max_results` of 1,048,576 holds them all.
const JOBS: f64 = 1e6;
const CALLERS: u64 = 512;
/// One job in so many is joined after the restart.
const SAMPLING: u64 = 500;

pub(super) async fn run(peer: PeerId, flavor: Flavor, scale: f64) -> Result<Metrics> {
    let (store, count) = (Store::create(peer)?, ((JOBS * scale) as u64).max(1));
    let process = store.start_hub(flavor)?;
    let worker = NApp::builder("worker").job(JOB, echo);
    let worker = worker.at_most(CALLERS as usize).start().await?;
    worker.connect(process.addr).await?;
    let (client, start) = (connected(process.addr).await?, Instant::now());
    let sample = fill(&client, count).await?;
    let jobs_s = per_second(count, start.elapsed());
    let filled_kib = peak_rss_kib(process.pid())?;
    client.terminate().await;
    worker.terminate().await;
    // The hub has no signal handler, so it ends as in a crash.
    drop(process);

    let start = Instant::now();
    let process = store.start_hub(flavor)?;
    let client = connected(process.addr).await?;
    let queues = client.queues(SERVER).await?;
    let restart_s = start.elapsed().as_secs_f64();
    let retained: u64 = queues.iter().map(|queue| queue.succeeded).sum();
    ensure!(
        retained == count,
        "{retained} of {count} jobs were restored"
    );
    // No worker is connected, so each result is a retained one.
    for key in &sample {
        complete(&client, key).await?;
    }
    let restarted_kib = peak_rss_kib(process.pid())?;
    Ok(vec![
        ("jobs_s", jobs_s),
        ("mib", filled_kib as f64 / 1024.0),
        ("restart_s", restart_s),
        ("restarted_mib", restarted_kib as f64 / 1024.0),
    ])
}

/// Runs `count` jobs, and returns a sample of their keys.
async fn fill(client: &NApp, count: u64) -> Result<Vec<String>> {
    let (sampled, sample) = mpsc::channel();
    let caller = |jobs: u64| {
        let (client, sampled) = (client.clone(), sampled.clone());
        async move {
            for index in 0..jobs {
                let key = next_key(true);
                complete(&client, &key).await?;
                if index % SAMPLING == 0 {
                    sampled.send(key)?;
                }
            }
            Ok(())
        }
    };
    fan_out(count, CALLERS, caller).await?;
    Ok(sample.try_iter().collect())
}

/// Runs or joins a job whose result shows its key.
async fn complete(client: &NApp, key: &str) -> Result<()> {
    let argument = format!("{key:x<64}");
    let mut job = client.run(SERVER, JOB, &argument).key(key).await?;
    ensure!(job.response::<String>().await? == argument, "wrong result");
    Ok(())
}
