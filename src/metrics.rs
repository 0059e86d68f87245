//! Metrics for the recorder of the `metrics` crate.

use crate::NApp;

impl NApp {
    /// Publishes current values to the `metrics` recorder. This happens automatically every 5 s;
    /// call it before serving a scrape for fresher values.
    ///
    /// | Metric | Labels | Description |
    /// | --- | --- | --- |
    /// | `nacp_connections` | | open connections, including unregistered ones |
    /// | `nacp_links` | `state` | links to other apps |
    /// | `nacp_store_failing` | | 1 while the job store cannot be written |
    /// | `nacp_hub_jobs` | `name`, `stage` | a hub's jobs in each [stage](crate::JobStage) |
    /// | `nacp_hub_oldest_queued_seconds` | `name` | age of the oldest queued job |
    /// | `nacp_hub_workers`, `nacp_hub_slots` | `name` | workers that accept the job, and their slots |
    /// | `nacp_memory_bytes` | | memory held for peers |
    /// | `nacp_queue_messages`, `nacp_queue_bytes` | `stage` | outbound messages that are queued or unacknowledged |
    /// | `nacp_received_total`, `nacp_sent_total` | `type` | messages; a gateway counts those it forwards as `relayed` |
    /// | `nacp_replayed_total` | | messages retransmitted after a reconnect |
    /// | `nacp_reports_total` | `reason` | reports about messages and registrations; `handshake-failed` counts connections refused before registering |
    /// | `nacp_ack_seconds` | | time from transmission to ACK |
    /// | `nacp_handler_seconds` | `kind`, `name`, `outcome` | handler duration; the outcome is `ok`, `failed`, `aborted` or `given-up` (abandoned by the caller) |
    ///
    /// Every metric also has an `app` label with the local app id.
    pub fn publish_metrics(&self) {
        self.driver().publish_metrics();
    }
}
