//! The same handlers under nacp and under axum.

use std::convert::Infallible;
use std::iter::repeat_n;

use anyhow::Result;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, post};
use axum::serve::ListenerExt as _;
use axum::{Json, Router};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use nacp::stream::{Receiver, Sender, watched};
use nacp::{AbilityContext, HandlerError, JobContext, NApp};
use tokio::net::TcpListener;
use tokio::sync::{broadcast, watch};

use crate::{Chunks, Comment, Order};

type Handled<T = ()> = Result<T, HandlerError>;

type Events = broadcast::Sender<Bytes>;

pub async fn nacp(address: &str) -> Result<()> {
    let latest = watch::Sender::new(Vec::<Comment>::new());
    let set = async |latest: watch::Sender<_>, _: AbilityContext, order: Order| {
        latest.send_replace(order.comments);
        Handled::Ok(())
    };
    let follow =
        async |latest: watch::Sender<_>, _: JobContext, (): ()| Handled::Ok(latest.subscribe());
    let _app = NApp::builder("server")
        .listen(address)
        .ability("echo", async |order: Order| Handled::Ok(order))
        .ability("burst", burst)
        .ability("set", (latest.clone(), set))
        .job("latest", watched((latest, follow)))
        .job("report", report)
        .job("items", items)
        .job("download", download)
        .job("upload", upload)
        .start()
        .await?;
    std::future::pending().await
}

pub async fn worker(hub: &str) -> Result<()> {
    let echo = async |_: JobContext, order: Order| Handled::Ok(order);
    let app = NApp::builder("worker")
        .job("echo", echo)
        .at_most(64)
        .start()
        .await?;
    app.connect(hub).await?;
    std::future::pending().await
}

async fn burst(ctx: AbilityContext, order: Order) -> Handled {
    for _ in 0..order.count {
        ctx.napp().emit("comments", &order.comments)?;
    }
    Ok(())
}

async fn report(ctx: JobContext, order: Order) -> Handled {
    for _ in 0..order.count {
        ctx.progress(&order.comments)?;
    }
    Ok(())
}

async fn items(_: JobContext, order: Order, mut out: Sender<Vec<Comment>>) -> Handled {
    for comments in repeat_n(order.comments, order.count as usize) {
        out.send(comments).await?;
    }
    Ok(())
}

async fn download(_: JobContext, chunks: Chunks, mut out: Sender<Bytes>) -> Handled {
    for chunk in chunks.iter() {
        out.send(chunk).await?;
    }
    Ok(())
}

async fn upload(_: JobContext, (): (), mut input: Receiver<Bytes>) -> Handled<usize> {
    let mut size = 0;
    while let Some(chunk) = input.recv().await? {
        size += chunk.len();
    }
    Ok(size)
}

pub async fn http(address: &str) -> Result<()> {
    let items = async |Json(order): Json<Order>| {
        let lines = repeat_n(order.comments, order.count as usize).map(|it| line(&it));
        Body::from_stream(stream::iter(lines))
    };
    let download = async |Json(chunks): Json<Chunks>| {
        Body::from_stream(stream::iter(chunks.iter().map(Ok::<_, Infallible>)))
    };
    let events = broadcast::Sender::new(1024);
    let burst = async |State(events): State<Events>, Json(order): Json<Order>| {
        for _ in 0..order.count {
            let _ = line(&order.comments).map(|line| events.send(line));
        }
    };
    let follow = async |State(events): State<Events>| {
        let next = async |mut events: broadcast::Receiver<_>| Some((events.recv().await, events));
        // The empty line tells the client that it has subscribed.
        let first = stream::iter([Ok(Bytes::from_static(b"\n"))]);
        Body::from_stream(first.chain(stream::unfold(events.subscribe(), next)))
    };
    let upload = async |body: Body| {
        let add = async |size, chunk: Bytes| Ok(size + chunk.len());
        Json(body.into_data_stream().try_fold(0, add).await.ok())
    };
    let router = Router::new()
        .route("/echo", post(async |order: Json<Order>| order))
        .route("/items", post(items))
        .route("/download", post(download))
        .route("/upload", post(upload))
        .route("/burst", post(burst))
        .route("/events", get(follow))
        .with_state(events);
    let listener = TcpListener::bind(address).await?;
    Ok(axum::serve(listener.tap_io(|it| _ = it.set_nodelay(true)), router).await?)
}

fn line(comments: &[Comment]) -> serde_json::Result<Bytes> {
    let mut line = serde_json::to_vec(comments)?;
    line.push(b'\n');
    Ok(line.into())
}
