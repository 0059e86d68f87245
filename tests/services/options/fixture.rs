//! A server that logs what its handlers see, and each way to send it a request.

use std::collections::BTreeMap;
use std::future::pending;

use futures_util::future::LocalBoxFuture;
use nacp::connection::MemoryTransport;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, Handlers, Headers, JobContext, NApp, RequestError};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::support::{Log, Out, ms};

/// The header `mode` makes a method `wait` until it is stopped, or makes a job `fail` unless it resumes.
#[nacp::service(prefix = "")]
pub(super) trait Probe {
    async fn ask(&self, ctx: AbilityContext) -> Out;
    async fn job(&self, ctx: JobContext) -> Out;
    async fn upload(&self, ctx: JobContext, mut input: Receiver<u32>) -> Out {
        input.recv().await?;
        self.job(ctx).await
    }
    async fn download(&self, ctx: JobContext, _: Sender<u32>) -> Out {
        self.job(ctx).await
    }
}

impl Probe for Log {
    async fn ask(&self, ctx: AbilityContext) -> Out {
        observe(self, ctx.headers(), ctx.deadline(), ctx.given_up()).await
    }

    async fn job(&self, ctx: JobContext) -> Out {
        if ctx.headers().get("mode").is_none_or(|mode| mode != "fail") {
            return observe(self, ctx.headers(), ctx.deadline(), ctx.interrupted()).await;
        }
        let is_resumed = ctx.last_checkpoint()?.unwrap_or(false);
        self.push(if is_resumed { "resumed" } else { "started" });
        ctx.checkpoint(&true).await?;
        ctx.part(&()).await?;
        if is_resumed {
            Ok(())
        } else {
            Err("broken".into())
        }
    }
}

async fn observe(
    log: &Log,
    headers: &Headers,
    deadline: Option<Instant>,
    stop: impl Future,
) -> Out {
    if !headers.contains_key("mode") {
        log.push(format!("{:?}", BTreeMap::from_iter(headers)));
        return Ok(());
    }
    log.push(format!("{:?}", deadline.map(|at| at - Instant::now())));
    stop.await;
    log.push("stopped");
    // A response would race with the caller's own error.
    pending().await
}

pub(super) struct Fixture {
    pub(super) network: MemoryTransport,
    pub(super) log: Log,
    pub(super) app: NApp,
    pub(super) server: NApp,
    pub(super) named: ProbeClient,
    pub(super) any: ProbeClient,
}

impl Fixture {
    pub(super) async fn new() -> Self {
        let (network, log) = (MemoryTransport::new(), Log::default());
        let app = NApp::builder("client").transport(network.clone());
        let app = app.listen("here").start().await.unwrap();
        Self::of(network, log, app).await
    }

    async fn of(network: MemoryTransport, log: Log, app: NApp) -> Self {
        Self {
            server: serve(&network, "server", &log).await,
            named: ProbeClient::new(&app, "server"),
            any: ProbeClient::any(&app),
            network,
            log,
            app,
        }
    }

    /// The client reaches the server through a gateway, and waits for it.
    pub(super) async fn behind_gateway() -> (Self, NApp) {
        let (network, log) = (MemoryTransport::new(), Log::default());
        let gateway = NApp::builder("gateway")
            .gateway()
            .transport(network.clone());
        let gateway = gateway.listen("here").start().await.unwrap();
        let app = NApp::builder("client")
            .transport(network.clone())
            .start()
            .await
            .unwrap();
        app.connect("gateway@here").forever().unwrap();
        (Self::of(network, log, app).await, gateway)
    }

    pub(super) async fn next_server(&self) -> NApp {
        serve(&self.network, "server", &self.log).await
    }

    pub(super) async fn second_server(&self) -> (NApp, Log) {
        let log = Log::default();
        (serve(&self.network, "second", &log).await, log)
    }

    /// Returns the context of a handler that has 1 s left, and the task of its caller.
    pub(super) async fn parent(&self) -> (AbilityContext, JoinHandle<Result<(), RequestError>>) {
        let (sender, mut contexts) = mpsc::unbounded_channel();
        let hold =
            async |sender: mpsc::UnboundedSender<AbilityContext>, ctx: AbilityContext, (): ()| {
                sender.send(ctx).unwrap();
                pending::<Out>().await
            };
        let handlers = Handlers::default().ability("hold", (sender, hold));
        self.app.add_handlers(handlers).unwrap();
        let caller = tokio::spawn(self.server.request("client", "hold", &()).timeout(ms(1000)));
        (contexts.recv().await.unwrap(), caller)
    }
}

