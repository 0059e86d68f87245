//! The scheduling options in a job's record.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nacp::JobRecord;
use serde::Serialize;

use crate::ui::meter::rough;

#[derive(Debug, Default, PartialEq, Serialize)]
pub(crate) struct Scheduling {
    priority: i32,
    start_at_ms: Option<u64>,
    concurrency_key: Option<String>,
    batches: Vec<String>,
}

impl From<&JobRecord> for Scheduling {
    fn from(job: &JobRecord) -> Self {
        Self {
            priority: job.priority,
            start_at_ms: job.start_at,
            concurrency_key: job.concurrency_key.clone(),
            batches: job.batches.clone(),
        }
    }
}

impl Scheduling {
    pub(crate) fn start(&self) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_millis(self.start_at_ms?))
    }

    /// Describes each option that is set, without escaping it. The start is left out once it has passed.
    pub(crate) fn phrases(&self, is_finished: bool) -> impl Iterator<Item = String> + use<> {
        let start = self.start().filter(|_| !is_finished);
        let delay = start.and_then(|start| start.duration_since(SystemTime::now()).ok());
        let key = self.concurrency_key.as_ref();
        let phrases = [
            delay.map(starts_in),
            (self.priority != 0).then(|| format!("priority {}", self.priority)),
            key.map(|key| format!("concurrency key {key}")),
            (!self.batches.is_empty()).then(|| format!("batch {}", self.batches.join(", "))),
        ];
        phrases.into_iter().flatten()
    }
}

/// Rounds up, so that `--delay 5m` reads as five minutes.
pub(crate) fn starts_in(delay: Duration) -> String {
    format!("starts in {}", rough(delay + Duration::from_millis(990)))
}
