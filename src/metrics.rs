//! Metrics for the recorder of the `metrics` crate.

use crate::NApp;

impl NApp {
    /// Tells the recorder of the crate `metrics` how this node is now. It does so every 5 s by itself: who answers a scrape may
    /// call this before.
    ///
    /// | metric | labels | |
    /// | --- | --- | --- |
    /// | `nacp_connections` | | connections, also without an app |
    /// | `nacp_links` | `state` | apps that are known |
    /// | `nacp_store_failing` | | 1 while the job store cannot be written |
    /// | `nacp_memory_bytes` | | what others make this app keep |
    /// | `nacp_queue_messages`, `nacp_queue_bytes` | `stage` | its own messages, until they are acknowledged |
    /// | `nacp_received_total`, `nacp_sent_total` | `type` | messages; what a gateway relays is sent as `relayed` |
    /// | `nacp_replayed_total` | | messages that went out again after a lost connection |
    /// | `nacp_reports_total` | `reason` | what became of messages and registers; `handshake-failed`: who was refused before |
    /// | `nacp_ack_seconds` | | from sending a message until its ACK came |
    /// | `nacp_handler_seconds` | `kind`, `name`, `outcome` | how long abilities and jobs run here; `ok`, `failed`, `aborted`, or `given-up` by who asked |
    ///
    /// All have the label `app`, the name of this node.
    pub fn publish_metrics(&self) {
        self.driver().publish_metrics();
    }
}
