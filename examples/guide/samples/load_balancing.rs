//! Dispatches 1000 jobs to 50 workers, and fails over when ten of them crash.

use std::io::Write as _;
use std::time::Duration;

use nacp::{HandlerError, JobContext, NApp};

async fn square(_: JobContext, n: u64) -> Result<u64, HandlerError> {
    tokio::time::sleep(Duration::from_millis(5)).await;
    Ok(n * n)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let names = std::env::temp_dir().join(format!("nacp-dispatcher-{}", std::process::id()));
    let dispatcher = NApp::builder("dispatcher")
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let mut workers = Vec::new();
    for _ in 0..50 {
        // In production, each worker is a separate process.
        let worker = NApp::builder("square/*")
            .names_in(&names)
            .job("square", square);
        let worker = worker.start().await?;
        worker
            .connect(format!("dispatcher@{}", dispatcher.listen_addrs()[0]))
            .await?;
        workers.push(worker);
    }

    let jobs = (0..1000_u64).map(|n| dispatcher.run_any::<u64>("square", &n).idempotent());
    let working = futures_util::future::try_join_all(jobs.map(IntoFuture::into_future));
    let working = tokio::spawn(working);
    tokio::time::sleep(Duration::from_millis(20)).await;
    workers
        .drain(..10)
        .for_each(|worker| worker.terminate_now());
    let squares = working.await??;

    assert!(squares.into_iter().eq((0..1000).map(|n| n * n)));
    writeln!(std::io::stdout(), "1000 jobs, all results correct")?;
    std::fs::remove_dir_all(names)?;
    Ok(())
}
