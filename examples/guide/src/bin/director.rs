use std::env;

use anyhow::Context as _;
use nacp::NApp;
use serde::{Deserialize, Serialize};

#[derive(Serialize)]
struct Film {
    title: String,
    frames: u32,
}

#[derive(Deserialize)]
struct Progress {
    done: u32,
    total: u32,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let title = env::args().nth(2).context("missing title")?;
    let frames = env::args().nth(3).context("missing frame count")?.parse()?;

    let director = NApp::builder("director/*").start().await?;
    director.connect(target).await?;

    let mut job = director
        .run("studio", "render", &Film { title, frames })
        .await?;
    let watching = async {
        while let Some(update) = job.next().await {
            let Progress { done, total } = update.decode()?;
            println!("{done} of {total}");
        }
        anyhow::Ok(())
    };
    tokio::select! {
        watched = watching => watched?,
        _ = tokio::signal::ctrl_c() => job.abort().await?,
    }
    match job.response::<String>().await {
        Ok(file) => println!("rendered {file}"),
        Err(error) => println!("no film: {error}"),
    }
    director.terminate().await;
    Ok(())
}
