//! nacp's watches, with the default settings.

use std::net::SocketAddr;

use ::nacp::{
    HandlerError,
    service::{Client, Watch},
};
use anyhow::Result;
use bytes::Bytes;

use super::nacp::{SERVER, client};
use super::watching::{WatchPeer, Watcher};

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
