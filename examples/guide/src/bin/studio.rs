use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::{HandlerError, JobContext, NApp};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

#[derive(Deserialize)]
struct Film {
    title: String,
    frames: u32,
}

#[derive(Serialize)]
struct Progress {
    done: u32,
    total: u32,
}

async fn render(ctx: JobContext, film: Film) -> Result<String, HandlerError> {
    for done in 1..=film.frames {
        // Waits while the job is paused, and returns an error once it is aborted.
        ctx.pause_point().await?;
        // Simulates the work on one frame.
        sleep(Duration::from_millis(100)).await;
        ctx.progress(&Progress {
            done,
            total: film.frames,
        })?;
    }
    Ok(format!("{}.mp4", film.title))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let studio = NApp::builder("studio")
        .listen(address)
        .job("render", render)
        .at_most(1)
        .start()
        .await?;
    println!("studio listens on {}", studio.listen_addresses()[0]);

    tokio::signal::ctrl_c().await?;
    studio.terminate().await;
    Ok(())
}
