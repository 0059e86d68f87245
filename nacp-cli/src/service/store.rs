//! Opens a hub's store.

use std::fmt;
use std::path::{Path, PathBuf};

use nacp::hub::{HubConfig, StoreFormat};
use nacp::store::{JobStore, OpenErrorKind};
use nacp::{Builder, NApp};
use serde::Deserialize;
use tokio::sync::watch;

use super::postgres::Database;
use crate::error::failure::Failure;
use crate::error::password::is_connection_string;
use crate::ui::output::Notes;

#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Location {
    File(PathBuf),
    Postgres(Database),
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

    /// Checks the store without disturbing a hub that uses it, and returns its format if that can be read.
    pub(crate) async fn check(
        &self,
        builder: Builder,
        config: HubConfig,
        notes: Notes,
    ) -> Result<Option<StoreFormat>, Failure> {
        match self {
            Self::File(path) if path.exists() => match JobStore::inspect(path) {
                Err(error) if error.kind != OpenErrorKind::Locked => Err(failure(error)),
                Err(_) => {
                    let path = path.display();
                    notes.note(format_args!(
                        "{path} is in use, so its contents are not checked"
                    ));
                    Ok(None)
                }
                Ok(_) if !has_data(path) => {
                    let path = path.display();
                    notes.warning(format_args!(
                        "{path} is empty, so the hub will start without jobs"
                    ));
                    Ok(None)
                }
                Ok(store) => Ok(builder.hub(store, config).inspect_hub_store().await?),
            },
            // The file is not created, because the check may run as another user than the hub.
            Self::File(path) => tempfile::tempfile_in(path.with_file_name("."))
                .map(|_| {
                    let path = path.display();
                    notes.note(format_args!(
                        "{path} does not exist, so the hub will start without jobs"
                    ));
                    None
                })
                .map_err(|error| {
                    failure(format!(
                        "cannot create {}: {}",
                        path.display(),
                        error.kind()
                    ))
                }),
            Self::Postgres(database) => database.check(builder, config, notes).await,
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
            Self::Postgres(database) => {
                let node = database.start_hub(builder, config, standby_error).await?;
                Ok((node, None))
            }
        }
    }
}

impl TryFrom<String> for Location {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Some((scheme, rest)) = text.trim().split_once("://")
            && matches!(&*scheme.to_ascii_lowercase(), "postgres" | "postgresql")
        {
            return Database::new(format!("postgres://{rest}")).map(Self::Postgres);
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
