//! The stored form of a job.
//!
//! A job is several entries, so that a checkpoint does not rewrite the argument. An entry's key is its `Field`, the
//! length of the job's name in four big-endian bytes, the name, the idempotency key, and the byte 0xff with the [scope](super::scope). Values are CBOR.
//!
//! Format 1 has no version number, and stores a success as `Argument`, `Result` and `Until`. Format 2 adds keys to
//! `Header` and stores every outcome as `Summary` and `Result`. Both are read; format 2 is written.
//!
//! While outcomes from before a restart are retained, the entry `UPTIME` holds a [`Boots`]. Stores up to 0.2.1 lack it
//! and `Summary::boot`.
//!
//! An [evicted key](super::evicted) is one entry: `EVICTED` and the CBOR [name, scope, hash], with a `Lifetime` as its value. Stores
//! up to 0.2.7 have none, and those releases ignore them.

use std::collections::BTreeMap;

use nacp_proto::{AppId, Headers, MessageId, Payload, Text};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::digest::Digest;
use super::evicted::EvictedKey;
use super::uptime::Boots;
use crate::ids::JobKey;
use crate::wire::encode;
use crate::wire::history::JobStage;

pub(crate) const FORMAT: u32 = 2;

/// Begins the entry of an evicted key. As the entry of a job, it would have a name of over 1 GB.
const EVICTED: &[u8] = b"Evicted";

/// The key of the entry that holds the boots.
pub(crate) const UPTIME: &[u8] = b"uptime";

/// Precedes the scope at the end of an entry key. UTF-8 never contains it, so no idempotency key can imitate a scope.
const SCOPE: u8 = 0xff;

/// The value of [`Header::starts`] once the job has been aborted.
pub(crate) const ABORTED: u32 = u32::MAX;

/// The id of a caller's first request, and the number of its retries.
pub type SubmissionId = (MessageId, u32);

#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(crate) enum Field {
    Header = 0,
    Argument = 1,
    Checkpoint = 2,
    Result = 3,
    /// Format 1: the end of retention, in microseconds since 1970.
    Until = 4,
    /// Present while the job is paused.
    Paused = 5,
    /// The last progress update before the checkpoint.
    Progress = 6,
    Summary = 7,
}

/// The number of fields in the formats that this release knows.
pub(crate) const FIELDS: u8 = Field::Summary as u8 + 1;

/// An unfinished job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Header {
    #[serde(default)]
    pub(crate) format: u32,
    pub(crate) from: AppId,
    pub(crate) id: MessageId,
    /// The submission time in microseconds since 1970. It increases strictly, and so gives the queue order.
    pub(crate) since: u64,
    /// Starts since the last checkpoint or graceful stop, or [`ABORTED`].
    pub(crate) starts: u32,
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    pub(crate) headers: Headers,
    /// The number of the first part after the checkpoint.
    #[serde(default)]
    pub(crate) parts: u64,
    /// Set if a marked request started the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) submission: Option<Box<SubmissionId>>,
    /// Set if the scope names a shared owner in place of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<Box<AppId>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Succeeded,
    Failed,
    Aborted,
}

impl Verdict {
    pub const fn stage(self) -> JobStage {
        match self {
            Self::Succeeded => JobStage::Succeeded,
            Self::Failed => JobStage::Failed,
            Self::Aborted => JobStage::Aborted,
        }
    }
}

/// A finished job.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary {
    pub(crate) format: u32,
    pub(crate) verdict: Verdict,
    /// The `whyNotOk` of the response; `None` for a success.
    pub(crate) why: Option<Text>,
    /// `None` if the argument could not be read.
    pub(crate) digest: Option<Digest>,
    pub(crate) from: Option<AppId>,
    pub(crate) submission: Option<SubmissionId>,
    /// The end of retention, in microseconds since 1970.
    pub(crate) until: u64,
    /// Whether an unmarked request may replace this failure or abort.
    pub(crate) is_reported: bool,
    pub(crate) parts: u64,
    pub(crate) checkpoint_parts: u64,
    /// The boot of the worker in which the job finished.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) boot: u32,
}

/// What an evicted key keeps of its [`Summary`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Lifetime {
    pub(crate) until: u64,
    pub(crate) boot: u32,
}

pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Debug)]
pub(crate) struct Unfinished {
    pub(crate) header: Header,
    pub(crate) argument: Payload,
    pub(crate) checkpoint: Option<Payload>,
    pub(crate) progress: Option<Payload>,
    pub(crate) is_paused: bool,
}

#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) summary: Summary,
    pub(crate) payload: Payload,
    /// The last checkpoint of a failed job, from which a retry may resume.
    pub(crate) checkpoint: Option<Payload>,
}

#[derive(Debug)]
pub(crate) enum Record {
    Unfinished(Unfinished),
    Finished(Finished),
    /// With the reason.
    Unreadable(String),
}

pub(crate) fn entry_key(job: &JobKey, field: u8) -> Vec<u8> {
    let len = u32::try_from(job.name.len()).unwrap_or(u32::MAX);
    let mut bytes = [
        &[field],
        &len.to_be_bytes()[..],
        job.name.as_bytes(),
        job.key.as_bytes(),
    ]
    .concat();
    if let Some(scope) = &job.scope {
        bytes.push(SCOPE);
        bytes.extend(scope.as_bytes());
    }
    bytes
}

