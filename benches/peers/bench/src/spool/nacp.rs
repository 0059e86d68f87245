//! `nacp-spool` with its default settings, and the server that receives its records.

use std::{net::SocketAddr, path::Path};

use ::nacp::{HandlerError, NApp};
use anyhow::Result;
use bytes::Bytes;
use nacp_spool::Spool;

use super::{Outbox, PAYLOAD};
use crate::{
    cells::PeerId,
    children::Server,
    peers::{
        fan_out,
        nacp::{SERVER, client, listening, typed_echo},
    },
    runtime::Flavor,
    tally::TALLY,
};

pub const REPORT: &str = "report";
/// Enough concurrent senders that syncs do not limit how fast a spool fills.
pub const FILLING_SENDERS: u64 = 1_000;

/// Counts the records in a handler that awaits, and echoes live calls.
pub async fn serve() -> Result<SocketAddr> {
    let report = async |_: Bytes| {
        tokio::task::yield_now().await;
        TALLY.add(1);
        Ok::<_, HandlerError>(())
    };
    let server = NApp::builder(SERVER).ability(REPORT, report);
    listening(server.ability("typed", typed_echo)).await
}

/// An app and its spool.
pub struct Sender {
    pub app: NApp,
    pub spool: Spool,
    /// The process that [`Outbox::connect`] started.
    server: Option<Server>,
}

impl Sender {
    pub async fn open(folder: &Path) -> Result<Self> {
        let app = client().await?;
        Ok(Sender {
            spool: Spool::open(&app, folder.join("spool")).await?,
            app,
            server: None,
        })
    }

    /// Sends `count` records from `senders` tasks.
    pub async fn fill(&self, count: u64, senders: u64) -> Result<()> {
        self.fill_with(&Bytes::from_static(&PAYLOAD), count, senders)
            .await
    }

    pub async fn fill_with(&self, payload: &Bytes, count: u64, senders: u64) -> Result<()> {
        let sender = |records| {
            let (app, spool) = (self.app.clone(), self.spool.clone());
            let payload = payload.clone();
            async move {
                for _ in 0..records {
                    spool
                        .send(app.request::<()>(SERVER, REPORT, &payload))
                        .await?;
                }
                Ok(())
            }
        };
        fan_out(count, senders.min(count), sender).await
    }
}

impl Outbox for Sender {
    async fn create(folder: &Path) -> Result<Self> {
        Sender::open(folder).await
    }

    async fn connect(&mut self) -> Result<()> {
        let server = Server::start(PeerId::NacpSpool, Flavor::Current, None)?;
        self.app.connect(self.server.insert(server).addr).await?;
        Ok(())
    }

    async fn send(&mut self, batches: u64, size: u64) -> Result<()> {
        self.fill(batches * size, size).await
    }

    async fn empty(&mut self) -> Result<()> {
        Ok(self.spool.wait_empty().await?)
    }

    async fn close(self) -> Result<()> {
        Ok(self.spool.close().await?)
    }
}
