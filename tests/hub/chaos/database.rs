//! Two PostgreSQL servers that take turns as the primary.

use std::time::Duration;

use nacp_test_support::postgres::Server;
use tokio::time::sleep;

pub(super) struct Database {
    pub(super) primary: Server,
    /// Empty at first, and then the former primary.
    spare: Server,
    /// Names both servers.
    pub(super) url: String,
}

impl Database {
    pub(super) async fn new() -> Self {
        let (primary, spare) = (Server::new().await, Server::empty());
        let url = primary.url_with(&spare);
        Self {
            primary,
            spare,
            url,
        }
    }

    /// Leaves the former primary running and readable.
    pub(super) async fn switch_over(&mut self, gap: Duration) {
        self.replicate().await;
        let read_only = "default_transaction_read_only";
        self.primary.set(read_only, "on").await;
        self.promote(gap).await;
    }

    pub(super) async fn fail_over(&mut self, gap: Duration) {
        self.replicate().await;
        self.primary.crash();
        self.promote(gap).await;
    }

    /// Makes the spare a synchronous replica, because the oracle allows no confirmed write to be lost.
    async fn replicate(&mut self) {
        self.spare.follow(&self.primary).await;
        self.primary.require_replica("*").await;
        self.spare.catch_up(&self.primary).await;
    }

    async fn promote(&mut self, gap: Duration) {
        sleep(gap).await;
        self.spare.promote().await;
        std::mem::swap(&mut self.primary, &mut self.spare);
    }
}
