//! The messages between a hub, its workers and its operators (specification, section 16).

use std::time::Duration;

use nacp_proto::{AppId, MessageId, Payload, Text};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::encode;
use super::history::JobRecord;
use super::relay::Origin;

/// The refusal of a report whose attempt is not the current one.
pub const SUPERSEDED: &str = "superseded";

/// The delay before a hub or a worker repeats a message to the other.
pub const RESEND_DELAY: Duration = Duration::from_millis(200);

/// For how long a hub keeps outcomes by default. A client assumes it of a hub that does not say.
pub const KEEP_RESULTS: Duration = Duration::from_hours(7 * 24);

/// The first item of the payload of `NApp.attempt`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Assignment {
    pub name: Text,
    pub key: Text,
    pub number: u32,
    pub parts: u64,
    /// Only for a service's job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lease {
    pub lease_ms: u64,
    pub release: Vec<Text>,
    pub list: bool,
    /// The attempts that have exceeded their timeout.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stop: Vec<Text>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Leased {
    pub is_accepting: bool,
    #[serde(default)]
    pub attempts: Vec<Held>,
    /// Always set, and read only by a hub of 0.2.7.
    #[serde(default)]
    pub(crate) can_stop: bool,
    /// Only with a list of attempts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<Shared>,
}

/// Slots of a worker that several names share.
#[derive(Debug, Serialize, Deserialize)]
pub struct Shared {
    pub slots: u64,
    pub names: Vec<Text>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Held {
    pub name: Text,
    pub key: Text,
    pub is_running: bool,
}

/// The first item of the payload of `NApp.report`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    pub key: Text,
    pub sequence: u64,
    #[serde(default)]
    pub parts: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
    #[serde(default)]
    pub skipped: u64,
    /// The text that follows report `sequence`, for readers only. A later report repeats it as `log`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redrawn: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Enqueue {
    pub name: Text,
    pub key: Text,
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

/// Returns the key under which a hub stores the job of a request that has none.
pub fn derived_key(caller: &AppId, request: &MessageId) -> Text {
    derive_id(caller.as_str().as_bytes(), &request.to_text()).to_text()
}

pub fn derive_id(namespace: &[u8], name: &str) -> MessageId {
    let hash = Sha256::new_with_prefix(namespace)
        .chain_update([0xff])
        .chain_update(name)
        .finalize();
    MessageId::from_uuid_bytes(std::array::from_fn(|index| hash[index]))
}

/// The argument of [`LOG`](super::LOG) and [`RETRY`](super::RETRY).
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Selection {
    pub job: MessageId,
    #[serde(default)]
    pub key: Option<String>,
    #[serde(default)]
    pub offset: u64,
    #[serde(default)]
    pub from_start: bool,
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
