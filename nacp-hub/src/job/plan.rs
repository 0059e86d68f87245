//! The part of a record that only a job with options has.

use std::num::NonZeroU64;

use nacp_jobs::owner::record::is_default;
use nacp_proto::Text;
use serde::{Deserialize, Serialize};

/// The batch after which a job runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Dependency {
    pub(crate) batch: Text,
    /// Whether the batch's jobs need not succeed.
    pub(crate) is_any: bool,
    /// Once it is met, no retry waits again.
    pub(crate) is_met: bool,
}

/// What a job's options have become.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Plan {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) priority: i32,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) start_at: Option<u64>,
    /// Whether the start time is not known to have come. That outlasts a pause, a dependency and an abort.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_early: bool,
    /// The end of a delay that this run of the hub has begun, on the monotonic clock.
    #[serde(skip)]
    pub(crate) due: Option<NonZeroU64>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) concurrency_key: Option<Text>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) batches: Box<[Text]>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) after: Option<Box<Dependency>>,
    /// The [order](super::record::Record::order) of the member of a batch that it has replaced, or of its last retry.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) order: Option<NonZeroU64>,
    /// Whether the job only waits, in place of the jobs of an empty batch.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_placeholder: bool,
}

impl Plan {
    pub(crate) fn due(&self) -> Option<u64> {
        self.due.map(NonZeroU64::get)
    }
}
