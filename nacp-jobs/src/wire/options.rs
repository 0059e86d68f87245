//! When and in what order a hub starts a job (specification, 16.7.1).

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::ids::is_key;

/// The end of the year 9999, in milliseconds since 1970.
#[doc(hidden)]
pub const LAST_DATE: u64 = 253_402_300_799_999;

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
    #[doc(hidden)]
    pub priority: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub delay_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub start_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub concurrency_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub batch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after_any: Option<String>,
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
    /// `HubJob::concurrency_per_key`.
    pub fn concurrency_key(mut self, key: impl Into<String>) -> Self {
        self.concurrency_key = Some(key.into());
        self
    }

    /// Adds the job to a batch, by a name of 1 to 128 bytes. The hub then keeps its argument for as long as its outcome.
    pub fn batch(mut self, name: impl Into<String>) -> Self {
        self.batch = Some(name.into());
        self
    }

    /// Starts the job once the jobs that were submitted to `batch` before it have finished, and fails it with the kind
    /// `dependency-failed` unless all have succeeded. The hub refuses an unknown batch.
    pub fn after(mut self, batch: impl Into<String>) -> Self {
        (self.after, self.after_any) = (Some(batch.into()), None);
        self
    }

    /// As [`after`](Self::after), which it replaces, but starts the job however those have ended.
    pub fn after_any(mut self, batch: impl Into<String>) -> Self {
        (self.after, self.after_any) = (None, Some(batch.into()));
        self
    }

    /// Returns the batch that the job waits for, and whether any outcome will do.
    #[doc(hidden)]
    pub fn dependency(&self) -> Option<(&str, bool)> {
        let batch = self.after.as_deref().or(self.after_any.as_deref())?;
        Some((batch, self.after.is_none()))
    }

    /// Returns what is wrong with them at the date `now`.
    #[doc(hidden)]
    pub fn check(&self, now: u64) -> Result<(), &'static str> {
        let start = self.delay_ms.map(|delay| now.saturating_add(delay));
        let mut batches = [&self.batch, &self.after, &self.after_any]
            .into_iter()
            .flatten();
        if self.delay_ms.is_some() && self.start_at.is_some() {
            Err("a job has a delay or a start time, not both")
        } else if start.or(self.start_at) > Some(LAST_DATE) {
            Err("a job must start by the year 9999")
        } else if self.concurrency_key.as_ref().is_some_and(|it| !is_key(it)) {
            Err("a concurrency key has 1 to 256 bytes")
        } else if self.after.is_some() && self.after_any.is_some() {
            Err("a job waits for one batch at most")
        } else if batches.any(|name| !(1..=128).contains(&name.len())) {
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
