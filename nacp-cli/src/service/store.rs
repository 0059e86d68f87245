//! Opens a hub's store.

use std::convert::Infallible;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::{
    Builder, ConnectStoreErrorKind, HubConfig, HubStorage as _, JobStore, NApp, OpenErrorKind,
    PostgresStore,
};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::error::failure::Failure;
use crate::error::password::is_connection_string;
use crate::ui::output::Notes;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Location {
    File(PathBuf),
    /// A URL, which may contain a password.
    Postgres(String),
}

impl Location {
    pub(super) fn relative_to(self, folder: &Path) -> Self {
        match self {
            Self::File(path) => Self::File(folder.join(path)),
            Self::Postgres(_) => self,
        }
    }

    pub(crate) const fn supports_standby(&self) -> bool {
        matches!(self, Self::Postgres(_))
    }

    /// Checks the store without disturbing a hub that uses it.
    pub(crate) async fn check(&self, notes: Notes) -> Result<(), Failure> {
        match self {
            Self::File(path) if path.exists() => match JobStore::verify(path) {
                Err(error) if error.kind != OpenErrorKind::Locked => Err(failure(error)),
                Ok(()) if !has_data(path) => {
                    let path = path.display();
                    notes.warning(format_args!(
                        "{path} is empty, so the hub will start without jobs"
                    ));
                    Ok(())
                }
                Ok(()) | Err(_) => Ok(()),
            },
            // The file is not created, because the check may run as another user than the hub.
            Self::File(path) => tempfile::tempfile_in(path.with_file_name("."))
                .map(drop)
                .map_err(|error| {
                    failure(format!(
                        "cannot create {}: {}",
                        path.display(),
                        error.kind()
                    ))
                }),
            Self::Postgres(url) => match PostgresStore::connect(url).await {
                // A start would wait for the server.
                Err(error) if error.kind == ConnectStoreErrorKind::Unavailable => {
                    notes.warning(error);
                    Ok(())
                }
                connected => connected.map(drop).map_err(failure),
            },
        }
    }

    /// Starts `builder` as a hub on this store, and also returns the store if it is a file. With PostgreSQL it waits for as long
    /// as that is unreachable or has another hub, and keeps `standby_error` up to date meanwhile.
    pub(crate) async fn start_hub(
        &self,
        builder: Builder,
        config: HubConfig,
        standby_error: &watch::Sender<Option<String>>,
    ) -> Result<(NApp, Option<JobStore>), Failure> {
        match self {
            Self::File(path) => {
                let store = JobStore::open(path).map_err(failure)?;
                let node = builder.hub(store.clone(), config).start().await?;
                Ok((node, Some(store)))
            }
            Self::Postgres(url) => {
                let store = connect(url, standby_error).await?;
                tokio::select! {
                    node = builder.hub(store.clone(), config).start() => Ok((node?, None)),
                    never = check_repeatedly(&store, standby_error) => match never {},
                }
            }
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

impl TryFrom<String> for Location {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Some((scheme, rest)) = text.trim().split_once("://")
            && matches!(&*scheme.to_ascii_lowercase(), "postgres" | "postgresql")
        {
            let url = format!("postgres://{rest}");
            PostgresStore::check_url(&url).map_err(|error| error.to_string())?;
            return Ok(Self::Postgres(url));
        }
        if text.is_empty() || is_connection_string(&text) {
            return Err("the store must be a file name or a postgres:// URL".to_owned());
        }
        Ok(Self::File(text.into()))
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.fmt(f),
            Self::Postgres(_) => f.write_str("Postgres(..)"),
        }
    }
}

pub(super) fn has_data(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.len() > 0)
}

fn failure(error: impl ToString) -> Failure {
    Failure::local("store", error.to_string())
}
