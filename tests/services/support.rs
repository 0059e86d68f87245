use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use nacp::connection::MemoryTransport;
use nacp::jobs::TypedContext;
use nacp::service::{Client, Source};
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, Builder, CallError, HandlerError, Handlers, Headers, NApp};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

pub(crate) type Out<T = ()> = Result<T, HandlerError>;

#[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("{0} is unlucky")]
pub(crate) struct Unlucky(pub(crate) u32);

pub(crate) const UNLUCKY: CallError<Unlucky> = CallError::Service(Unlucky(13));

/// Each method with a typed error fails at the number 13.
#[nacp::service]
pub(crate) trait Numbers {
    async fn check(&self, n: u32) -> Result<u32, Unlucky>;
    async fn headers(&self, ctx: AbilityContext) -> Out<Headers>;
    async fn nap(&self, millis: u64) -> Out;
    #[nacp(sequential)]
    async fn nap_in_turn(&self, millis: u64) -> Out {
        self.nap(millis).await
    }
    #[nacp(at_most = 1)]
    async fn work(&self, ctx: TypedContext<u32>, n: u32) -> Result<u32, Unlucky>;
    async fn count(
        &self,
        from: u32,
        to: u32,
        output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>>;
    async fn sum(&self, input: Receiver<u32>) -> Result<u32, CallError<Unlucky>>;
    async fn echo(
        &self,
        input: Receiver<u32>,
        output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>>;
}

#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    pub(crate) fn push(&self, entry: impl ToString) {
        self.0.lock().unwrap().push(entry.to_string());
    }

    /// Removes the entries, once everything that is ready has run.
    pub(crate) async fn take(&self) -> Vec<String> {
        sleep(ms(10)).await;
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl Numbers for Log {
    async fn check(&self, n: u32) -> Result<u32, Unlucky> {
        if n == 13 { Err(Unlucky(n)) } else { Ok(n) }
    }

    async fn headers(&self, ctx: AbilityContext) -> Out<Headers> {
        Ok(ctx.headers().clone())
    }

    async fn nap(&self, millis: u64) -> Out {
        self.push(millis);
        sleep(ms(millis)).await;
        Ok(())
    }

    async fn work(&self, ctx: TypedContext<u32>, n: u32) -> Result<u32, Unlucky> {
        self.push(n);
        ctx.progress(&n).unwrap();
        sleep(ms(100)).await;
        self.check(n).await
    }

    async fn count(
        &self,
        from: u32,
        to: u32,
        mut output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>> {
        for n in from..to {
            let n = self.check(n).await.map_err(CallError::Service)?;
            output.send(n).await.inspect_err(|_| self.push("stopped"))?;
        }
        Ok(())
    }

    async fn sum(&self, mut input: Receiver<u32>) -> Result<u32, CallError<Unlucky>> {
        let mut sum = 0;
        while let Some(n) = input.recv().await.inspect_err(|_| self.push("cut"))? {
            if let Err(error) = self.check(n).await {
                // The caller learns that the input is closed long before it learns why.
                drop(input);
                sleep(ms(1000)).await;
                return Err(CallError::Service(error));
            }
            sum += n;
        }
        Ok(sum)
    }

    async fn echo(
        &self,
        mut input: Receiver<u32>,
        mut output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>> {
        while let Some(n) = input.recv().await? {
            output
                .send(self.check(n).await.map_err(CallError::Service)?)
                .await?;
        }
        Ok(())
    }
}

pub(crate) async fn numbers() -> (NumbersClient, Log) {
    numbers_with(|handlers| handlers).await
}

pub(crate) async fn numbers_with(
    change: impl FnOnce(Handlers) -> Handlers,
) -> (NumbersClient, Log) {
    let log = Log::default();
    let client = Client::local(change(log.clone().into_handlers())).await;
    (client.unwrap().into(), log)
}

pub(crate) fn server() -> Builder {
    NApp::builder("server").handlers(Log::default().into_handlers())
}

/// Starts a server, and an app that is connected to it.
pub(crate) async fn pair(server: Builder) -> (NApp, NApp) {
    let network = MemoryTransport::new();
    let server = server.transport(network.clone()).listen("here").start();
    let app = NApp::builder("client")
        .transport(network)
        .stream_window(1024)
        .start();
    let (server, app) = (server.await.unwrap(), app.await.unwrap());
    app.connect("server@here").await.unwrap();
    (server, app)
}

pub(crate) fn source(
    items: impl Iterator<Item = u32> + Send + 'static,
) -> impl Source<u32, Error = io::Error> {
    stream::iter(items).map(io::Result::Ok)
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
