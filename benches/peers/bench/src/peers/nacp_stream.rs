//! nacp's typed streams, with the default settings.

use std::{convert::Infallible, iter::repeat_n, net::SocketAddr};

use ::nacp::{
    JobContext, NApp,
    stream::{Receiver, Sender, StreamError},
};
use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{Stream, TryStreamExt, future::BoxFuture, stream};

use super::{
    Peer,
    nacp::{SERVER, connected, listening, typed_echo},
};
use crate::streams::{ROWS, StreamPeer, consume};

type Done = Result<(), StreamError>;

async fn echo(
    _: JobContext,
    (): (),
    mut input: Receiver<Bytes>,
    mut output: Sender<Bytes>,
) -> Done {
    while let Some(item) = input.recv().await? {
        output.send(super::answer(item)).await?;
    }
    Ok(())
}

async fn upload(_: JobContext, (): (), mut input: Receiver<Bytes>) -> Done {
    while let Some(item) = input.recv().await? {
        consume(&item).await;
    }
    Ok(())
}

async fn rows(_: JobContext, row: Bytes, output: Sender<Bytes>) -> Done {
    output.send_from(repeated(row, ROWS)).await
}

fn repeated(item: Bytes, count: usize) -> impl Stream<Item = Result<Bytes, Infallible>> {
    stream::iter(repeat_n(Ok(item), count))
}

pub struct Duplex {
    client: NApp,
    requests: Sender<Bytes>,
    responses: Receiver<Bytes>,
}

impl Duplex {
    async fn open(client: NApp) -> Result<Self> {
        let (requests, responses, _) = client.run(SERVER, "echo", &()).open().await?;
        Ok(Duplex {
            client,
            requests,
            responses,
        })
    }
}

impl Peer for Duplex {
    async fn serve(_: Option<SocketAddr>) -> Result<SocketAddr> {
        let server = NApp::builder(SERVER).ability("typed", typed_echo);
        listening(
            server
                .job("echo", echo)
                .job("upload", upload)
                .job("rows", rows),
        )
        .await
    }

    async fn connect(addr: SocketAddr) -> Result<Self> {
        Self::open(connected(addr).await?).await
    }

    async fn request(&mut self, payload: &Bytes) -> Result<()> {
        self.pipeline(1, 1, payload).await
    }

    async fn pipeline(&mut self, count: u64, window: u64, payload: &Bytes) -> Result<()> {
        for _ in 0..window.min(count) {
            self.requests.send(payload.clone()).await?;
        }
        for received in 0..count {
            self.responses.recv().await?.context("ended")?;
            if received + window < count {
                self.requests.send(payload.clone()).await?;
            }
        }
        Ok(())
    }

    async fn publish(&mut self, count: u64, payload: &Bytes) -> Result<()> {
        let (input, _, mut job) = self
            .client
            .run(SERVER, "upload", &())
            .open::<Bytes, ()>()
            .await?;
        input
            .send_from(repeated(payload.clone(), count as usize))
            .await?;
        Ok(job.response().await?)
    }
}

impl StreamPeer for Duplex {
    fn sibling(&self) -> impl Future<Output = Result<Self>> + Send {
        Self::open(self.client.clone())
    }

    async fn rows(&mut self, row: &Bytes) -> Result<usize> {
        let (_, rows, _) = self
            .client
            .run(SERVER, "rows", row)
            .open::<(), Bytes>()
            .await?;
        Ok(rows.try_collect::<Vec<_>>().await?.len())
    }

    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>> {
        let request = self.client.request::<Bytes>(SERVER, "typed", payload);
        Box::pin(async move { Ok(request.await.map(drop)?) })
    }
}
