//! A service with long-lived methods, on a network that can fail.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, Builder, CallError, JobContext, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tokio::sync::{broadcast, watch};
use tokio::time::{sleep, timeout};

use crate::support::{Out, Unlucky, ms};

#[nacp::service(cancel)]
pub(crate) trait Feed {
    /// Fails if the level is 13 when it is opened.
    async fn level(&self) -> Result<watch::Receiver<u32>, Unlucky>;
    async fn events(&self, output: Sender<u32>) -> Out;
    /// Counts as running for so long.
    async fn call(&self, seconds: u64) -> Out;
    #[nacp(cancel = false)]
    async fn careful_call(&self, seconds: u64) -> Out {
        self.call(seconds).await
    }
    async fn early_call(&self, ctx: AbilityContext, seconds: u64) -> Out {
        ctx.respond(&()).await?;
        self.call(seconds).await
    }
    async fn job(&self, _: JobContext, seconds: u64) -> Out {
        self.call(seconds).await
    }
    async fn upload(&self, _input: Receiver<u32>) -> Out {
        self.call(DAY).await
    }
    #[nacp(at_most = 1)]
    async fn quiet(&self, mut output: Sender<u32>) -> Out {
        output.send(0).await?;
        self.call(DAY).await
    }
    #[nacp(cancel = false, at_most = 1)]
    async fn ticks(&self, mut output: Sender<u32>) -> Out {
        loop {
            output.send(0).await?;
            sleep(ms(10)).await;
        }
    }
    async fn stuck(&self) -> Out<watch::Receiver<u32>> {
        pending().await
    }
}

pub(crate) const DAY: u64 = 86_400;

#[derive(Clone)]
pub(crate) struct Site {
    pub(crate) network: Arc<Network>,
    pub(crate) level: watch::Sender<u32>,
    pub(crate) events: broadcast::Sender<u32>,
}

impl Feed for Site {
    async fn level(&self) -> Result<watch::Receiver<u32>, Unlucky> {
        if *self.level.borrow() == 13 {
            return Err(Unlucky(13));
        }
        Ok(self.level.subscribe())
    }

    async fn events(&self, mut output: Sender<u32>) -> Out {
        let mut events = self.events.subscribe();
        loop {
            output.send(events.recv().await?).await?;
        }
    }

    async fn call(&self, seconds: u64) -> Out {
        let _running = self.level.subscribe();
        sleep(secs(seconds)).await;
        Ok(())
    }
}

impl Site {
    pub(crate) fn new() -> Self {
        Self {
            network: Arc::default(),
            level: watch::Sender::new(0),
            events: broadcast::Sender::new(1024),
        }
    }

    pub(crate) fn app(&self, name: &str) -> Builder {
        NApp::builder(name).transport(Interface {
            network: Arc::clone(&self.network),
            app: name.to_owned(),
        })
    }

    pub(crate) fn server(&self, name: &str) -> Builder {
        self.app(name)
            .handlers(self.clone().into_handlers())
            .listen(name)
    }

    pub(crate) async fn serve(&self, name: &str) -> NApp {
        self.server(name).start().await.unwrap()
    }

    pub(crate) async fn dial(&self, name: &str, peers: &[&str]) -> NApp {
        let app = self.app(name).start().await.unwrap();
        for peer in peers {
            app.connect(format!("{peer}@{peer}")).forever().unwrap();
        }
        app
    }

    /// Counts the running handlers, once everything that is ready has run.
    pub(crate) async fn running(&self) -> usize {
        sleep(ms(10)).await;
        self.level.receiver_count() + self.events.receiver_count()
    }
}

/// Returns a site with its server, a connected app, and that app's client.
pub(crate) async fn feed() -> (Site, NApp, NApp, FeedClient) {
    feed_with(|server| server).await
}

pub(crate) async fn feed_with(
    change: impl FnOnce(Builder) -> Builder,
) -> (Site, NApp, NApp, FeedClient) {
    let site = Site::new();
    let server = change(site.server("server")).start().await.unwrap();
    let app = site.dial("client", &["server"]).await;
    app.wait_online(server.app_id()).await.unwrap();
    let client = FeedClient::new(&app, "server");
    (site, server, app, client)
}

/// Returns `None` if the future is still pending after a virtual second.
pub(crate) async fn soon<T>(future: impl IntoFuture<Output = T>) -> Option<T> {
    timeout(secs(1), future).await.ok()
}

pub(crate) const fn failed<T, E>(error: RequestError) -> Result<T, CallError<E>> {
    Err(CallError::Request(error))
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
