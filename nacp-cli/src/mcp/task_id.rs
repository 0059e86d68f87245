//! The id of an MCP task.

use std::fmt;
use std::time::{Duration, SystemTime};

use nacp::internal::KEEP_RESULTS;
use nacp::transport::deadline::timeout;
use nacp::{AppId, NApp, Payload};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::tools::Offered;

/// How long a worker retains an outcome by default. Workers do not report their setting.
const WORKER_RETENTION_MS: u64 = 24 * 3_600_000;

/// All that is needed to find and describe a job. The client keeps it, so that this process has nothing to lose.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct TaskId {
    pub(super) app: AppId,
    pub(super) job: String,
    pub(super) key: String,
    pub(super) created: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_output_schema: bool,
    /// How long the outcome is retained, if the app is a hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    retention_ms: Option<u64>,
}

impl TaskId {
    /// Makes a new id. It waits up to `limit` to learn whether the app is a hub.
    pub(super) async fn new(node: &NApp, offered: &Offered, limit: Duration) -> Self {
        let retention = timeout(limit, hub_retention(node, &offered.app)).await;
        Self {
            app: offered.app.clone(),
            job: offered.name.clone(),
            key: format!("mcp-{}", Uuid::new_v4().simple()),
            created: timestamp(SystemTime::now()),
            has_output_schema: offered.has_output_schema,
            retention_ms: retention.ok().flatten().map(millis),
        }
    }

    pub(super) fn read(text: &str) -> Option<Self> {
        Payload::from_cbor(hex::decode(text).ok()?)
            .ok()?
            .decode()
            .ok()
    }

    /// Returns the TTL if the job ends at `end`. MCP counts it from the creation, and an app from the end.
    pub(super) fn ttl_ms(&self, end: SystemTime) -> u64 {
        let created = humantime::parse_rfc3339(&self.created).unwrap_or(end);
        let age = millis(end.duration_since(created).unwrap_or_default());
        age.saturating_add(self.retention_ms.unwrap_or(WORKER_RETENTION_MS))
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = Payload::new(self).map_err(|_| fmt::Error)?;
        f.write_str(&hex::encode(id.as_cbor()))
    }
}

/// Returns `None` unless the app answers as a hub. For a hub that does not report its setting, this is the default.
async fn hub_retention(node: &NApp, app: &AppId) -> Option<Duration> {
    if node.link(app).is_some_and(|link| !link.is_native) {
        return None;
    }
    let queues = node.queues(app).await.ok()?;
    let reported = queues.iter().find_map(|queue| queue.keep_results_ms);
    Some(reported.map_or(KEEP_RESULTS, Duration::from_millis))
}

pub(super) fn timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time).to_string()
}

fn millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
