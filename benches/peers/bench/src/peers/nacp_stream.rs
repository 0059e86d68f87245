//! nacp's typed streams, with the default settings.

use std::{convert::Infallible, iter::repeat_n, net::SocketAddr};

use ::nacp::{
    JobContext, NApp,
    stream::{Receiver, Sender, StreamError},
};
use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{
    Stream, StreamExt, TryStreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};

use super::streaming::{StreamPeer, consume};
use super::{
    Kind, Peer,
    nacp::{SERVER, connected, listening, typed_echo},
    payload,
};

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

async fn download(_: JobContext, (count, len): (usize, usize), output: Sender<Bytes>) -> Done {
    let item = payload(Kind::Notification, len);
    output.send_from(repeated(item, count)).await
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
                .job("download", download),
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

    async fn download(
        &mut self,
        count: usize,
        len: usize,
    ) -> Result<BoxStream<'static, Result<Bytes>>> {
        let job = self.client.run(SERVER, "download", &(count, len));
        let (_, items, _) = job.open::<(), Bytes>().await?;
        Ok(items.err_into().boxed())
    }

    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>> {
        super::nacp::typed_call(&self.client, payload)
    }
}
