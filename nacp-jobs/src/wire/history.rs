//! What operators see of a hub (specification, 16.4).

use std::fmt;

use nacp_proto::{AppId, MessageId, Payload};
use serde::{Deserialize, Serialize};

use crate::ResultPage;

const fn is_zero(number: &i32) -> bool {
    *number == 0
}

macro_rules! named {
    ($(#[$doc:meta])+ $name:ident { $($(#[$variant_doc:meta])+ $variant:ident = $text:literal,)+ }) => {
        $(#[$doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum $name { $($(#[$variant_doc])+ #[serde(rename = $text)] $variant,)+ }

        impl $name {
            /// Returns the name used on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

named! {
    /// The state of a job at a hub.
    JobStage {
        /// Waiting for a free worker.
        Queued = "queued",
        /// Waiting for its start time, for a batch, or for the delay before a retry.
        Delayed = "delayed",
        /// Paused, on a worker or before an attempt.
        Paused = "paused",
        /// Assigned to a worker.
        Running = "running",
        /// Finished with a result.
        Succeeded = "succeeded",
        /// Finished with an error.
        Failed = "failed",
        /// Finished by an abort.
        Aborted = "aborted",
    }
}

impl JobStage {
    #[doc(hidden)]
    pub const ALL: [Self; 7] = [
        Self::Queued,
        Self::Delayed,
        Self::Paused,
        Self::Running,
        Self::Succeeded,
        Self::Failed,
        Self::Aborted,
    ];

    /// Returns whether the job has an outcome.
    pub const fn is_finished(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Aborted)
    }
}

named! {
    /// How an attempt ended.
    AttemptEnd {
        /// With a result.
        Succeeded = "succeeded",
        /// With an error.
        Failed = "failed",
        /// By an abort.
        Aborted = "aborted",
        /// It exceeded the attempt timeout.
        TimedOut = "timed-out",
        /// Its worker restarted, or was unreachable for longer than the lease.
        Lost = "lost",
        /// Its worker drained, or refused to start it.
        HandedOver = "handed-over",
    }
}

/// Selects jobs of a hub. The default is the newest 100.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct JobQuery {
    /// The stages to include; empty for all.
    pub stages: Vec<JobStage>,
    /// The job name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The most milliseconds since the job was submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_age_ms: Option<u64>,
    /// The page size, from 1 to 1000. Default 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "saturating_size")]
    pub limit: Option<usize>,
    /// The [`next`](JobPage::next) of the previous page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<u64>,
    /// The name of a batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// The [id](JobRecord::id) of one job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<MessageId>,
}

/// One page of the jobs that match a [`JobQuery`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JobPage {
    /// The jobs, newest first.
    pub jobs: Vec<JobRecord>,
    /// The cursor of the next page. A short or empty page may still have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// Whether the query's name is not one of the hub's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unknown_name: bool,
    /// Whether this app can see no job of the query's batch. It is set only in the first page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unknown_batch: bool,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// How far a client has read the history or the results of one query, and what they have lacked so far.
#[doc(hidden)]
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Paging {
    cursor: Option<u64>,
    pub is_done: bool,
    /// Whether it has ended early, because the hub's cursor would have repeated a page for ever.
    pub is_stalled: bool,
    /// Whether any job has been listed or denied.
    pub has_jobs: bool,
    pub is_unknown_name: bool,
    /// With `has_jobs`, it means that the rest of the batch is gone.
    pub is_unknown_batch: bool,
    pub denied: u64,
    pub lost: u64,
}

impl Paging {
    /// Returns the query for the next page.
    pub fn next_query(&self, query: &JobQuery) -> JobQuery {
        JobQuery {
            cursor: self.cursor,
            ..query.clone()
        }
    }

    pub fn handle_history(&mut self, page: &JobPage) {
        self.has_jobs |= !page.jobs.is_empty();
        self.is_unknown_name |= page.is_unknown_name;
        self.is_unknown_batch |= page.is_unknown_batch;
        self.advance(page.next, page.next != self.cursor);
    }

    pub fn handle_results(&mut self, page: &ResultPage) {
        self.has_jobs |= !page.jobs.is_empty() || page.denied > 0;
        self.is_unknown_name |= page.is_unknown_name;
        self.is_unknown_batch |= page.is_unknown_batch;
        self.denied = self.denied.saturating_add(page.denied);
        // Each page has the total so far, but the hub forgets the losses of a batch with its last job.
        self.lost = self.lost.max(page.lost);
        self.advance(page.next, page.next > self.cursor);
    }

    const fn advance(&mut self, next: Option<u64>, is_further: bool) {
        self.cursor = next;
        self.is_stalled = next.is_some() && !is_further;
        self.is_done = next.is_none() || self.is_stalled;
    }
}

/// A job at a hub. Times are milliseconds since 1970, by the hub's clock.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JobRecord {
    /// The id by which the job can be controlled.
    pub id: MessageId,
    /// The job name.
    pub name: String,
    /// The idempotency key. A hub generates one for a job that has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The caller that started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<AppId>,
    /// The verified user that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Its state.
    pub stage: JobStage,
    /// When it was submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub submitted_at: Option<u64>,
    /// When it finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<u64>,
    /// When a delayed job will be queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<u64>,
    /// The queue position by priority and submission, from 1. Far back in a moving queue it may be out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<u64>,
    /// The latest progress update of at most 1 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Payload>,
    /// The first 512 bytes of the error of a failed or aborted job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The last 10 attempts, oldest first.
    pub attempts: Vec<AttemptInfo>,
    /// The app that last aborted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborted_by: Option<AppId>,
    /// The app that last queued it again after it had failed or been aborted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retried_by: Option<AppId>,
    /// In the response to a submission: whether that started the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_created: Option<bool>,
    /// Its [priority](crate::JobOptions::priority).
    #[serde(default, skip_serializing_if = "is_zero")]
    pub priority: i32,
    /// The earliest time of its first attempt, if it was given a delay or a start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_at: Option<u64>,
    /// Its [concurrency key](crate::JobOptions::concurrency_key).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency_key: Option<String>,
    /// The last 16 [batches](crate::JobOptions::batch) that it was submitted to, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batches: Vec<String>,
    /// The batch that it was submitted to run [after](crate::JobOptions::after).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Why it makes no progress: `delay`, `dependency`, `paused-queue`, `no-worker`, `limit`, `rate`, `busy-workers`,
    /// `previous-attempt` or `unreachable-worker`. Later hubs may give other reasons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_reason: Option<String>,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// One run of a hub's job on a worker. Times are milliseconds since 1970, by the hub's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AttemptInfo {
    /// Its number, from 1.
    pub number: u32,
    /// The worker.
    pub worker: AppId,
    /// When it was assigned.
    pub started_at: u64,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<u64>,
    /// How it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<AttemptEnd>,
    /// The first 512 bytes of its error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Set if that error is internal: the id under which the worker has logged it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_id: Option<String>,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// The end of a job's log. Offsets count UTF-8 bytes across all attempts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct JobLog {
    /// The text, at most 64 KiB.
    pub text: String,
    /// The offset of `text`. If it is above the requested one, the text in between was dropped.
    pub start: u64,
    /// The offset to request next.
    pub end: u64,
    /// Whether the job has finished, so that no more text follows unless it is retried.
    pub is_finished: bool,
    /// The unfinished line that the handler keeps replacing, such as a progress bar. It follows `text`, and has no offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redrawn: Option<String>,
}

/// The jobs and workers of one job name at a hub.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueInfo {
    /// The job name.
    pub name: String,
    /// Jobs that wait for a free worker.
    pub queued: u64,
    /// Jobs that wait for their start time, or for the delay before a retry.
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
    /// Milliseconds since the oldest queued job was submitted or, if that is later, was due; 0 if none is queued.
    pub oldest_age_ms: u64,
    /// The workers that accept this job or hold an attempt of it.
    pub workers: Vec<WorkerInfo>,
    /// Whether the queue is paused, so that no attempt starts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
    /// The limit (`HubJob::concurrency`) on its attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<u32>,
    /// The limit (`HubJob::concurrency_per_key`) on the attempts of one concurrency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency_per_key: Option<u32>,
    /// The rate (`HubJob::rate`) of its starts, such as `5/s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The rate (`HubJob::rate_per_key`) of the starts of one concurrency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_per_key: Option<String>,
    /// For how many milliseconds the hub keeps (`HubConfig::keep_results`) an outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_results_ms: Option<u64>,
    /// The schedules that submit this job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<ScheduleInfo>,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// The state of a `HubSchedule`. Times are milliseconds since 1970, by the hub's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleInfo {
    /// Its id.
    pub id: String,
    /// A description of when it ticks, such as `every 5m`.
    pub recurrence: String,
    /// Its next tick, which is in the past while the queue is full or the store fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<u64>,
    /// The last tick that made a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_at: Option<u64>,
    /// How many ticks have been skipped since it was first configured.
    pub skipped: u64,
    /// Whether it is paused, and so has no next tick.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// A worker's share of one job name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkerInfo {
    /// The worker.
    pub app: AppId,
    /// The slots in use.
    pub running: u64,
    /// The slots that it offers; 0 while it is draining or unreachable.
    pub slots: u64,
    /// Whether it is unreachable. It keeps its attempts until its lease ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreachable: bool,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// Lets a 32-bit hub read any size that a 64-bit peer can send.
fn saturating_size<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<usize>, D::Error> {
    let size = Option::<u64>::deserialize(from)?;
    Ok(size.map(|size| size.try_into().unwrap_or(usize::MAX)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{JobQuery, Paging, ResultPage};

    #[test]
    fn paging_counts_the_gaps_and_ends_without_a_further_cursor() {
        for (last, is_stalled) in [(None, false), (Some(7), true), (Some(6), true)] {
            let (mut paging, mut page) = (Paging::default(), ResultPage::default());
            (page.next, page.denied, page.lost) = (Some(7), 1, 5);
            paging.handle_results(&page);
            let cursor = paging.next_query(&JobQuery::default()).cursor;
            assert_eq!((paging.is_done, cursor), (false, Some(7)));

            (page.next, page.denied, page.lost) = (last, 2, 0);
            paging.handle_results(&page);
            assert_eq!((paging.is_done, paging.is_stalled), (true, is_stalled));
            assert_eq!((paging.has_jobs, paging.denied, paging.lost), (true, 3, 5));
        }
    }

    #[test]
    fn the_page_size_of_a_64_bit_peer_is_read_on_any_platform() {
        let query = nacp_proto::Payload::new(&BTreeMap::from([("limit", u64::MAX)])).unwrap();
        assert_eq!(query.decode::<JobQuery>().unwrap().limit, Some(usize::MAX));
    }
}
