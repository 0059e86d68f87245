//! Opens a hub's store.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::{Builder, ConnectStoreErrorKind, HubConfig, JobStore, OpenErrorKind, PostgresStore};
use serde::Deserialize;
use tokio::time::sleep;

use crate::failure::Failure;
use crate::output::Notes;
use crate::password::is_connection_string;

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

    /// Makes `builder` a hub on this store, and also returns the store if it is a file. Waits for as long as PostgreSQL is unreachable.
    pub(crate) async fn attach(
        &self,
        builder: Builder,
        config: HubConfig,
    ) -> Result<(Builder, Option<JobStore>), Failure> {
        Ok(match self {
            Self::File(path) => {
                let store = JobStore::open(path).map_err(failure)?;
                (builder.hub(store.clone(), config), Some(store))
            }
            Self::Postgres(url) => (builder.hub(connect(url).await?, config), None),
        })
    }
}

async fn connect(url: &str) -> Result<PostgresStore, Failure> {
    let mut logged = String::new();
    loop {
        match PostgresStore::connect(url).await {
            Err(error) if error.kind == ConnectStoreErrorKind::Unavailable => {
                if logged != error.to_string() {
                    tracing::warn!(%error, "waiting for PostgreSQL");
                    logged = error.to_string();
                }
            }
            connected => return connected.map_err(failure),
        }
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

fn failure(error: impl ToString) -> Failure {
    Failure::local("store", error.to_string())
}
