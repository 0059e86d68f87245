//! When and in what order a hub starts a job (specification, 16.7.1).

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::ids::is_key;

/// The end of the year 9999, in milliseconds since 1970.
pub(crate) const LAST_DATE: u64 = 253_402_300_799_999;

/// How a hub schedules a job. Any other peer refuses a job that has options, and the hub refuses invalid ones.
///
/// A job keeps the options that it was created with. A later request with its key only adds it to that request's batch.
///
/// ```
/// # use nacp_jobs::JobOptions;
/// let options = JobOptions::default().priority(5).concurrency_key("tenant-7");
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
#[must_use]
pub struct JobOptions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) priority: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delay_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) start_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) concurrency_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) batch: Option<String>,
}

impl JobOptions {
    /// Starts the job before the queued jobs of its name that have a lower priority. The default is 0.
    pub const fn priority(mut self, priority: i32) -> Self {
        self.priority = Some(priority);
        self
    }

    /// Starts the job no sooner than `delay` after the hub has received it. It replaces a [start time](Self::start_at).
    pub fn delay(mut self, delay: Duration) -> Self {
        (self.delay_ms, self.start_at) = (Some(millis_up(delay)), None);
        self
    }

    /// Starts the job no sooner than `time` by the hub's clock, in the year 9999 at the latest. It replaces a
    /// [delay](Self::delay).
    pub fn start_at(mut self, time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH);
        (self.delay_ms, self.start_at) = (None, Some(since.map_or(0, millis_up)));
        self
    }

    /// Sets a key of 1 to 256 bytes, such as a tenant. Within a priority, keys take turns, and each is limited by
    /// [`HubJob::concurrency_per_key`](crate::HubJob::concurrency_per_key).
    pub fn concurrency_key(mut self, key: impl Into<String>) -> Self {
        self.concurrency_key = Some(key.into());
        self
    }

    /// Adds the job to a batch, by a name of 1 to 128 bytes. The hub then keeps its argument for as long as its outcome.
    pub fn batch(mut self, name: impl Into<String>) -> Self {
        self.batch = Some(name.into());
        self
    }

    /// Returns what is wrong with them at the date `now`.
    pub(crate) fn check(&self, now: u64) -> Result<(), &'static str> {
        let start = self.delay_ms.map(|delay| now.saturating_add(delay));
        if self.delay_ms.is_some() && self.start_at.is_some() {
            Err("a job has a delay or a start time, not both")
        } else if start.or(self.start_at) > Some(LAST_DATE) {
            Err("a job must start by the year 9999")
        } else if self.concurrency_key.as_ref().is_some_and(|it| !is_key(it)) {
            Err("a concurrency key has 1 to 256 bytes")
        } else if (self.batch.as_ref()).is_some_and(|name| !(1..=128).contains(&name.len())) {
            Err("a batch name has 1 to 128 bytes")
        } else {
            Ok(())
        }
    }
}

/// Rounds up, so that no job starts early.
fn millis_up(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
