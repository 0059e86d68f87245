//! Makes the app a hub.

use nacp_runtime::Hub;

use super::{Builder, StartError};
use crate::hub::{HubConfig, StoreFormat};
use crate::store::HubStorage;

/// # Hubs
///
/// These need the feature `hub`.
impl Builder {
    /// Makes the app a hub: a durable job queue whose workers need no store.
    ///
    /// Callers [`run`](crate::NApp::run) jobs on it as on any app. It assigns them to the apps that declare the job and connect to
    /// it or to its gateway. When a worker is lost, another resumes from the last [checkpoint](crate::JobContext::checkpoint).
    /// Beyond loopback, [`Allowed::offer`](crate::auth::Allowed::offer) must name the workers.
    ///
    /// This app can be a caller too: it addresses the hub's jobs to its own id, and needs no permission.
    ///
    /// If another hub is using a shared storage, [`start`](Self::start) waits as a standby, without listening. Such a storage
    /// refuses a hub with another name than its first, unless that is [renamed](HubConfig::renamed_from). See also [`NApp::fenced`](crate::NApp::fenced).
    ///
    /// For a deploy, stop a hub with [`terminate_now`](crate::NApp::terminate_now): it loses nothing that was confirmed, and
    /// callers' new requests wait for the next hub. After an unregister they fail until the caller has reconnected.
    #[doc(alias("queue", "broker"))]
    pub fn hub(mut self, storage: impl HubStorage, config: HubConfig) -> Self {
        self.options.hub = Some(Hub::new(storage, config));
        self
    }

    /// Checks that the [`hub`](Self::hub)'s storage would accept it, without starting it or disturbing an active hub. It reads all
    /// that a start would, from any storage that can be [peeked at](HubStorage::peek_page). Returns the store's format, or `None` if
    /// it is empty. Cancel safe.
    ///
    /// # Errors
    ///
    /// [`StartError::Jobs`] if the storage cannot be read or belongs to another hub. Also fails if the app's name is invalid.
    pub async fn inspect_hub_store(self) -> Result<Option<StoreFormat>, StartError> {
        let (config, Some(hub)) = (self.config?, self.options.hub) else {
            return Ok(None);
        };
        let inspected = hub.inspect_store(config.app_id()).await;
        inspected.map_err(StartError::Jobs)
    }
}
