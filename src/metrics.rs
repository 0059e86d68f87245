//! Metrics for the recorder of the `metrics` crate.

use crate::NApp;

/// # Metrics
impl NApp {
    /// Upper bounds in seconds for the buckets of the histograms, from a local ACK of 64 µs to a job of three days.
    ///
    /// Pass them to the exporter, as with `PrometheusBuilder::set_buckets`. Later versions may add bounds.
    pub const HISTOGRAM_BUCKETS: &'static [f64] = &[
        0.000_064, 0.000_256, 0.001_024, 0.004_096, 0.016_384, 0.065_536, 0.262_144, 1.048_576,
        4.194_304, 16.777_216, 60.0, 180.0, 600.0, 1_800.0, 3_600.0, 7_200.0, 14_400.0, 28_800.0,
        43_200.0, 86_400.0, 259_200.0,
    ];

    /// Publishes current values to the `metrics` recorder. This happens automatically every 5 s;
    /// call it before serving a scrape for fresher values.
    ///
    /// | Metric | Labels | Description |
    /// | --- | --- | --- |
    /// | `nacp_connections` | | open connections, including unregistered ones |
    /// | `nacp_links` | `state` | links to other apps |
    /// | `nacp_store_failing` | | 1 while the job store cannot be written |
    /// | `nacp_hub_jobs` | `name`, `stage` | a hub's jobs in each [stage](crate::hub::JobStage) |
    /// | `nacp_hub_oldest_queued_seconds` | `name` | age of the oldest queued job |
    /// | `nacp_hub_queue_paused` | `name` | 1 while the queue is paused |
    /// | `nacp_hub_skipped_ticks_total` | `name`, `schedule` | ticks of a schedule that made no job |
    /// | `nacp_hub_workers`, `nacp_hub_slots` | `name` | workers that accept the job, and their slots |
    /// | `nacp_memory_bytes` | | memory held for peers |
    /// | `nacp_queue_messages`, `nacp_queue_bytes` | `stage` | outbound messages that are queued or unacknowledged |
    /// | `nacp_received_total`, `nacp_sent_total` | `type` | messages; a gateway counts those it forwards as `relayed` |
    /// | `nacp_replayed_total` | | messages retransmitted after a reconnect |
    /// | `nacp_reports_total` | `reason` | reports about messages and registrations; `handshake-failed` counts connections refused before registering |
    /// | `nacp_ack_seconds` | | time from transmission to ACK, except for small responses, whose ACKs wait for the next request |
    /// | `nacp_handler_seconds` | `kind`, `name`, `outcome` | handler duration; the outcome is `ok`, `failed`, `aborted` or `given-up` (abandoned by the caller) |
    ///
    /// Every metric also has an `app` label with the local app id. Counters and histograms are exported from zero, for every reason
    /// and every handler, so that `rate()` sees their first increase.
    pub fn publish_metrics(&self) {
        self.driver().publish_metrics();
    }
}
