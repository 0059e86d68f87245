//! The child process: an ordinary app with a job store.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use nacp::monitor::LinkState;
use nacp::store::JobStore;
use nacp::{AbilityContext, HandlerError, JobContext, NApp, Payload};
use serde::{Deserialize, Serialize};
use tokio::time::{MissedTickBehavior, interval};

use super::cannot;
use crate::error::failure::Stop;

pub(super) const NAME: &str = "worker";
pub(super) const JOB: &str = "count-primes";
/// An ability that returns 1, 2, 3 and so on, which exposes lost and repeated calls.
pub(super) const COUNTER: &str = "counter";

pub(super) const STEPS: u32 = 50;
const NUMBERS_PER_STEP: u32 = 20_000;
/// Slows the job down enough to be watched.
const STEP_INTERVAL: Duration = Duration::from_millis(150);

/// A line of the worker's standard output, which reaches the parent even while the network is down.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Status {
    Listening(SocketAddr),
    /// A step was reported while the caller was offline.
    Queued {
        step: u32,
        backlog: usize,
    },
}

/// Both the checkpoint and the progress update.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) step: u32,
    pub(super) primes: usize,
    /// The step that the current process found in the job store.
    pub(super) resumed_from: u32,
}

/// Serves until standard input closes, which happens even if the parent is killed.
pub(super) async fn run(folder: &Path) -> Result<(), Stop> {
    let file = folder.join("jobs.redb");
    let calls = Arc::new(AtomicU32::new(1));
    let counter = move |_: AbilityContext, _: Payload| {
        let number = calls.fetch_add(1, Ordering::Relaxed);
        async move { Ok(Payload::new(&number)?) }
    };
    let app = NApp::builder(NAME)
        .listen("127.0.0.1:0")
        .jobs(JobStore::open(&file).map_err(cannot("open the job store"))?)
        .job(JOB, count_primes)
        .ability_raw(COUNTER, counter)
        .start()
        .await
        .map_err(cannot("start the worker"))?;
    if let Some(address) = app.listen_addrs().first() {
        report(&Status::Listening(*address));
    }
    let _ = tokio::io::copy(&mut tokio::io::stdin(), &mut tokio::io::sink()).await;
    app.terminate_now();
    // The parent died without cleaning up.
    let removed = std::fs::remove_file(file).and_then(|()| std::fs::remove_dir(folder));
    Ok(removed.map_err(cannot("remove the job store"))?)
}

async fn count_primes(ctx: JobContext, (): ()) -> Result<Progress, HandlerError> {
    let mut progress: Progress = ctx.last_checkpoint()?.unwrap_or_default();
    progress.resumed_from = progress.step;
    let mut pace = interval(STEP_INTERVAL);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while progress.step < STEPS {
        pace.tick().await;
        ctx.pause_point().await?;
        let first = progress.step * NUMBERS_PER_STEP;
        progress.primes += (first..first + NUMBERS_PER_STEP)
            .filter(|n| is_prime(*n))
            .count();
        progress.step += 1;
        ctx.checkpoint(&progress).await?;
        let link = || ctx.napp().link(ctx.caller());
        let was_offline = link().is_some_and(|link| link.state == LinkState::Offline);
        ctx.progress(&progress)?;
        if was_offline && let Some(link) = link() {
            report(&Status::Queued {
                step: progress.step,
                backlog: link.backlog.count,
            });
        }
    }
    Ok(progress)
}

const fn is_prime(n: u32) -> bool {
    if n < 4 || n.is_multiple_of(2) {
        return n == 2 || n == 3;
    }
    let mut divisor = 3;
    while divisor * divisor <= n && !n.is_multiple_of(divisor) {
        divisor += 2;
    }
    divisor * divisor > n
}

fn report(status: &Status) {
    // Fails only if the parent is gone, which closes standard input too.
    let _ = writeln!(io::stdout(), "{}", serde_json::json!(status));
}
