//! The PostgreSQL backend.
//!
//! The [`lease`] only decides when a standby takes over. Safety rests on the [`position`], which every read and write checks in
//! the same statement.

mod addresses;
mod connect;
mod conninfo;
mod error;
mod health;
mod host;
mod lease;
mod parameter;
mod passfile;
mod pooler;
mod position;
mod ranking;
mod reader;
mod schema;
mod session;
mod settings;
mod slot;
mod state;
mod task;
mod timeout;
mod tls;
mod writer;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::{Mutex, OnceCell};

use self::error::Fault;
pub use self::error::{ConnectStoreError, ConnectStoreErrorKind};
use self::lease::Lease;
use self::reader::Reader;
use self::settings::Settings;
use self::state::State;
use self::writer::Writer;
use crate::storage::{Change, Entries, HubStorage, JobStorage, StorageError, WriteError};

/// A [`HubStorage`] in PostgreSQL 14 or later, shared by one active hub and any number of standbys.
///
/// The first read or write waits for [`acquire`](HubStorage::acquire). The store stays acquired until the last clone is dropped,
/// the process exits, or the lease expires and a standby takes over. From then on, reads and writes fail with
/// [`WriteError::Fenced`]; connect again to become a standby. The same happens if the database loses a write that it confirmed,
/// as after a restore or the promotion of a lagging replica.
///
/// A batch of up to 16 MiB costs one round trip; a larger one takes several statements in one transaction.
///
/// An operation whose connection breaks or times out is repeated once on a new connection. A
/// write that is still unconfirmed then fails with [`WriteError::OutcomeUnknown`]. Keys may have up to 2,600 bytes, and a value
/// must be smaller than 1 GiB.
///
/// # Cancel safety
///
/// All methods are cancel safe. A cancelled write may be committed, but not after a later one.
#[derive(Clone)]
pub struct PostgresStore(Arc<Shared>);

struct Shared {
    state: Arc<State>,
    lease: OnceCell<Lease>,
    reader: Mutex<Reader>,
    writer: Mutex<Writer>,
}

impl PostgresStore {
    /// Connects to `postgres://USER:PASSWORD@HOST:PORT/DATABASE?PARAMETERS`, and creates the tables if they are missing.
    ///
    /// This does not disturb an active hub. The README of `nacp-store` lists the parameters and environment variables.
    ///
    /// # Errors
    ///
    /// See [`ConnectStoreErrorKind`]. No error or log message contains the password.
    pub async fn connect(url: &str) -> Result<Self, ConnectStoreError> {
        let settings = parse(url)?;
        let prepared = schema::prepare(&settings).await;
        prepared.map_err(|fault| ConnectStoreError::new(&settings, &fault))?;
        Ok(Self(Arc::new(Shared {
            state: Arc::new(State::new(settings)),
            lease: OnceCell::new(),
            reader: Mutex::default(),
            writer: Mutex::default(),
        })))
    }

    /// Validates a URL without connecting or reading the files that it names.
    ///
    /// # Errors
    ///
    /// Fails with [`ConnectStoreErrorKind::InvalidSettings`].
    pub fn check_url(url: &str) -> Result<(), ConnectStoreError> {
        parse(url).map(drop)
    }

    /// Runs `operation` until it completes or this handle is fenced.
    async fn run<T>(
        &self,
        operation: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, StorageError> {
        let result = tokio::select! {
            biased;
            () = self.fenced() => Err(Fault::Write(WriteError::Fenced)),
            result = operation => result,
        };
        result.map_err(|fault| {
            if fault.is_fencing() {
                self.0.state.fence(&fault);
                WriteError::Fenced.into()
            } else if let Fault::Write(error) = fault {
                error.into()
            } else {
                format!("{self}: {fault}").into()
            }
        })
    }
}

fn parse(url: &str) -> Result<Settings, ConnectStoreError> {
    Settings::parse(url, |name| std::env::var_os(name))
        .map_err(|fault| ConnectStoreError::new("PostgreSQL", &fault))
}

#[async_trait]
impl JobStorage for PostgresStore {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.acquire().await?;
        let mut reader = self.0.reader.lock().await;
        self.run(reader.load(&self.0.state)).await
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        self.acquire().await?;
        let mut writer = self.0.writer.lock().await;
        self.run(writer.write(&self.0.state, &changes)).await
    }
}

#[async_trait]
impl HubStorage for PostgresStore {
    fn is_shared(&self) -> bool {
        true
    }

    async fn acquire(&self) -> Result<(), StorageError> {
        let acquire = || Lease::acquire(&self.0.state);
        self.run(self.0.lease.get_or_try_init(acquire))
            .await
            .map(drop)
    }

    async fn fenced(&self) {
        self.0.state.fenced().await;
    }

    /// Answers within one lease. Fails if no host is reachable and accepts writes, or if the tables are missing.
    async fn check(&self) -> Result<(), StorageError> {
        self.run(health::check(&self.0.state)).await
    }

    /// Answers within one lease, on a connection of its own.
    async fn peek(
        &self,
        range: Range<Vec<u8>>,
    ) -> Result<Option<(Vec<u8>, Vec<u8>)>, StorageError> {
        Ok(self.peek_page(range, 1).await?.pop())
    }

    async fn peek_page(
        &self,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, StorageError> {
        self.run(reader::peek(&self.0.state, range, limit)).await
    }

    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.acquire().await?;
        let mut reader = self.0.reader.lock().await;
        self.run(reader.get(&self.0.state, &keys)).await
    }

    async fn scan(&self, range: Range<Vec<u8>>, limit: usize) -> Result<Entries, StorageError> {
        self.acquire().await?;
        let mut reader = self.0.reader.lock().await;
        self.run(reader.scan(&self.0.state, range, limit)).await
    }
}

/// Shows the hosts and the database, without credentials.
impl fmt::Display for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.state.settings.fmt(f)
    }
}

impl fmt::Debug for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PostgresStore({self})")
    }
}
