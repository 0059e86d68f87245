//! Replaces `postgres` in a build without that feature. Every URL is refused, so no database exists.
#![expect(
    clippy::unused_async,
    reason = "the signatures are those of `postgres`"
)]

use nacp::hub::{HubConfig, StoreFormat};
use nacp::{Builder, NApp};
use tokio::sync::watch;

use crate::error::failure::Failure;
use crate::error::features::missing;
use crate::ui::output::Notes;

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Database {}

impl Database {
    pub(crate) fn new(_url: String) -> Result<Self, String> {
        Err(missing("a PostgreSQL store", "postgres"))
    }

    pub(crate) async fn check(
        &self,
        _: Builder,
        _: HubConfig,
        _: Notes,
    ) -> Result<Option<StoreFormat>, Failure> {
        match *self {}
    }

    pub(crate) async fn start_hub(
        &self,
        _: Builder,
        _: HubConfig,
        _: &watch::Sender<Option<String>>,
    ) -> Result<NApp, Failure> {
        match *self {}
    }
}
