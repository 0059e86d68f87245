//! The scheduling options in a job's record.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nacp::hub::{JobRecord, JobStage};
use serde::Serialize;

use super::title;
use super::waiting::{self, DELAY, DEPENDENCY};
use crate::escape::escaped;
use crate::ui::meter::rough;

#[derive(Debug, Default, PartialEq, Serialize)]
pub(crate) struct Scheduling {
    priority: i32,
    start_at_ms: Option<u64>,
    concurrency_key: Option<String>,
    batches: Vec<String>,
    pub(super) after: Option<String>,
    #[serde(skip)]
    retry_at_ms: Option<u64>,
}

impl From<&JobRecord> for Scheduling {
    fn from(job: &JobRecord) -> Self {
        Self {
            priority: job.priority,
            start_at_ms: job.start_at,
            concurrency_key: job.concurrency_key.clone(),
            batches: job.batches.clone(),
            after: job.after.clone(),
            retry_at_ms: job.retry_at.filter(|_| !job.attempts.is_empty()),
        }
    }
}

impl Scheduling {
    pub(crate) fn start(&self) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_millis(self.start_at_ms?))
    }

    /// Describes the hub's `reason` for the job to wait, without escaping it.
    pub(crate) fn wait(&self, reason: Option<&str>) -> Option<String> {
        let retry = || {
            Some(format!(
                "retries in {}",
                rounded_up(until(self.retry_at_ms?)?)
            ))
        };
        let delay = || self.start_at_ms.and_then(until).map(starts_in);
        let phrase = || reason.map(|reason| waiting::phrase(reason, self.after.as_deref()));
        match reason {
            None | Some(DELAY) => delay().or_else(retry).or_else(phrase),
            Some(_) => phrase(),
        }
    }

    /// Describes why the job waits and each option that is set, without escaping them. The start is left out once it has passed.
    pub(crate) fn phrases(
        &self,
        is_finished: bool,
        reason: Option<&str>,
    ) -> impl Iterator<Item = String> + use<> {
        let awaits_batch = reason == Some(DEPENDENCY);
        let later = self.start_at_ms.filter(|_| awaits_batch).and_then(until);
        let after = self.after.as_ref().filter(|_| !awaits_batch);
        let key = self.concurrency_key.as_ref();
        let phrases = [
            self.wait(reason).filter(|_| !is_finished),
            later.map(starts_in),
            after.map(|batch| format!("after batch {batch}")),
            (self.priority != 0).then(|| format!("priority {}", self.priority)),
            key.map(|key| format!("concurrency key {key}")),
            (!self.batches.is_empty()).then(|| format!("batch {}", self.batches.join(", "))),
        ];
        phrases.into_iter().flatten()
    }
}

pub(crate) fn starts_in(delay: Duration) -> String {
    format!("starts in {}", rounded_up(delay))
}

/// Rounds up, so that `--delay 5m` reads as five minutes.
fn rounded_up(delay: Duration) -> String {
    rough(delay + Duration::from_millis(990))
}

/// Returns the time until a Unix timestamp, unless it has passed.
fn until(unix_ms: u64) -> Option<Duration> {
    Duration::from_millis(unix_ms).checked_sub(UNIX_EPOCH.elapsed().ok()?)
}

/// Returns why a job makes no progress, escaped, if the hub says so.
pub(crate) fn why(job: &JobRecord) -> Option<String> {
    let wait = Scheduling::from(job).wait(job.wait_reason.as_deref());
    wait.map(escaped)
}

/// Returns the warning for a job that a command has left delayed.
pub(crate) fn still_delayed(job: &JobRecord) -> Option<String> {
    let title = title(&job.name, job.key.as_deref());
    let why = why(job).map_or_default(|why| format!(": {why}"));
    let remedy = match job.wait_reason.as_deref() {
        Some(DELAY) => "; `nacp-cli start` ends the delay",
        _ => "",
    };
    (job.stage == JobStage::Delayed).then(|| format!("{title} stays delayed{why}{remedy}"))
}
