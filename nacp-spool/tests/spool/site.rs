//! An agent, its folder, and a server that can be replaced.

use std::assert_matches;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::{AbilityContext, HandlerError, Handlers, Headers, NApp};
use nacp_spool::{Builder, CallId, Spool, Status, Warning};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::sync::watch;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Problem {
    #[error("the database is down")]
    DatabaseDown,
    #[error("out of range")]
    OutOfRange,
}

#[nacp::service]
pub(crate) trait Control {
    async fn report(&self, ctx: AbilityContext, reading: u32) -> Result<(), HandlerError>;
}

/// What the handlers have taken, and the error with which they refuse everything else.
#[derive(Clone, Default)]
pub(crate) struct Table {
    rows: Arc<watch::Sender<Vec<(u32, Headers)>>>,
    error: Arc<Mutex<Option<HandlerError>>>,
}

impl Table {
    fn insert(&self, ctx: &AbilityContext, reading: u32) -> Result<(), HandlerError> {
        self.error.lock().unwrap().clone().map_or(Ok(()), Err)?;
        (self.rows).send_modify(|rows| rows.push((reading, ctx.headers().clone())));
        Ok(())
    }

    pub(crate) fn fail_with(&self, error: Option<HandlerError>) {
        *self.error.lock().unwrap() = error;
    }

    pub(crate) fn readings(&self) -> Vec<u32> {
        self.rows.borrow().iter().map(|row| row.0).collect()
    }

    pub(crate) fn headers(&self) -> Vec<Headers> {
        self.rows.borrow().iter().map(|row| row.1.clone()).collect()
    }

    pub(crate) fn ids(&self) -> Vec<CallId> {
        self.headers().iter().filter_map(CallId::of).collect()
    }

    /// `Control.report`, and `note`, which does the same with a bare number.
    pub(crate) fn handlers(&self) -> Handlers {
        let table = self.clone();
        let note = move |ctx: AbilityContext, reading: u32| {
            std::future::ready(table.insert(&ctx, reading))
        };
        self.clone().into_handlers().ability("note", note)
    }
}

impl Control for Table {
    async fn report(&self, ctx: AbilityContext, reading: u32) -> Result<(), HandlerError> {
        self.insert(&ctx, reading)
    }
}

pub(crate) struct Site {
    pub(crate) network: MemoryTransport,
    pub(crate) app: NApp,
    pub(crate) control: ControlClient,
    pub(crate) table: Table,
    pub(crate) path: PathBuf,
    warnings: Arc<Mutex<Vec<Warning>>>,
    _folder: TempDir,
}

impl Site {
    /// Returns an agent that dials a server which has not started.
    pub(crate) async fn new() -> Self {
        let (network, folder) = (MemoryTransport::new(), tempfile::tempdir().unwrap());
        let app = NApp::builder("agent").transport(network.clone());
        let app = app.start().await.unwrap();
        app.connect("here").forever().unwrap();
        let warnings = Arc::<Mutex<Vec<_>>>::default();
        let heard = Arc::clone(&warnings);
        let listener = app.listen(Warning::EVENT, move |event| {
            heard
                .lock()
                .unwrap()
                .push(event.payload().decode().unwrap());
        });
        listener.unwrap();
        Self {
            control: ControlClient::new(&app, "control"),
            table: Table::default(),
            path: folder.path().join("readings.spool"),
            _folder: folder,
            warnings,
            network,
            app,
        }
    }

    pub(crate) fn server(&self, name: &str) -> nacp::Builder {
        let builder = NApp::builder(name).transport(self.network.clone());
        builder.handlers(self.table.handlers())
    }

    pub(crate) async fn serve(&self) -> NApp {
        self.server("control").listen("here").start().await.unwrap()
    }

    pub(crate) fn builder(&self) -> Builder {
        Spool::builder(&self.app, &self.path)
    }

    pub(crate) async fn open(&self) -> Spool {
        self.builder().open().await.unwrap()
    }

    pub(crate) async fn report(
        &self,
        spool: &Spool,
        readings: impl IntoIterator<Item = u32>,
    ) -> Vec<CallId> {
        let sends = readings
            .into_iter()
            .map(|it| spool.send(self.control.report(it)));
        futures_util::future::try_join_all(sends).await.unwrap()
    }

    pub(crate) fn warnings(&self) -> Vec<Warning> {
        self.warnings.lock().unwrap().clone()
    }

    pub(crate) fn reasons(&self) -> Vec<(String, u64)> {
        self.warnings()
            .into_iter()
            .map(|it| (it.reason, it.count))
            .collect()
    }
}

/// Waits until the spool is empty, for at most two virtual minutes.
pub(crate) async fn drain(spool: &Spool) {
    let drained = tokio::time::timeout(120 * SECOND, spool.wait_empty()).await;
    assert_matches!(drained, Ok(Ok(())), "{drained:?}: {spool:?}");
}

/// Returns the numbers of records and of dead letters.
pub(crate) fn depth(status: &Status) -> (u64, u64) {
    (status.records, status.dead_letters)
}
