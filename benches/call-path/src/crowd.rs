//! Counts what each operation costs beside bystanders: `nacp-call-path crowd KIND COUNT`.
//!
//! All apps run in memory on one thread, so a count covers both ends. It prints each operation's name and its number of repeats, and
//! callgrind writes a file after each call of [`count`].

mod bystanders;
mod operations;

use std::future::ready;

use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::connection::MemoryTransport;
use nacp::stream::Sender;
use nacp::{Builder, HandlerError, JobContext, NApp};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use self::operations::{Actor, OPERATIONS};
use crate::Error;

const SERVER: &str = "shop";
const ADDRESS: &str = "127.0.0.1:1";
const REPEATS: u32 = 256;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Row {
    id: u32,
    name: String,
    price: f64,
}

impl Row {
    fn new(id: u32) -> Self {
        let name = "a plain name".to_owned();
        Self {
            id,
            name,
            price: 19.99,
        }
    }
}

#[nacp::service]
trait Shop {
    async fn list(&self, count: u32) -> Result<Vec<Row>, HandlerError>;
    async fn order(&self, ctx: JobContext, row: Row) -> Result<Row, HandlerError>;
    /// Never ends, so further ones stay queued.
    #[nacp(at_most = 1)]
    async fn stall(&self, ctx: JobContext) -> Result<(), HandlerError>;
    async fn export(&self, count: u32, rows: Sender<Row>) -> Result<(), HandlerError>;
    async fn stock(&self) -> Result<watch::Receiver<Row>, HandlerError>;
    /// Never changes.
    async fn address(&self) -> Result<watch::Receiver<Row>, HandlerError>;
}

#[derive(Clone, Default)]
struct Store {
    stock: watch::Sender<Row>,
    address: watch::Sender<Row>,
}

impl Shop for Store {
    async fn list(&self, count: u32) -> Result<Vec<Row>, HandlerError> {
        tokio::task::yield_now().await;
        Ok((0..count).map(Row::new).collect())
    }

    async fn order(&self, ctx: JobContext, row: Row) -> Result<Row, HandlerError> {
        ctx.progress(&row)?;
        Ok(row)
    }

    async fn stall(&self, _: JobContext) -> Result<(), HandlerError> {
        std::future::pending().await
    }

    async fn export(&self, count: u32, mut rows: Sender<Row>) -> Result<(), HandlerError> {
        for id in 0..count {
            rows.send(Row::new(id)).await?;
            // Otherwise all of them would share a few messages.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn stock(&self) -> Result<watch::Receiver<Row>, HandlerError> {
        Ok(self.stock.subscribe())
    }

    async fn address(&self) -> Result<watch::Receiver<Row>, HandlerError> {
        Ok(self.address.subscribe())
    }
}

/// A server whose principals are named by the start of its apps' ids.
struct Site {
    network: MemoryTransport,
    server: NApp,
    store: Store,
    grants: Grants,
}

impl Site {
    async fn start(handlers: impl FnOnce(Builder) -> Builder) -> Result<Self, Error> {
        let (network, store) = (MemoryTransport::new(), Store::default());
        let grants = Grants::new(Self::permissions());
        let admit = |applicant: Applicant| {
            let user = applicant.app.as_str().split('/').next();
            ready(Admission::admit().principal(user.unwrap_or_default()))
        };
        let server = handlers(NApp::builder(SERVER))
            .transport(network.clone())
            .handlers(store.clone().into_handlers())
            .policy_with(admit)
            .rights(grants.clone())
            .listen(ADDRESS);
        let server = server.start().await?;
        Ok(Self {
            network,
            server,
            store,
            grants,
        })
    }

    fn permissions() -> Allowed {
        Allowed::default()
            .call("*")
            .run("*")
            .hear("*")
            .hear("*:*")
            .hear("*:*:*:*")
    }

    async fn client(&self, name: &str) -> Result<(NApp, ShopClient), Error> {
        let app = NApp::builder(name).transport(self.network.clone());
        let app = app.start().await?;
        app.connect(format!("{SERVER}@{ADDRESS}")).await?;
        let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let shop = ShopClient::new(&app, SERVER).with_header("traceparent", trace);
        Ok((app, shop))
    }
}

#[expect(clippy::print_stdout, reason = "names callgrind's files")]
pub(crate) fn run(runtime: &Runtime, kind: &str, bystanders: u32) -> Result<(), Error> {
    let (site, _bystanders) = runtime.block_on(bystanders::gather(kind, bystanders))?;
    let actor = runtime.block_on(Actor::join(site))?;
    for operation in OPERATIONS {
        runtime.block_on(actor.repeat(operation, REPEATS))?;
        count(runtime, &actor, operation)?;
        println!("{operation} {REPEATS}");
    }
    Ok(())
}

#[inline(never)]
fn count(runtime: &Runtime, actor: &Actor, operation: &str) -> Result<(), Error> {
    runtime.block_on(actor.repeat(operation, REPEATS))
}
