//! The same handlers under nacp and under axum.

use std::convert::Infallible;
use std::iter::repeat_n;

use anyhow::Result;
use axum::body::Body;
use axum::routing::post;
use axum::serve::ListenerExt as _;
use axum::{Json, Router};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, HandlerError, JobContext, NApp};
use tokio::net::TcpListener;

use crate::{Comment, Order};

type Handled<T = ()> = Result<T, HandlerError>;

pub static CHUNK: [u8; 64 << 10] = [7; _];

pub async fn nacp(address: &str) -> Result<()> {
    let _app = NApp::builder("server")
        .listen(address)
        .ability("echo", async |order: Order| Handled::Ok(order))
        .ability("burst", burst)
        .job("report", report)
        .job("items", items)
        .job("download", download)
        .job("upload", upload)
        .start()
        .await?;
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

async fn download(_: JobContext, order: Order, mut out: Sender<Bytes>) -> Handled {
    for _ in 0..order.count {
        out.send(Bytes::from_static(&CHUNK)).await?;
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
        let lines = repeat_n(order.comments, order.count as usize).map(|comments| {
            let mut line = serde_json::to_vec(&comments)?;
            line.push(b'\n');
            serde_json::Result::Ok(line)
        });
        Body::from_stream(stream::iter(lines))
    };
    let download = async |Json(order): Json<Order>| {
        let chunks = stream::repeat(Ok::<_, Infallible>(Bytes::from_static(&CHUNK)));
        Body::from_stream(chunks.take(order.count as usize))
    };
    let upload = async |body: Body| {
        let add = async |size, chunk: Bytes| Ok(size + chunk.len());
        Json(body.into_data_stream().try_fold(0, add).await.ok())
    };
    let router = Router::new()
        .route("/echo", post(async |order: Json<Order>| order))
        .route("/items", post(items))
        .route("/download", post(download))
        .route("/upload", post(upload));
    let listener = TcpListener::bind(address).await?;
    Ok(axum::serve(listener.tap_io(|it| _ = it.set_nodelay(true)), router).await?)
}