async fn serve(network: &MemoryTransport, name: &str, log: &Log) -> NApp {
    let server = NApp::builder(name).transport(network.clone());
    let server = server
        .handlers(log.clone().into_handlers())
        .start()
        .await
        .unwrap();
    server.connect("here").await.unwrap();
    tokio::time::sleep(ms(10)).await;
    server
}

/// Makes a request in one way, with these options, and waits for its result.
macro_rules! send {
    (request $it:ident $($o:tt)*) => { $it.app.request("server", "ask", &Headers::new())$($o)*.await };
    (request_raw $it:ident $($o:tt)*) => { $it.app.request_raw("server", "ask", nacp::Payload::empty())$($o)*.await.map(drop) };
    (request_any $it:ident $($o:tt)*) => { $it.app.request_any("ask", &Headers::new())$($o)*.await };
    (request_any_start $it:ident $($o:tt)*) => { $it.app.request_any::<()>("ask", &Headers::new())$($o)*.start()?.response().await };
    (run $it:ident $($o:tt)*) => { $it.app.run("server", "job", &Headers::new())$($o)*.await?.response().await };
    (run_any $it:ident $($o:tt)*) => { $it.app.run_any("job", &Headers::new())$($o)*.await };
    (run_any_start $it:ident $($o:tt)*) => { $it.app.run_any::<()>("job", &Headers::new())$($o)*.start()?.response().await };
    (open $it:ident $($o:tt)*) => { $it.app.run("server", "download", &Headers::new())$($o)*.open::<(), u32>().await?.2.response().await };
    (open_any $it:ident $($o:tt)*) => { $it.app.run_any("download", &Headers::new())$($o)*.open::<(), u32>().await?.2.response().await };
    (call $it:ident $($o:tt)*) => { Ok($it.named.ask()$($o)*.await?) };
    (call_any $it:ident $($o:tt)*) => { Ok($it.any.ask()$($o)*.await?) };
    (job $it:ident $($o:tt)*) => { Ok($it.named.job()$($o)*.await?) };
    (job_any $it:ident $($o:tt)*) => { Ok($it.any.job()$($o)*.await?) };
    (upload $it:ident $($o:tt)*) => { Ok($it.named.upload(source(0..0))$($o)*.await?) };
    (upload_any $it:ident $($o:tt)*) => { Ok($it.any.upload(source(0..0))$($o)*.await?) };
    (download $it:ident $($o:tt)*) => { Ok($it.named.download()$($o)*.recv().await.map(drop)?) };
    (download_any $it:ident $($o:tt)*) => { Ok($it.any.download()$($o)*.recv().await.map(drop)?) };
}

/// Lists a function for each of the ways, which sends a request with these options. They may use the value `$with`.
macro_rules! ways {
    (all, $($rest:tt)*) => {
        ways!([
            request request_raw request_any request_any_start run run_any run_any_start open open_any
            call call_any job job_any upload upload_any download download_any
        ], $($rest)*)
    };
    (balanced, $($rest:tt)*) => {
        ways!([request_any run_any run_any_start open_any call_any job_any upload_any download_any], $($rest)*)
    };
    (jobs, $($rest:tt)*) => { ways!([run run_any run_any_start job job_any], $($rest)*) };
    ($ways:tt, $options:tt) => { ways!($ways, |_none: ()| $options) };
    ([$($way:ident)+], |$with:ident: $type:ty| $options:tt) => {
        [$((stringify!($way), ways!(@$way $with $type, $options))),+]
    };
    (@$way:ident $with:ident $type:ty, { $($options:tt)* }) => {{
        let way: $crate::options::fixture::Way<$type> = |it, $with| Box::pin(async move { send!($way it $($options)*) });
        way
    }};
}

pub(super) type Way<T> =
    for<'a> fn(&'a Fixture, &'a T) -> LocalBoxFuture<'a, Result<(), RequestError>>;

pub(super) use {send, ways};
