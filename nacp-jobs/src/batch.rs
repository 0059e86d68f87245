//! What a client needs to handle many of a hub's jobs at once (specification, 16.8).

mod selection;
mod upload;

use nacp_proto::Payload;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::owner::record::is_default;
use crate::wire::history::JobRecord;
pub use selection::{BulkAction, ConfirmError, JobSelection};
pub use upload::{SubmitReport, Upload};

/// The retained jobs of one batch that have one job name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BatchInfo {
    /// The name of the batch.
    pub name: String,
    /// The job name.
    pub job: String,
    /// Jobs that wait for a free worker.
    pub queued: u64,
    /// Jobs that wait for their start time or a retry.
    pub delayed: u64,
    /// Paused jobs.
    pub paused: u64,
    /// Running jobs.
    pub running: u64,
    /// Retained results.
    pub succeeded: u64,
    /// Retained failures.
    pub failed: u64,
    /// Retained aborts.
    pub aborted: u64,
    /// When the oldest of them was submitted, in milliseconds since 1970.
    pub submitted_at: u64,
    /// Jobs that have expired, been evicted or left for other batches, and are in none of the other counts. Submitting them to
    /// the batch again lowers it, if there are at most 4096.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost: u64,
    /// How many of those were not successes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost_unsuccessful: u64,
}

impl BatchInfo {
    /// Returns the number of jobs without an outcome.
    pub const fn unfinished(&self) -> u64 {
        let waiting = self.queued.saturating_add(self.delayed);
        waiting.saturating_add(self.paused.saturating_add(self.running))
    }

    /// Returns the number of retained outcomes.
    pub const fn finished(&self) -> u64 {
        let errors = self.failed.saturating_add(self.aborted);
        self.succeeded.saturating_add(errors)
    }

    #[doc(hidden)]
    pub fn new(name: &str, job: &str) -> Self {
        Self {
            name: name.to_owned(),
            job: job.to_owned(),
            ..Self::default()
        }
    }

    /// `counts` is in the order of the stages.
    #[doc(hidden)]
    pub fn add(&mut self, counts: [u64; 7], submitted_at: Option<u64>) {
        let is_first = self.unfinished() + self.finished() == 0;
        if let Some(at) = submitted_at.filter(|at| is_first || *at < self.submitted_at) {
            self.submitted_at = at;
        }
        let totals = [
            &mut self.queued,
            &mut self.delayed,
            &mut self.paused,
            &mut self.running,
            &mut self.succeeded,
            &mut self.failed,
            &mut self.aborted,
        ];
        for (total, count) in totals.into_iter().zip(counts) {
            *total += count;
        }
    }
}

/// One page of jobs with their values.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ResultPage {
    /// The jobs, oldest first: at most 256, and at most 4 MiB of values unless there is only one.
    pub jobs: Vec<JobResult>,
    /// The [cursor](crate::JobQuery::cursor) of the next page. A short or empty page may still have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The jobs of the batch that are left out of this page, because this app may not watch them.
    pub denied: u64,
    /// How many outcomes the query's batch has [lost](BatchInfo::lost) so far, under the query's name if it has one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost: u64,
    /// Whether the query's name is not one of the hub's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unknown_name: bool,
    /// Whether this app can see no job of the query's batch. After the first page it means that the rest of the batch is gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unknown_batch: bool,
}

/// A job with its argument and its outcome.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobResult {
    /// The job.
    pub record: JobRecord,
    /// Its argument, if this app has submitted the job or may control it. A success keeps the argument only if the job is
    /// in a batch or it has at most 1 KiB.
    #[serde(default, with = "embedded", skip_serializing_if = "Option::is_none")]
    pub argument: Option<Payload>,
    /// The payload of its outcome: the result, or the error response if there is a [`why`](Self::why). `None` while the job
    /// is unfinished, and if the store has lost the outcome.
    #[serde(default, with = "embedded", skip_serializing_if = "Option::is_none")]
    pub result: Option<Payload>,
    /// The reason code of a failed or aborted job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

impl JobResult {
    /// Returns the whole error message of a failed or aborted job, or its reason code if it has no message.
    pub fn error(&self) -> Option<String> {
        let (why, payload) = self.why.as_ref().zip(self.result.as_ref())?;
        let error = Failure::read(payload).error;
        Some(if error.is_empty() { why.clone() } else { error })
    }
}

/// A value as a byte string, which keeps its encoding and adds no nesting.
mod embedded {
    use nacp_proto::Payload;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(
        value: &Option<Payload>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(value.as_ref().map_or(&[], Payload::as_cbor))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Payload>, D::Error> {
        let bytes = Payload::deserialize(deserializer)?.as_byte_string();
        let bytes = bytes.ok_or_else(|| D::Error::custom("expected a byte string"))?;
        let value = Payload::from_received(bytes);
        value.map(Some).map_err(D::Error::custom)
    }
}
