//! A job reports progress, is paused and resumed, and survives a disconnect.

use std::io::Write as _;
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, NApp};

/// Runs in steps, and honours pause and abort between them.
async fn work(ctx: JobContext, steps: u32) -> Result<String, HandlerError> {
    for step in 1..=steps {
        ctx.pause_point().await?;
        tokio::time::sleep(Duration::from_millis(5)).await;
        ctx.progress(&step)?;
    }
    Ok(format!("{steps} steps done"))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The in-memory transport can simulate a disconnect. The rest works the same over TCP.
    let network = MemoryTransport::new();
    let worker = NApp::builder("worker")
        .transport(network.clone())
        .listen("workshop")
        .job("work", work)
        .start()
        .await?;
    let app = NApp::builder("app")
        .transport(network.clone())
        .start()
        .await?;
    app.connect("worker@workshop").await?;

    let mut out = std::io::stdout();
    let mut watch = app.watch_links();
    let mut job = app.run("worker", "work", &20).await?;
    while let Some(item) = job.next().await {
        let step: u32 = item.decode()?;
        writeln!(out, "step {step}")?;
        match step {
            5 => {
                job.pause().await?;
                writeln!(out, "paused; resuming")?;
                job.resume().await?;
            }
            10 => {
                network.cut();
                while let Some(change) = watch.next().await {
                    writeln!(
                        out,
                        "the link is {:?}, resumed: {:?}",
                        change.state, change.resumed
                    )?;
                    if change.state == LinkState::Online {
                        break;
                    }
                }
            }
            _ => {}
        }
    }
    let result: String = job.response().await?;
    match job.missed() {
        Some(missed) => writeln!(out, "{result}; missed updates: {missed}")?,
        None => writeln!(out, "{result}; missed updates: unknown")?,
    }
    app.terminate().await;
    worker.terminate().await;
    Ok(())
}
