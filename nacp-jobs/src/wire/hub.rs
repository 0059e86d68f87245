//! The messages between a hub, its workers and its operators (specification, section 16).

use std::time::Duration;

use nacp_proto::{MessageId, Payload, Text};
use serde::{Deserialize, Serialize};

use super::encode;
use crate::history::JobRecord;

/// The refusal of a report whose attempt is not the current one.
pub(crate) const SUPERSEDED: &str = "superseded";

/// The delay before a hub or a worker repeats a message to the other.
pub(crate) const RESEND_DELAY: Duration = Duration::from_millis(200);

/// The first item of the payload of `NApp.attempt`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub(crate) name: Text,
    pub(crate) key: Text,
    pub(crate) number: u32,
    pub(crate) parts: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Lease {
    pub(crate) lease_ms: u64,
    pub(crate) release: Vec<Text>,
    pub(crate) list: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Leased {
    pub(crate) is_accepting: bool,
    #[serde(default)]
    pub(crate) attempts: Vec<Held>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Held {
    pub(crate) name: Text,
    pub(crate) key: Text,
    pub(crate) is_running: bool,
}

/// The first item of the payload of `NApp.report`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) key: Text,
    pub(crate) sequence: u64,
    #[serde(default)]
    pub(crate) parts: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) log: String,
    #[serde(default)]
    pub(crate) skipped: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Enqueue {
    pub(crate) name: Text,
    pub(crate) key: Text,
}

/// Returns the argument of [`ENQUEUE`](super::ENQUEUE).
pub fn enqueue(name: &str, key: &str, argument: Payload) -> Payload {
    Payload::array(&[
        encode(&Enqueue {
            name: name.into(),
            key: key.into(),
        }),
        argument,
    ])
}

/// The argument of [`LOG`](super::LOG) and [`RETRY`](super::RETRY).
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Selection {
    pub(crate) job: MessageId,
    #[serde(default)]
    pub(crate) key: Option<String>,
    #[serde(default)]
    pub(crate) offset: u64,
    #[serde(default)]
    pub(crate) from_start: bool,
}

impl Selection {
    /// Selects a job's log from a byte offset on.
    pub fn log(job: &JobRecord, offset: u64) -> Self {
        Self {
            job: job.id.clone(),
            key: job.key.clone(),
            offset,
            from_start: false,
        }
    }

    /// Selects a job to retry.
    pub fn retry(job: &JobRecord, from_start: bool) -> Self {
        Self {
            from_start,
            ..Self::log(job, 0)
        }
    }
}
