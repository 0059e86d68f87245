//! Ends the watches of an app that must not be contacted again.

use std::sync::Arc;

use nacp_proto::AppId;
use tokio_util::sync::CancellationToken;

use crate::sync::per_caller::PerCaller;

#[derive(Default)]
pub(crate) struct WatchedApps(Option<Box<PerCaller<CancellationToken>>>);

impl WatchedApps {
    pub(crate) fn add(&mut self, app: &AppId) -> Arc<CancellationToken> {
        self.0.get_or_insert_default().get(app)
    }

    /// It wakes only the driver's own tasks, so the lock may be held.
    pub(crate) fn end(&mut self, app: &AppId) {
        if let Some(token) = self.0.as_mut().and_then(|apps| apps.remove(app)) {
            token.cancel();
        }
    }
}
