//! A hub's store in PostgreSQL.

use std::convert::Infallible;
use std::time::Duration;

use nacp::hub::{HubConfig, StoreFormat};
use nacp::store::{ConnectStoreErrorKind, HubStorage as _, PostgresStore};
use nacp::{Builder, NApp};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::error::failure::Failure;
use crate::ui::output::Notes;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A valid URL, which may contain a password.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Database(String);

impl Database {
    pub(crate) fn new(url: String) -> Result<Self, String> {
        PostgresStore::check_url(&url).map_err(|error| error.to_string())?;
        Ok(Self(url))
    }

    pub(crate) async fn check(
        &self,
        builder: Builder,
        config: HubConfig,
        notes: Notes,
    ) -> Result<Option<StoreFormat>, Failure> {
        match PostgresStore::connect(&self.0).await {
            // A start would wait for the server.
            Err(error) if error.kind == ConnectStoreErrorKind::Unavailable => {
                notes.warning(error);
                Ok(None)
            }
            Err(error) => Err(failure(error)),
            Ok(store) => Ok(builder.hub(store, config).inspect_hub_store().await?),
        }
    }

    pub(crate) async fn start_hub(
        &self,
        builder: Builder,
        config: HubConfig,
        standby_error: &watch::Sender<Option<String>>,
    ) -> Result<NApp, Failure> {
        let store = connect(&self.0, standby_error).await?;
        tokio::select! {
            node = builder.hub(store.clone(), config).start() => Ok(node?),
            never = check_repeatedly(&store, standby_error) => match never {},
        }
    }
}

async fn connect(
    url: &str,
    last_error: &watch::Sender<Option<String>>,
) -> Result<PostgresStore, Failure> {
    loop {
        match PostgresStore::connect(url).await {
            Err(error) if error.kind == ConnectStoreErrorKind::Unavailable => {
                let text = Some(error.to_string());
                if last_error.send_replace(text.clone()) != text {
                    tracing::warn!(%error, "waiting for PostgreSQL");
                }
            }
            connected => return connected.map_err(failure),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn check_repeatedly(
    store: &PostgresStore,
    last_error: &watch::Sender<Option<String>>,
) -> Infallible {
    loop {
        last_error.send_replace(store.check().await.err().map(|error| error.to_string()));
        sleep(RETRY_INTERVAL).await;
    }
}

fn failure(error: impl ToString) -> Failure {
    Failure::local("store", error.to_string())
}
