//! A client under `forever()`, and servers that log what they start.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{TryStreamExt as _, stream};
use nacp::connection::MemoryTransport;
use nacp::jobs::Signal;
use nacp::stream::{Receiver, Sender};
use nacp::{Builder, HandlerError, JobContext, NApp, RequestError};
use tokio::task::JoinHandle;
use tokio::time::sleep;

type Out<T = u32> = Result<T, HandlerError>;

#[nacp::service(prefix = "")]
pub(super) trait Work {
    async fn call(&self, n: u32) -> Out;
    async fn job(&self, _: JobContext, n: u32) -> Out {
        self.call(n).await
    }
    async fn echo(&self, n: u32, mut input: Receiver<u32>, mut output: Sender<u32>) -> Out<()> {
        self.call(n).await?;
        while let Some(item) = input.recv().await? {
            output.send(item).await?;
        }
        Ok(())
    }
    async fn slow_call(&self, seconds: u32) -> Out {
        self.call(seconds).await?;
        sleep(secs(seconds.into())).await;
        Ok(seconds)
    }
    /// Gives up as a command-line worker does when its machine shuts down.
    async fn hand_back(&self, _: JobContext, refusal: serde_json::Value) -> Out {
        self.call(0).await?;
        Err(HandlerError::custom(
            "processor-rejected",
            nacp::Payload::new(&refusal)?,
        ))
    }
    /// Its result waits behind a part.
    async fn slow_part(&self, ctx: JobContext, seconds: u32) -> Out {
        self.slow_call(seconds).await?;
        ctx.part(&()).await?;
        Ok(seconds)
    }
    #[nacp(at_most = 1)]
    async fn slow_job(&self, ctx: JobContext, seconds: u32) -> Out {
        self.slow_call(seconds).await?;
        ctx.pause_point().await?;
        Ok(seconds)
    }
}

#[derive(Clone, Default)]
pub(super) struct Starts(Arc<Mutex<Vec<u32>>>);

impl Starts {
    pub(super) fn take(&self) -> Vec<u32> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl Work for Starts {
    async fn call(&self, n: u32) -> Out {
        self.0.lock().unwrap().push(n);
        Ok(n)
    }
}

/// Returns the job's first `count` inputs.
async fn collect(ctx: JobContext, count: usize) -> Out<Vec<u32>> {
    let mut inputs = Vec::new();
    while inputs.len() < count
        && let Some(Signal::Normal(input)) = ctx.next_signal().await
    {
        inputs.push(input.decode()?);
    }
    Ok(inputs)
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Path {
    Named,
    Unnamed,
    Gateway,
}

pub(super) const PATHS: [Path; 3] = [Path::Named, Path::Unnamed, Path::Gateway];

pub(super) struct Site {
    pub(super) network: MemoryTransport,
    starts: Starts,
    pub(super) gateway: Option<NApp>,
    pub(super) app: NApp,
    pub(super) client: WorkClient,
}

impl Site {
    pub(super) async fn new(path: Path) -> Self {
        Self::with(path, |client| client).await
    }

    pub(super) async fn with(path: Path, configure: fn(Builder) -> Builder) -> Self {
        let network = MemoryTransport::new();
        let app = configure(NApp::builder("client").transport(network.clone()));
        let app = app.start().await.unwrap();
        let target = match path {
            Path::Named => "server@here",
            Path::Unnamed => "here",
            Path::Gateway => "gateway@here",
        };
        app.connect(target).forever().unwrap();
        let mut site = Self {
            network,
            starts: Starts::default(),
            gateway: None,
            client: WorkClient::new(&app, "server"),
            app,
        };
        if path == Path::Gateway {
            site.start_gateway().await;
        }
        site
    }

    pub(super) async fn start_gateway(&mut self) {
        let gateway = NApp::builder("gateway").gateway().listen("here");
        self.gateway = Some(
            gateway
                .transport(self.network.clone())
                .start()
                .await
                .unwrap(),
        );
    }

    /// Starts a server, and lets every backoff pass.
    pub(super) async fn serve(&self) -> NApp {
        self.serve_with(|server| server).await
    }

    pub(super) async fn serve_with(&self, configure: fn(Builder) -> Builder) -> NApp {
        let mut server = configure(NApp::builder("server"))
            .transport(self.network.clone())
            .handlers(self.starts.clone().into_handlers())
            .job("collect", collect);
        if self.gateway.is_none() {
            server = server.listen("here");
        }
        let server = server.start().await.unwrap();
        if self.gateway.is_some() {
            server.connect("gateway@here").forever().unwrap();
        }
        sleep(secs(5)).await;
        server
    }

    pub(super) fn starts(&self) -> Vec<u32> {
        self.starts.take()
    }

    /// Sends a call, a job or a stream, in turn, for each number.
    pub(super) async fn send(&self, numbers: std::ops::Range<u32>) -> Vec<Sent> {
        let mut sent = Vec::new();
        for n in numbers {
            sent.push(spawn(request(self.client.clone(), n)).await);
        }
        sent
    }
}

fn request(client: WorkClient, n: u32) -> BoxFuture<'static, Result<u32, RequestError>> {
    Box::pin(async move {
        Ok(match n % 3 {
            0 => client.call(n).await?,
            1 => client.job(n).await?,
            _ => {
                let echoed = client.echo(n, stream::iter([std::io::Result::Ok(n)]));
                echoed.try_collect::<Vec<_>>().await?.iter().sum()
            }
        })
    })
}

pub(super) type Sent = JoinHandle<Result<u32, RequestError>>;

/// Spawns a request, and lets it get as far as it can in a millisecond.
pub(super) async fn spawn<E: Into<RequestError>>(
    request: impl IntoFuture<Output = Result<u32, E>, IntoFuture: Send + 'static>,
) -> Sent {
    let request = request.into_future();
    let task = tokio::spawn(async move { request.await.map_err(Into::into) });
    sleep(Duration::from_millis(1)).await;
    task
}

pub(super) async fn results(sent: Vec<Sent>) -> Vec<Result<u32, RequestError>> {
    let all = futures_util::future::try_join_all(sent);
    tokio::time::timeout(secs(3600), all)
        .await
        .unwrap()
        .unwrap()
}

pub(super) fn drain(server: &NApp) -> JoinHandle<()> {
    let server = server.clone();
    tokio::spawn(async move { _ = server.drain(secs(600)).await })
}

pub(super) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
