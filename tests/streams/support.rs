use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use nacp::connection::Reconnect;
use nacp::stream::{Receiver, Sender, StreamError};
use nacp::{Builder, Job, JobContext, NApp};
use nacp_test_support::network::{Interface, Network};
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, mpsc, oneshot};

pub(crate) type Done<T = ()> = Result<T, StreamError>;

pub(crate) struct Apps {
    pub(crate) network: Arc<Network>,
    pub(crate) server: NApp,
    pub(crate) client: NApp,
    handlers: Mutex<mpsc::UnboundedReceiver<Handler>>,
}

/// A running handler, whose part the test plays.
pub(crate) struct Handler {
    pub(crate) ctx: JobContext,
    pub(crate) input: Receiver<u32>,
    pub(crate) output: Sender<u32>,
    pub(crate) result: oneshot::Sender<Result<(), &'static str>>,
}

pub(crate) fn node(network: &Arc<Network>, app: &str) -> Builder {
    let interface = Interface {
        network: Arc::clone(network),
        app: app.to_owned(),
    };
    NApp::builder(app)
        .transport(interface)
        .reconnect(Reconnect::after(Duration::from_millis(1)))
}

pub(crate) async fn cat(
    _: JobContext,
    (): (),
    input: Receiver<Bytes>,
    output: Sender<Bytes>,
) -> Done {
    output.send_from(input).await
}

pub(crate) async fn count(_: JobContext, to: u32, output: Sender<u32>) -> Done {
    output.send_from(source(0..to)).await
}

impl Apps {
    pub(crate) async fn new() -> Self {
        Self::with(|app| app).await
    }

    /// Configures both apps alike. Each has the jobs `cat`, `count` and, with one slot, `puppet`.
    pub(crate) async fn with(configure: fn(Builder) -> Builder) -> Self {
        let (network, (started, handlers)) = (Arc::default(), mpsc::unbounded_channel());
        let puppet = async |started: mpsc::UnboundedSender<Handler>,
                            ctx,
                            (): (),
                            input: Receiver<u32>,
                            output: Sender<u32>| {
            let (result, returned) = oneshot::channel();
            started
                .send(Handler {
                    ctx,
                    input,
                    output,
                    result,
                })
                .unwrap();
            returned.await.unwrap_or(Ok(()))
        };
        let start = |app| {
            let jobs = node(&network, app).job("cat", cat).job("count", count);
            configure(jobs.job("puppet", (started.clone(), puppet)).at_most(1))
                .listen(app)
                .start()
        };
        let (server, client) = (
            start("server").await.unwrap(),
            start("client").await.unwrap(),
        );
        client.connect("server@server").await.unwrap();
        // A stalled stream then fails its test instead of hanging it.
        let apps = [server.clone(), client.clone()];
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(3600)).await;
            apps.iter().for_each(NApp::terminate_now);
        });
        Self {
            network,
            server,
            client,
            handlers: Mutex::new(handlers),
        }
    }

    pub(crate) async fn open<I, O>(&self, name: &str) -> (Sender<I>, Receiver<O>, Job) {
        self.client.run("server", name, &()).open().await.unwrap()
    }

    pub(crate) async fn handler(&self) -> Handler {
        self.handlers.lock().await.recv().await.unwrap()
    }

    pub(crate) async fn puppet(&self) -> (Sender<u32>, Receiver<u32>, Job, Handler) {
        let (input, output, job) = self.open("puppet").await;
        (input, output, job, self.handler().await)
    }
}

pub(crate) fn source<T>(
    items: impl IntoIterator<Item = T>,
) -> impl Stream<Item = Result<T, Infallible>> {
    stream::iter(items).map(Ok)
}

/// Reads to the end, and returns the items with `end` or the error.
pub(crate) async fn drain<T: DeserializeOwned + 'static>(
    mut receiver: Receiver<T>,
) -> (Vec<T>, String) {
    let mut items = Vec::new();
    loop {
        match receiver.recv().await {
            Ok(Some(item)) => items.push(item),
            Ok(None) => return (items, "end".to_owned()),
            Err(error) => return (items, error.to_string()),
        }
    }
}

/// Returns `None` if the future is still pending when everything else has been idle for a virtual second.
pub(crate) async fn unless_blocked<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(Duration::from_secs(1), future)
        .await
        .ok()
}
