//! What callers and operators see of jobs.

use std::fmt;

use nacp_proto::{AppId, MessageId, Payload};
use serde::{Deserialize, Serialize};

/// The last known status of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum JobState {
    /// Running, or submitted with no status received yet.
    #[doc(alias = "running")]
    Runs,
    /// Queued for a slot.
    #[doc(alias = "queued")]
    Waits {
        /// The queue position, from 1.
        place: u64,
    },
    /// Paused until it is resumed.
    Paused,
    /// The worker is unreachable. The job may still be running there.
    #[doc(alias = "unreachable")]
    Away,
    /// Finished.
    #[doc(alias = "finished")]
    Ended,
}

impl fmt::Display for JobState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Runs => f.write_str("runs"),
            Self::Waits { place } => write!(f, "waits, place {place}"),
            Self::Paused => f.write_str("paused"),
            Self::Away => f.write_str("away"),
            Self::Ended => f.write_str("ended"),
        }
    }
}

/// An unfinished job in a worker's list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JobInfo {
    /// The id of the request that started the job, by which it can be controlled.
    pub id: MessageId,
    /// The name of the job.
    pub name: String,
    /// Its idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The caller that started it.
    pub from: AppId,
    /// The user that it belongs to, as `ctx.user()` names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Whether the job is not the asking user's. That user's key then means another job.
    #[serde(default, skip_serializing_if = "crate::owner::record::is_default")]
    pub is_of_another_user: bool,
    /// Milliseconds since it was submitted.
    pub age_ms: u64,
    /// Whether it is running, paused or queued.
    #[serde(flatten)]
    pub state: JobState,
    /// The latest progress update, if it has at most 1 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Payload>,
    /// Why the job is quarantined, if it is. Its state is then [`JobState::Paused`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quarantined: Option<String>,
    /// At a hub, [why it makes no progress](crate::JobRecord::wait_reason).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_reason: Option<String>,
    /// In place of `#[non_exhaustive]`, under which `nacp-hub` could not make one.
    #[doc(hidden)]
    #[serde(skip)]
    pub _more: (),
}

/// Whether an app can do its work.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Health {
    /// The error of the job store, from a failed write until the next successful one. New keyed jobs are refused meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_error: Option<String>,
    /// How many results of attempts this worker has discarded without their hub confirming them, because it shut down or was
    /// refused. Those jobs may run again.
    #[serde(default, skip_serializing_if = "crate::owner::record::is_default")]
    pub discarded_results: u64,
    /// How many keys of successes the app has forgotten within their retention, beyond its bound on evicted keys. Those can run again.
    #[serde(default, skip_serializing_if = "crate::owner::record::is_default")]
    pub forgotten_keys: u64,
    /// Whether the app is shutting down: it starts no more jobs, and may refuse calls.
    #[serde(default, skip_serializing_if = "crate::owner::record::is_default")]
    pub is_draining: bool,
}

/// Returns whether a progress update may appear in a list: it has at most 1 KiB, and cannot make encoding the list fail.
#[doc(hidden)]
pub fn is_listable(update: &Payload) -> bool {
    update.len() <= 1024 && Payload::new(&[[[update]]]).is_ok()
}
