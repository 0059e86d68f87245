//! nacp's watches, with the default settings.

use std::net::SocketAddr;

use ::nacp::{
    Builder, HandlerError, JobContext,
    service::{Client, Watch},
    stream::watched,
};
use anyhow::Result;
use bytes::Bytes;
use tokio::sync::watch::{Receiver, Sender};

use super::nacp::{SERVER, client};
use super::watching::{WatchPeer, Watcher};

/// Adds the handlers that watch and set a value.
pub fn with_value(server: Builder) -> Builder {
    let value = Sender::new(Bytes::new());
    server
        .job("value", watched((value.clone(), subscribe)))
        .ability("set", (value, set))
}

async fn subscribe(
    value: Sender<Bytes>,
    _: JobContext,
    (): (),
) -> Result<Receiver<Bytes>, HandlerError> {
    Ok(value.subscribe())
}

async fn set(value: Sender<Bytes>, new: Bytes) -> Result<(), HandlerError> {
    value.send_replace(new);
    Ok(())
}

impl WatchPeer for Client {
    type Watcher = Watch<Bytes, HandlerError>;

    async fn connect(addr: SocketAddr) -> Result<Self> {
        let app = client().await?;
        // Without the name, each client would use up a second port to ask for it.
        app.connect(format!("{SERVER}@{addr}").as_str()).await?;
        Ok(Client::new(&app, SERVER))
    }

    async fn set(&mut self, value: Bytes) -> Result<()> {
        Ok(self.request::<(), HandlerError>("set", &value).await?)
    }

    async fn watch(self) -> Result<Self::Watcher> {
        Ok(Client::watch(&self, "value", &()))
    }

    fn share(&self) -> Result<Self> {
        Ok(self.clone())
    }
}

impl Watcher for Watch<Bytes, HandlerError> {
    async fn recv(&mut self) -> Result<Bytes> {
        Ok(Watch::recv(self).await?)
    }
}
