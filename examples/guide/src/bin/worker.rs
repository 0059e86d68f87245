use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::{AppId, HandlerError, JobContext, NApp};
use tokio::time::sleep;

async fn square(_: JobContext, n: u64) -> Result<u64, HandlerError> {
    // Simulates slow work.
    sleep(Duration::from_millis(300)).await;
    Ok(n * n)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    // Each process gets a unique name, such as `worker/7f3a9c0144d2e6b1`.
    let worker = NApp::builder("worker/*")
        .job("square", square)
        .at_most(2)
        .start()
        .await?;
    worker.connect(target).forever()?;
    worker.wait_online(&AppId::new("dispatcher")?).await?;
    println!("{} is connected", worker.app_id());

    tokio::signal::ctrl_c().await?;
    worker.drain(Duration::from_secs(30)).await;
    Ok(())
}