fn parse_key(bytes: &[u8]) -> Option<(JobKey, u8)> {
    let (field, rest) = bytes.split_first()?;
    let (len, rest) = rest.split_first_chunk::<4>()?;
    let (name, key) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
    let text = |bytes| std::str::from_utf8(bytes).ok().map(Text::new);
    let (key, scope) = match key.iter().position(|byte| *byte == SCOPE) {
        Some(at) => (&key[..at], Some(text(&key[at + 1..])?)),
        None => (key, None),
    };
    Some((
        JobKey {
            name: text(name)?,
            key: text(key)?,
            scope,
        },
        *field,
    ))
}

/// Takes the boots out of the contents of a store. A damaged entry is read as empty, which only extends retention.
pub(crate) fn take_boots(entries: &mut Vec<(Vec<u8>, Vec<u8>)>) -> Option<Boots> {
    let index = entries.iter().position(|(key, _)| key == UPTIME)?;
    let value = Payload::from_received(entries.swap_remove(index).1).ok();
    Some(
        value
            .and_then(|value| value.decode().ok())
            .unwrap_or_default(),
    )
}

pub(crate) fn evicted_entry(key: &EvictedKey) -> Vec<u8> {
    [EVICTED, encode(key).as_cbor()].concat()
}

/// Takes the evicted keys out of the contents of a store. One whose value is damaged gets the lifetime `fallback`.
pub(crate) fn take_evicted(
    entries: &mut Vec<(Vec<u8>, Vec<u8>)>,
    fallback: Lifetime,
) -> Vec<(EvictedKey, Lifetime)> {
    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
        Payload::from_received(bytes.to_vec()).ok()?.decode().ok()
    }
    let mut keys = Vec::new();
    entries.retain(|(entry, value)| {
        let key = entry.strip_prefix(EVICTED).and_then(read);
        let key = key.map(|key| keys.push((key, read(value).unwrap_or(fallback))));
        key.is_none()
    });
    keys
}

/// Decodes the contents of a store, oldest job first.
pub(crate) fn read(entries: Vec<(Vec<u8>, Vec<u8>)>) -> Vec<(JobKey, Record)> {
    let mut jobs = BTreeMap::<JobKey, Fields>::new();
    for (key, value) in entries {
        match parse_key(&key) {
            Some((job, field)) => jobs.entry(job).or_default().0.push((field, value)),
            None => {
                tracing::warn!(key = %key.escape_ascii(), "ignoring a store entry that is not a job")
            }
        }
    }
    let decode =
        |(key, fields): (_, Fields)| (key, fields.record().unwrap_or_else(Record::Unreadable));
    let mut records: Vec<_> = jobs.into_iter().map(decode).collect();
    records.sort_by_key(|(_, record)| match record {
        Record::Unfinished(job) => (0, job.header.since),
        Record::Finished(job) => (job.summary.boot, job.summary.until),
        Record::Unreadable(_) => (0, 0),
    });
    records
}

#[derive(Default)]
struct Fields(Vec<(u8, Vec<u8>)>);

impl Fields {
    fn record(mut self) -> Result<Record, String> {
        // 0.2.0 does not delete a summary, so after a rollback what it wrote is the newer entry.
        if let Some(header) = self.optional(Field::Header)? {
            return Ok(Record::Unfinished(Unfinished {
                header: versioned(&header)?,
                argument: self.required(Field::Argument)?,
                checkpoint: self.optional(Field::Checkpoint)?,
                progress: self.optional(Field::Progress)?,
                is_paused: self.optional(Field::Paused)?.is_some(),
            }));
        }
        let summary = match self.optional(Field::Until)? {
            Some(until) => Summary {
                format: FORMAT,
                verdict: Verdict::Succeeded,
                why: None,
                digest: Some(Digest::of_any_language(&self.required(Field::Argument)?)),
                from: None,
                submission: None,
                until: decode(&until)?,
                is_reported: false,
                parts: 0,
                checkpoint_parts: 0,
                boot: 0,
            },
            None => versioned(&self.required(Field::Summary)?)?,
        };
        Ok(Record::Finished(Finished {
            summary,
            payload: self.required(Field::Result)?,
            checkpoint: self.optional(Field::Checkpoint)?,
        }))
    }

    fn optional(&mut self, field: Field) -> Result<Option<Payload>, String> {
        let index = self.0.iter().position(|(found, _)| *found == field as u8);
        let value = index.map(|index| Payload::from_received(self.0.swap_remove(index).1));
        value
            .transpose()
            .map_err(|error| format!("the stored {field:?} entry is damaged: {error}"))
    }

    fn required(&mut self, field: Field) -> Result<Payload, String> {
        self.optional(field)?
            .ok_or_else(|| format!("the stored {field:?} entry is missing"))
    }
}

fn decode<T: DeserializeOwned>(payload: &Payload) -> Result<T, String> {
    payload
        .decode()
        .map_err(|error| format!("the stored record is damaged: {error}"))
}

fn versioned<T: DeserializeOwned>(payload: &Payload) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Version {
        #[serde(default)]
        format: u32,
    }
    let Version { format } = decode(payload)?;
    if format > FORMAT {
        return Err(format!(
            "the record has format {format} and this release reads up to format {FORMAT}: upgrade the worker"
        ));
    }
    decode(payload)
}
