//! Disconnecting, draining and terminating. Each of these takes effect once its future is polled.

use std::sync::Arc;
use std::time::Duration;

use nacp_link::Undelivered;
use nacp_proto::AppId;
use tokio::time::timeout;

use super::Driver;
use crate::clock::wall_clock;

/// How long interrupted handlers have for a last checkpoint after the links have closed.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(10);

impl Driver {
    /// Unregisters from an app and stops reconnecting to it.
    ///
    /// # Errors
    ///
    /// Fails if the node settles the command as undelivered.
    pub async fn disconnect(self: &Arc<Self>, app: &AppId) -> Result<(), Undelivered> {
        let leaving = self.command(|state, now, token| {
            state.reconnectors.remove(app);
            state.node().disconnect(now, app, Some(token));
        });
        leaving.await
    }

    /// Starts no more jobs, interrupts the stored ones, and waits at most `limit` for all handlers.
    pub async fn drain(self: &Arc<Self>, limit: Duration) {
        self.drive(|state, now| state.endpoint.drain(now));
        self.wait_idle(limit).await;
    }

    /// Shuts down gracefully, and waits until the tasks have ended.
    pub async fn terminate(self: &Arc<Self>) {
        let mut ending = self.begin(|state, now, token| {
            state.reconnectors.clear();
            state.endpoint.set_wall_clock(now, wall_clock());
            state.endpoint.terminate(now, Some(token));
        });
        ending.settled().await;
        self.complete_shutdown().await;
    }

    /// Waits until the node, its tasks and its writes have ended.
    pub(super) async fn complete_shutdown(self: &Arc<Self>) {
        self.tasks.wait().await;
        self.wait_idle(HANDLER_TIMEOUT).await;
        if let Some(hub) = &self.options.hub {
            hub.release_storage();
        }
    }

    /// Closes all connections at once, and fails everything that waits.
    pub fn terminate_now(self: &Arc<Self>) {
        self.drive(|state, now| state.node().terminate_now(now));
    }

    async fn wait_idle(self: &Arc<Self>, limit: Duration) {
        let mut idle = self.begin(|state, now, token| state.endpoint.wait_idle(now, token));
        if timeout(limit, idle.settled()).await.is_err() {
            tracing::debug!(?limit, "shutting down with jobs still running");
        }
    }
}
