use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext, NApp};
use tokio::fs::try_exists;
use tokio::time::sleep;

/// Scans the pages of a book, one after another.
async fn scan(ctx: JobContext, pages: u32) -> Result<String, HandlerError> {
    let book = ctx.key().unwrap_or("untitled");
    let mut done: u32 = ctx.last_checkpoint()?.unwrap_or(0);
    while done < pages {
        ctx.pause_point().await?;
        // Waits until the next page is on the scanner.
        if !try_exists(format!("{book}.{}", done + 1)).await? {
            sleep(Duration::from_millis(100)).await;
            continue;
        }
        done += 1;
        println!("page {done}");
        ctx.checkpoint(&done).await?;
        ctx.progress(&done)?;
    }
    Ok(format!("{pages} pages"))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let archive = NApp::builder("archive")
        .listen(address)
        .jobs(JobStore::open("jobs.redb")?)
        .job("scan", scan)
        .start()
        .await?;
    println!("archive is up");

    tokio::signal::ctrl_c().await?;
    // Interrupts stored jobs. They resume at the next start.
    archive.drain(Duration::from_secs(10)).await;
    Ok(())
}
