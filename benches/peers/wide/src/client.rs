//! Repeats the step of one feature.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use nacp::NApp;
use serde::de::DeserializeOwned;

use crate::server::CHUNK;
use crate::{Comment, Order};

/// Returns the steps per second.
pub async fn rate(address: &str, feature: &str, order: &Order, time: Duration) -> Result<f64> {
    let app = NApp::builder("client").start().await?;
    app.connect(format!("server@{address}")).await?;
    let mut events = app.subscribe("server", "comments").await?;
    let (start, mut steps) = (Instant::now(), 0);
    while start.elapsed() < time {
        match feature {
            "echo" => drop(app.request::<Order>("server", "echo", order).await?),
            "report" => report(&app, order).await?,
            "burst" => {
                app.request::<()>("server", "burst", order).await?;
                for _ in 0..order.count {
                    let event = events.next().await.context("an event is missing")?;
                    event.decode::<Vec<Comment>>()?;
                }
            }
            "items" => download::<Vec<Comment>>(&app, feature, order).await?,
            "download" => download::<Bytes>(&app, feature, order).await?,
            "upload" => upload(&app, order).await?,
            _ => bail!("unknown feature {feature}"),
        }
        steps += 1;
    }
    let rate = f64::from(steps) / start.elapsed().as_secs_f64();
    app.terminate().await;
    Ok(rate)
}

async fn report(app: &NApp, order: &Order) -> Result<()> {
    let (mut job, mut count) = (app.run("server", "report", order).await?, 0);
    while let Some(update) = job.next().await {
        update.decode::<Vec<Comment>>()?;
        count += 1;
    }
    ensure!(count == order.count, "updates are missing");
    Ok(job.response().await?)
}

async fn download<T: DeserializeOwned + 'static>(
    app: &NApp,
    name: &str,
    order: &Order,
) -> Result<()> {
    let (_, mut output, mut job) = app.run("server", name, order).open::<(), T>().await?;
    let mut count = 0;
    while output.recv().await?.is_some() {
        count += 1;
    }
    ensure!(count == order.count, "items are missing");
    Ok(job.response().await?)
}

async fn upload(app: &NApp, order: &Order) -> Result<()> {
    let (mut input, _, mut job) = app.run("server", "upload", &()).open::<Bytes, ()>().await?;
    for _ in 0..order.count {
        input.send(Bytes::from_static(&CHUNK)).await?;
    }
    input.close().await?;
    let size: usize = job.response().await?;
    ensure!(
        size == order.count as usize * CHUNK.len(),
        "bytes are missing"
    );
    Ok(())
}
