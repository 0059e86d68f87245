//! Repeats the step of one feature.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use nacp::hub::{JobOptions, JobQuery};
use nacp::service::Client;
use nacp::{HandlerError, NApp};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Chunks, Comment, Order};

/// Returns the steps per second, of which `width` run at a time. `input` is an [`Order`] or [`Chunks`], as JSON.
pub async fn rate(
    address: &str,
    feature: &str,
    input: &str,
    time: Duration,
    width: u32,
) -> Result<f64> {
    let app = NApp::builder("client").start().await?;
    app.connect(address).await?;
    let start = Instant::now();
    let lanes = (0..width).map(|_| steps(&app, feature, input, start + time));
    let steps: u32 = try_join_all(lanes).await?.iter().sum();
    let rate = f64::from(steps) / start.elapsed().as_secs_f64();
    app.terminate().await;
    Ok(rate)
}

async fn steps(app: &NApp, feature: &str, input: &str, end: Instant) -> Result<u32> {
    if matches!(feature, "download" | "upload") {
        let chunks: Chunks = serde_json::from_str(input)?;
        return match feature {
            "download" => {
                repeat(end, async || {
                    download::<Bytes>(app, feature, &chunks, chunks.count).await
                })
                .await
            }
            _ => repeat(end, async || upload(app, chunks).await).await,
        };
    }
    let order: &Order = &serde_json::from_str(input)?;
    match feature {
        "echo" => {
            repeat(end, async || {
                Ok(app.request::<Order>("server", "echo", order).await?)
            })
            .await
        }
        "report" => repeat(end, async || report(app, order).await).await,
        "burst" => events(app, order, end).await,
        "set" => changes(app, order, end).await,
        "items" => {
            repeat(end, async || {
                download::<Vec<Comment>>(app, feature, order, order.count).await
            })
            .await
        }
        "batch" => repeat(end, async || batch(app, order).await).await,
        _ => bail!("unknown feature {feature}"),
    }
}

async fn repeat<T>(end: Instant, mut step: impl AsyncFnMut() -> Result<T>) -> Result<u32> {
    let mut steps = 0;
    while Instant::now() < end {
        step().await?;
        steps += 1;
    }
    Ok(steps)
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

async fn events(app: &NApp, order: &Order, end: Instant) -> Result<u32> {
    let mut events = app.subscribe("server", "comments").await?;
    let step = async || {
        app.request::<()>("server", "burst", order).await?;
        for _ in 0..order.count {
            let event = events.next().await.context("an event is missing")?;
            event.decode::<Vec<Comment>>()?;
        }
        Ok(())
    };
    repeat(end, step).await
}

/// Makes each change once the previous one has been seen.
async fn changes(app: &NApp, order: &Order, end: Instant) -> Result<u32> {
    let mut latest = Client::new(app, "server").watch::<Vec<Comment>, HandlerError>("latest", &());
    latest.recv().await?;
    let step = async || {
        app.request::<()>("server", "set", order).await?;
        Ok(latest.recv().await?)
    };
    repeat(end, step).await
}

async fn download<T: DeserializeOwned + 'static>(
    app: &NApp,
    name: &str,
    argument: &impl Serialize,
    expected: u32,
) -> Result<()> {
    let (_, mut output, mut job) = app.run("server", name, argument).open::<(), T>().await?;
    let mut count = 0;
    while output.recv().await?.is_some() {
        count += 1;
    }
    ensure!(count == expected, "items are missing");
    Ok(job.response().await?)
}

async fn upload(app: &NApp, chunks: Chunks) -> Result<()> {
    let (mut input, _, mut job) = app.run("server", "upload", &()).open::<Bytes, ()>().await?;
    for chunk in chunks.iter() {
        input.send(chunk).await?;
    }
    input.close().await?;
    let size: usize = job.response().await?;
    ensure!(
        size == chunks.count as usize * chunks.size,
        "bytes are missing"
    );
    Ok(())
}

/// Submits a job for each repetition of the comments, waits for all, and reads their results.
async fn batch(app: &NApp, order: &Order) -> Result<()> {
    let name = SystemTime::UNIX_EPOCH.elapsed()?.as_nanos().to_string();
    let mut jobs = app.submitter("hub", "echo", JobOptions::default().batch(&name));
    for _ in 0..order.count {
        jobs.push(None, order).await?;
    }
    jobs.flush().await?;
    while app
        .batches("hub", Some(&name))
        .await?
        .iter()
        .any(|it| it.unfinished() > 0)
    {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let (mut query, mut count) = (JobQuery::default(), 0);
    (query.batch, query.limit) = (Some(name), Some(256));
    loop {
        let page = app.job_results("hub", &query).await?;
        for job in page.jobs {
            job.result
                .context("a result is missing")?
                .decode::<Order>()?;
            count += 1;
        }
        query.cursor = page.next;
        if page.next.is_none() {
            ensure!(count == order.count, "jobs are missing");
            return Ok(());
        }
    }
}
