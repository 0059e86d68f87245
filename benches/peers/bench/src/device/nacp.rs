//! A service with isolated users and bystanders, and a device with a spool.

use std::{
    future::ready,
    net::SocketAddr,
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use ::nacp::{
    AbilityContext, Builder, HandlerError, JobContext, NApp,
    auth::{Admission, Allowed, Applicant, Grants},
    connection::Tls,
    stream::Sender,
};
use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use nacp_spool::Spool;
use tempfile::TempDir;
use tokio::sync::watch;

use super::{
    Device, Site,
    records::{Record, Records},
};
use crate::{
    cells::PeerId,
    fleet::keys::Keys,
    peers::{background, nacp::SERVER, streaming::DOWNLOAD_CHUNK},
    results::{
        Row,
        orders::{Order, order, orders},
        row, rows,
    },
    spool::nacp::FILLING_SENDERS,
    tally::TALLY,
};

const EVENT: &str = "reading";
const TOKEN: &str = "a token of any user";
pub const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

#[::nacp::service]
pub trait Telemetry {
    async fn list(&self, count: u32) -> Result<Vec<Row>, HandlerError>;
    async fn export(&self, count: u32, out: Sender<Row>) -> Result<(), HandlerError>;
    async fn list_orders(&self, count: u32) -> Result<Vec<Order>, HandlerError>;
    async fn export_orders(&self, count: u32, out: Sender<Order>) -> Result<(), HandlerError>;
    async fn report(&self, record: Record) -> Result<(), HandlerError>;
    async fn exchange(&self, record: Record) -> Result<Record, HandlerError>;
    /// Subscribes to the caller's readings.
    async fn listen(&self, ctx: AbilityContext) -> Result<(), HandlerError>;
    /// Sends random chunks.
    async fn firmware(&self, chunks: u64, out: Sender<Bytes>) -> Result<(), HandlerError>;
    async fn settings(&self, ctx: JobContext) -> Result<watch::Receiver<u32>, HandlerError>;
}

#[derive(Clone, Default)]
struct Collector {
    app: Arc<OnceLock<NApp>>,
    settings: watch::Sender<u32>,
}

impl Telemetry for Collector {
    async fn list(&self, count: u32) -> Result<Vec<Row>, HandlerError> {
        Ok(rows(count).await)
    }

    async fn export(&self, count: u32, mut out: Sender<Row>) -> Result<(), HandlerError> {
        for id in 0..count {
            out.send(row(id)).await?;
        }
        Ok(())
    }

    async fn list_orders(&self, count: u32) -> Result<Vec<Order>, HandlerError> {
        Ok(orders(count).await)
    }

    async fn export_orders(&self, count: u32, mut out: Sender<Order>) -> Result<(), HandlerError> {
        for number in 0..count {
            out.send(order(number)).await?;
        }
        Ok(())
    }

    async fn report(&self, _: Record) -> Result<(), HandlerError> {
        tokio::task::yield_now().await;
        TALLY.add(1);
        Ok(())
    }

    async fn exchange(&self, record: Record) -> Result<Record, HandlerError> {
        tokio::task::yield_now().await;
        Ok(record)
    }

    async fn listen(&self, ctx: AbilityContext) -> Result<(), HandlerError> {
        let mut events = self.app.wait().subscribe(ctx.caller(), EVENT).await?;
        background(async move {
            while let Some(event) = events.next().await {
                event.decode::<Record>()?;
                TALLY.add(1);
            }
            Ok(())
        });
        Ok(())
    }

    async fn firmware(&self, chunks: u64, mut out: Sender<Bytes>) -> Result<(), HandlerError> {
        let mut source = Records::new(true, 3);
        for _ in 0..chunks {
            out.send(source.random_bytes(DOWNLOAD_CHUNK)).await?;
        }
        Ok(())
    }

    async fn settings(&self, _: JobContext) -> Result<watch::Receiver<u32>, HandlerError> {
        Ok(self.settings.subscribe())
    }
}

fn builder(peer: PeerId, name: &str) -> Builder {
    match peer {
        PeerId::NacpDeflate => NApp::builder(name).compress(),
        _ => NApp::builder(name),
    }
}

fn admit(applicant: &Applicant) -> Admission {
    let token = applicant.auth.as_ref().map(|it| it.decode::<String>());
    let user = applicant.app.as_str().split('/').next().unwrap_or_default();
    match token {
        Some(Ok(token)) if token == TOKEN => Admission::admit().principal(user),
        _ => Admission::refuse(),
    }
}

/// Gives a server its certificate, and a policy that asks for a token.
pub fn secured(server: Builder, keys: &Path) -> Builder {
    let keys = Keys::in_folder(keys);
    server
        .tls(Tls::new().identity(keys.certificate, keys.key))
        .policy_with(|applicant| ready(admit(&applicant)))
}

/// Gives a client what it needs to connect to a [`secured`] server.
pub fn logged_in(client: Builder, keys: &Path) -> Builder {
    let tls = Tls::new().authorities(Keys::in_folder(keys).authority);
    client.tls(tls).auth(&TOKEN)
}

pub(super) async fn serve(peer: PeerId, addr: SocketAddr, folder: &Path) -> Result<()> {
    let collector = Collector::default();
    let server = secured(builder(peer, SERVER), folder)
        .handlers(collector.clone().into_handlers())
        .rights(Grants::new(
            Allowed::default().call("*").run("*").hear("news:*"),
        ))
        .listen(format!("tls://{addr}"))
        .start()
        .await?;
    collector.app.get_or_init(|| server);
    let mut bystanders = Vec::new();
    for name in ["subscriber", "watcher", "idler"] {
        let (app, client) = start(peer, name, folder).await?;
        app.connect(target(addr)).await?;
        bystanders.push((app, client));
    }
    let news = bystanders[0].0.subscribe(SERVER, "news:*").await?;
    let mut settings = bystanders[1].1.settings();
    settings.recv().await?;
    background(async move {
        let _running = (bystanders, news, settings);
        std::future::pending().await
    });
    Ok(())
}

pub fn target(addr: SocketAddr) -> String {
    format!("{SERVER}@tls://{addr}")
}

async fn start(peer: PeerId, name: &str, keys: &Path) -> Result<(NApp, TelemetryClient)> {
    let app = logged_in(builder(peer, name), keys).start().await?;
    let client = TelemetryClient::new(&app, SERVER).with_header("traceparent", TRACE);
    Ok((app, client))
}

async fn start_device(site: &Site) -> Result<(NApp, TelemetryClient)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let name = format!("device-{:04}", NEXT.fetch_add(1, Relaxed));
    start(site.peer, &name, site.keys()).await
}

