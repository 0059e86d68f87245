//! A generated call, and its hand-written twin with the same name, argument and shared state.

use std::sync::Arc;

use nacp::{HandlerError, Handlers, NApp};
use serde::{Deserialize, Serialize};

use crate::Error;

#[nacp::service]
trait Echo {
    async fn echo(&self, text: String) -> Result<String, HandlerError>;
}

struct Mirror;

impl Echo for Mirror {
    async fn echo(&self, text: String) -> Result<String, HandlerError> {
        Ok(text)
    }
}

#[derive(Serialize, Deserialize)]
struct Arguments {
    text: String,
}

pub(crate) async fn generated(calls: u32) -> Result<(), Error> {
    let (_server, app) = connected(Mirror.into_handlers()).await?;
    let client = EchoClient::new(&app, "server");
    repeat(calls, move |text| client.echo(text)).await
}

pub(crate) async fn hand_written(calls: u32) -> Result<(), Error> {
    let echo = async |mirror: Arc<Mirror>, it: Arguments| mirror.echo(it.text).await;
    let (server, app) =
        connected(Handlers::default().ability("Echo.echo", (Arc::new(Mirror), echo))).await?;
    let to = server.app_id().clone();
    repeat(calls, move |text| {
        app.request(&to, "Echo.echo", &Arguments { text })
    })
    .await
}

async fn connected(handlers: Handlers) -> Result<(NApp, NApp), Error> {
    let server = NApp::builder("server").listen("127.0.0.1:0");
    let server = server.handlers(handlers).start().await?;
    let app = NApp::builder("client").start().await?;
    app.connect(server.listen_addrs()[0]).await?;
    Ok((server, app))
}

async fn repeat<F, E>(calls: u32, call: impl Fn(String) -> F + Send + 'static) -> Result<(), Error>
where
    F: Future<Output = Result<String, E>> + Send,
    E: Into<Error>,
{
    let task = tokio::spawn(async move {
        let mut text = "x".repeat(64);
        for _ in 0..calls {
            text = call(text).await.map_err(E::into)?;
        }
        Ok(())
    });
    task.await?
}