async fn dial(site: &Site, app: &NApp) -> Result<()> {
    let server = app.connect(target(site.addr())).await?;
    let is_compressed = app.link(&server).is_some_and(|it| it.bytes_saved.is_some());
    ensure!(
        is_compressed == (site.peer == PeerId::NacpDeflate),
        "the connection is not of the kind that is measured"
    );
    Ok(())
}

pub async fn connect(site: &Site) -> Result<(NApp, TelemetryClient)> {
    let (app, client) = start_device(site).await?;
    dial(site, &app).await?;
    Ok((app, client))
}

pub(super) struct Nacp {
    app: NApp,
    client: TelemetryClient,
    spool: Spool,
    backlog: u64,
    _folder: TempDir,
}

impl Device for Nacp {
    async fn start(site: &Site, mut records: Records, backlog: u64) -> Result<Self> {
        let ((app, client), folder) = (start_device(site).await?, tempfile::tempdir()?);
        let spool = Spool::open(&app, folder.path().join("spool")).await?;
        for first in (0..backlog).step_by(FILLING_SENDERS as usize) {
            let batch = first..backlog.min(first + FILLING_SENDERS);
            try_join_all(batch.map(|_| spool.send(client.report(records.next())))).await?;
        }
        dial(site, &app).await?;
        Ok(Nacp {
            app,
            client,
            spool,
            backlog,
            _folder: folder,
        })
    }

    fn call(&self, record: Record) -> BoxFuture<'static, Result<()>> {
        let client = self.client.clone();
        Box::pin(async move {
            let answer = client.exchange(record.clone()).await?;
            ensure!(answer == record, "the record has changed");
            Ok(())
        })
    }

    async fn be_heard(&self) -> Result<()> {
        Ok(self.client.listen().await?)
    }

    async fn notify(&self, record: Record) -> Result<()> {
        self.app.emit(EVENT, &record)?;
        Ok(())
    }

    fn confirmed(&self) -> u64 {
        self.backlog - self.spool.status().records
    }

    async fn stop(self) -> Result<()> {
        self.spool.close().await?;
        self.app.terminate().await;
        Ok(())
    }
}
